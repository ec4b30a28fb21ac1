//! Warns of passwords of trunks and members that scanners would guess. A carrier chooses those of gateways.

use std::collections::BTreeSet;

use trunk::Resource;

use crate::load::Loaded;
use crate::syntax::problem::Problems;

/// Warns at each account with a weak password. No message has any part of the password.
pub(crate) fn check(loaded: &Loaded, problems: &mut Problems<'_>) {
    for item in &loaded.items {
        let accounts = match &item.resource {
            Resource::Trunk(trunk) => &trunk.accounts[..],
            Resource::Member(member) => member
                .account
                .as_deref()
                .map_or(&[][..], std::slice::from_ref),
            _ => continue,
        };
        for (at, account) in accounts.iter().enumerate() {
            let Some(why) = account
                .password
                .reveal()
                .and_then(|password| weakness(password, &account.username))
            else {
                continue;
            };
            let message = format!("the password of `{}` is weak: {why}", account.username);
            let hint = "use a random one, as from `openssl rand -base64 18`".to_owned();
            problems.warning(
                item.file,
                &item.node.span_at(&["account"], Some(at)),
                message,
                Some(hint),
            );
        }
    }
}

fn weakness(password: &str, username: &str) -> Option<&'static str> {
    let lower = password.to_lowercase();
    let length_without = |word: &str| lower.replace(word, "").chars().count();
    if password.chars().count() < LENGTH_MIN {
        Some("it has fewer than 12 characters")
    } else if username.len() >= 3 && length_without(&username.to_lowercase()) < LENGTH_MIN {
        Some("it is mostly the username")
    } else if password.len() < 20 && password.bytes().all(|b| b.is_ascii_digit()) {
        Some("it has only digits")
    } else if password.chars().collect::<BTreeSet<_>>().len() < 6 {
        Some("it repeats a few characters")
    } else if COMMON.iter().any(|word| length_without(word) < LENGTH_MIN) {
        Some("it is mostly a common word or sequence")
    } else {
        None
    }
}

const LENGTH_MIN: usize = 12;
const COMMON: [&str; 12] = [
    "password",
    "passw0rd",
    "secret",
    "changeme",
    "change-me",
    "welcome",
    "letmein",
    "admin",
    "asterisk",
    "qwerty",
    "123456",
    "abcdef",
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn guessable_passwords_are_weak_and_random_ones_are_not() {
        for (password, expected) in [
            ("1", Some("it has fewer than 12 characters")),
            ("k7Qw2ZpL9xV", Some("it has fewer than 12 characters")),
            ("Bakery-1-2027!", Some("it is mostly the username")),
            ("3120555010199", Some("it has only digits")),
            ("abababababababab", Some("it repeats a few characters")),
            (
                "Password2027!",
                Some("it is mostly a common word or sequence"),
            ),
            ("k7Qw2ZpL9xVb", None),
            ("9f86d081884c7d659a2feaa0", None),
            ("correct horse battery staple", None),
        ] {
            assert_eq!(weakness(password, "bakery-1"), expected, "{password}");
        }
    }
}
