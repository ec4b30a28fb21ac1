//! People who sign in with a password, and their sessions.

use std::fmt;

use machine::WallTime;
use serde::{Deserialize, Serialize};
use trunk::Name;

use crate::model::access::{Principal, Role};
use crate::model::second_factor::{CodeAttempt, Reencrypted, RequiredOf};

/// A person's account.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct User {
    /// The sign-in name, in lower case.
    pub name: String,
    /// The password.
    pub password: PasswordHash,
    /// The user's role.
    pub role: Role,
    /// The tenant that the user is restricted to; `None` for all tenants.
    pub tenant: Option<Name>,
    /// When it was created.
    pub made_at: WallTime,
}

impl From<&User> for Principal {
    fn from(user: &User) -> Principal {
        Principal::User(user.name.clone(), user.made_at)
    }
}

/// A password's hash as a PHC string. It is never printed.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PasswordHash(pub String);

impl fmt::Debug for PasswordHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("***")
    }
}

/// A sign-in.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Session {
    /// SHA-256 of the cookie's value.
    pub digest: [u8; 32],
    /// The time of the sign-in.
    pub made_at: WallTime,
    /// The last use that was recorded.
    pub used_at: WallTime,
}

impl Session {
    const IDLE_MS: i64 = 30 * 60_000;
    const LIFE_MS: i64 = 12 * 3_600_000;
    const RECORD_MS: i64 = 5 * 60_000;

    /// When it ends unless it is used before.
    pub fn ends_at(&self) -> WallTime {
        let idle = self.used_at.0.saturating_add(Self::IDLE_MS);
        WallTime(idle.min(self.made_at.0.saturating_add(Self::LIFE_MS)))
    }

    /// Whether a use at this time is recorded. Most are not, so that reads cost no commit.
    pub fn records_use_at(&self, now: WallTime) -> bool {
        now.0.saturating_sub(self.used_at.0) >= Self::RECORD_MS
    }
}

/// A link by which a user chooses its password, once. Since version 18.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Invitation {
    /// SHA-256 of the link's secret.
    pub digest: [u8; 32],
    /// When it expires.
    pub ends_at: WallTime,
}

/// A change of users or sessions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum UserOrder {
    /// Adds a user.
    Create(User),
    /// Removes a user and its sessions.
    Delete(String),
    /// Gives a user another role.
    SetRole(String, Role),
    /// Gives a user another password, and ends its sessions other than the one with this digest.
    SetPassword(String, PasswordHash, Option<[u8; 32]>),
    /// Adds a session, if the user still has the password that was verified, and needs no second factor.
    SignIn(String, PasswordHash, Session),
    /// Records a use of the session with this digest.
    Use([u8; 32], WallTime),
    /// Ends the session with this digest.
    SignOut([u8; 32]),
    /// Adds a user of the role `agent`, who signs in as this member. Since version 18, as are all that follow.
    CreateAgent(User, Name),
    /// Checks a user's code, and then does what it was given for. A wrong one is counted.
    Attempt(CodeAttempt),
    /// Removes a user's second factor, and ends its sessions.
    ResetSecondFactor(String),
    /// Sets who must have a second factor, and ends the sessions of those who lack it.
    RequireSecondFactor(RequiredOf),
    /// Stores the secrets of second factors under another key.
    Reencrypt(Vec<Reencrypted>),
    /// Gives a user an invitation, in place of an earlier one.
    Invite(String, Invitation),
    /// Gives a user the password that it has chosen at this time by the invitation with this digest, and ends its sessions.
    AcceptInvitation([u8; 32], WallTime, PasswordHash),
}

impl UserOrder {
    /// The user that it adds.
    pub const fn new_user(&self) -> Option<&User> {
        match self {
            UserOrder::Create(user) | UserOrder::CreateAgent(user, _) => Some(user),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_session_ends_after_thirty_idle_minutes_or_twelve_hours() {
        let minute = |n: i64| WallTime(n * 60_000);
        let used = |at| Session {
            digest: [0; 32],
            made_at: minute(0),
            used_at: minute(at),
        };
        assert_eq!(
            [0, 100, 700].map(|at| used(at).ends_at()),
            [30, 130, 720].map(minute)
        );
        assert_eq!(
            [104, 105].map(|now| used(100).records_use_at(minute(now))),
            [false, true]
        );
    }
}
