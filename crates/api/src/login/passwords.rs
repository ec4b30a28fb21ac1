//! Hashes and verifies passwords with Argon2id (RFC 9106), at the library's defaults: 19 MiB, two passes, one lane.

use std::collections::BTreeSet;

use argon2::password_hash::SaltString;
use argon2::{Argon2, PasswordHasher, PasswordVerifier};
use cluster::PasswordHash;
use node::NodeHandle;
use tokio::sync::Semaphore;

use crate::http::blocking;
use crate::problem::Problem;

const CHARACTERS: std::ops::RangeInclusive<usize> = 12..=256;
/// The most passwords that are hashed or wait for it.
pub(super) const WAITING_MAX: usize = 32;

/// Hashes a new password of the user `name`.
pub(super) async fn hash(
    node: &NodeHandle,
    name: &str,
    password: String,
) -> Result<PasswordHash, Problem> {
    if let Some(why) = weakness_of(name, &password) {
        return Err(Problem::field("password", format!("password: {why}")));
    }
    let salt = node.draw::<16>();
    let hashed = one_at_a_time(move || hashed(&password, &salt)).await?;
    hashed.ok_or_else(|| Problem::internal("the password can't be hashed"))
}

/// Whether a password is the stored one. Without a stored one it takes as long, so that the time reveals no name.
pub(super) async fn verify(
    stored: Option<PasswordHash>,
    password: String,
) -> Result<bool, Problem> {
    one_at_a_time(move || match &stored {
        Some(stored) => argon2::PasswordHash::new(&stored.0).is_ok_and(|hash| {
            Argon2::default()
                .verify_password(password.as_bytes(), &hash)
                .is_ok()
        }),
        None => {
            std::hint::black_box(hashed(&password, &[0; 16]));
            false
        }
    })
    .await
}

/// A password of 96 random bits.
pub(super) fn generate(node: &NodeHandle) -> String {
    node.draw::<12>()
        .chunks(3)
        .map(crate::access::auth::hex)
        .collect::<Vec<_>>()
        .join("-")
}

fn hashed(password: &str, salt: &[u8]) -> Option<PasswordHash> {
    let salt = SaltString::encode_b64(salt).ok()?;
    Some(PasswordHash(
        Argon2::default()
            .hash_password(password.as_bytes(), &salt)
            .ok()?
            .to_string(),
    ))
}

fn weakness_of(name: &str, password: &str) -> Option<&'static str> {
    if !CHARACTERS.contains(&password.chars().count()) {
        return Some("it needs 12 to 256 characters");
    }
    let distinct: BTreeSet<char> = password.to_lowercase().replace(name, "").chars().collect();
    if distinct.len() < 5 {
        Some("it needs at least five different characters besides the user's name")
    } else {
        None
    }
}

/// Sign-ins take one core and 19 MiB at most, however many arrive.
async fn one_at_a_time<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, Problem> {
    static WAITING: Semaphore = Semaphore::const_new(WAITING_MAX);
    static RUNNING: Semaphore = Semaphore::const_new(1);
    let waiting = WAITING
        .try_acquire()
        .map_err(|_| Problem::unavailable("too many concurrent sign-ins: try again"))?;
    let running = RUNNING.acquire().await;
    // The permits outlast a client that disconnects.
    blocking::off_thread(move || (work(), waiting, running).0).await
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The parameters are the minimum of OWASP's Password Storage Cheat Sheet.
    #[tokio::test]
    async fn a_hash_is_argon2id_and_verifies_its_password_alone() {
        let stored = hashed("correct horse", &[7; 16]);
        assert!(
            stored
                .as_ref()
                .unwrap()
                .0
                .starts_with("$argon2id$v=19$m=19456,t=2,p=1$")
        );
        assert!(
            verify(stored.clone(), "correct horse".into())
                .await
                .unwrap()
        );
        assert!(!verify(stored, "Correct horse".into()).await.unwrap());
        assert!(!verify(None, "correct horse".into()).await.unwrap());
    }

    #[test]
    fn short_and_repetitive_passwords_are_refused() {
        let is_weak = |password| weakness_of("annemarie", password).is_some();
        assert_eq!(
            [
                "short",
                "aaaaaaaaaaaaaaaa",
                "Annemarie2027",
                "grüne Äpfel im Mai"
            ]
            .map(is_weak),
            [true, true, true, false]
        );
    }
}
