//! Sign-in to the console: users with passwords, and their sessions.

mod passwords;
pub(crate) mod routes;
pub(crate) mod sessions;
mod throttle;
pub(crate) mod users;

/// A name as it is stored.
fn normalize_name(name: &str) -> String {
    name.trim().to_lowercase()
}
