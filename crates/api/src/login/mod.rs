//! Sign-in to the console: users with passwords and second factors, and their invitations and sessions.

mod invitations;
mod passwords;
pub(crate) mod routes;
pub(crate) mod second_factor;
pub(crate) mod sessions;
mod throttle;
mod totp;
pub(crate) mod users;

/// A name as it is stored.
fn normalize_name(name: &str) -> String {
    name.trim().to_lowercase()
}
