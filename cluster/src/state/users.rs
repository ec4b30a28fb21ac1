//! The users and their sessions.

use std::sync::Arc;

use imbl::OrdMap;
use serde::{Deserialize, Serialize};
use trunk::{Name, Resources, changed_keys};

use super::digest::Mixer;
use crate::codec;
use crate::command::Refused;
use crate::model::user::{Session, User, UserOrder};

pub(super) const USERS_MAX: usize = 20_000;
/// A further sign-in of a user ends the session that was used least recently.
const SESSIONS_MAX: usize = 10;

/// All users. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct Users {
    rows: OrdMap<String, Arc<Row>>,
    /// The user of each session.
    owners: OrdMap<[u8; 32], String>,
    /// The member of each user of the role `agent`.
    members: OrdMap<String, Name>,
    /// The sum of one digest for each row and each member.
    digest: u64,
}

/// A user with its sessions.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Row {
    user: User,
    sessions: Vec<Session>,
}

impl Users {
    /// The user of this name.
    pub fn get(&self, name: &str) -> Option<&User> {
        self.rows.get(name).map(|row| &row.user)
    }

    /// All users, by name.
    pub fn iter(&self) -> impl Iterator<Item = &User> {
        self.rows.values().map(|row| &row.user)
    }

    /// The member as which a user signs in.
    pub fn member_of(&self, user: &str) -> Option<&Name> {
        self.members.get(user)
    }

    /// The session with this digest, and its user. It may have expired.
    pub fn session(&self, digest: &[u8; 32]) -> Option<(&User, Session)> {
        let row = self.rows.get(self.owners.get(digest)?)?;
        Some((
            &row.user,
            *row.sessions
                .iter()
                .find(|session| session.digest == *digest)?,
        ))
    }

    pub(super) fn digest(&self) -> u64 {
        self.digest
    }

    pub(super) fn into_rows(self) -> impl Iterator<Item = Arc<Row>> {
        self.rows.into_iter().map(|(_, row)| row)
    }

    /// The users of the role `agent`, each with its member.
    pub(super) fn agents(&self) -> impl Iterator<Item = (String, Name)> + use<> {
        self.members.clone().into_iter()
    }

    /// Gives a user its member.
    pub(super) fn put_agent(&mut self, user: String, member: Name) {
        self.digest = self.digest.wrapping_add(digest_of(&(&user, &member)));
        self.members.insert(user, member);
    }

    /// The users without their sessions, for a backup.
    pub(super) fn at_rest(&self) -> Users {
        let mut users = Users::default();
        for user in self.iter() {
            users.put(Arc::new(Row {
                user: user.clone(),
                sessions: Vec::new(),
            }));
        }
        for (user, member) in self.agents() {
            users.put_agent(user, member);
        }
        users
    }

    pub(super) fn order(
        &mut self,
        order: &UserOrder,
        resources: &Resources,
    ) -> Result<(), Refused> {
        match order {
            UserOrder::Create(user) => self.create(user, resources),
            UserOrder::CreateAgent(user, member) => {
                let found = resources.members.get(member).filter(|found| found.agent);
                if found
                    .is_none_or(|found| resources.tenant_of_member(found) != user.tenant.as_ref())
                {
                    return Err(Refused::Stale);
                }
                self.create(user, resources)?;
                self.put_agent(user.name.clone(), member.clone());
                Ok(())
            }
            UserOrder::Delete(name) => self.delete(name),
            UserOrder::SetRole(name, role) => self.change(name, |row| row.user.role = *role),
            UserOrder::SetPassword(name, password, kept) => self.change(name, |row| {
                row.user.password.clone_from(password);
                row.sessions.retain(|session| Some(session.digest) == *kept);
            }),
            UserOrder::SignIn(name, verified, _)
                if self.get(name).is_none_or(|user| user.password != *verified) =>
            {
                Err(Refused::Stale)
            }
            UserOrder::SignIn(name, _, session) => self.change(name, |row| {
                row.sessions
                    .retain(|other| other.ends_at() > session.made_at);
                row.sessions
                    .sort_by_key(|other| std::cmp::Reverse(other.used_at));
                row.sessions.truncate(SESSIONS_MAX - 1);
                row.sessions.push(*session);
            }),
            UserOrder::Use(digest, at) => self.change_owner(digest, |row| {
                let live = row
                    .sessions
                    .iter_mut()
                    .filter(|session| session.digest == *digest && session.ends_at() > *at);
                for session in live {
                    session.used_at = session.used_at.max(*at);
                }
            }),
            UserOrder::SignOut(digest) => self.change_owner(digest, |row| {
                row.sessions.retain(|session| session.digest != *digest)
            }),
        }
    }

    /// Removes the users of deleted tenants: a later tenant may have the same name.
    pub(super) fn follow(&mut self, resources: &Resources) {
        let is_owner_present = |user: &User| {
            user.tenant
                .as_ref()
                .is_none_or(|tenant| resources.tenants.contains_key(tenant))
        };
        for user in self.clone().iter() {
            if !is_owner_present(user) {
                let _ = self.delete(&user.name);
            }
        }
    }

    /// Removes the sign-ins of members that are deleted, are no agents any more, or have left their tenant: a later one may have the same name.
    pub(super) fn follow_members(&mut self, before: &Resources, after: &Resources) {
        let may_have_changed = || {
            changed_keys(&before.members, &after.members)
                .next()
                .is_some()
                || changed_keys(&before.trunks, &after.trunks).next().is_some()
        };
        if self.members.is_empty() || !may_have_changed() {
            return;
        }
        for (user, member) in self.agents() {
            let tenant = after
                .members
                .get(&member)
                .filter(|member| member.agent)
                .map(|member| after.tenant_of_member(member));
            if tenant != self.get(&user).map(|user| user.tenant.as_ref()) {
                let _ = self.delete(&user);
            }
        }
    }

    /// Adds a row whose name is not taken.
    pub(super) fn put(&mut self, row: Arc<Row>) {
        self.digest = self.digest.wrapping_add(digest_of(&row));
        self.owners.extend(
            row.sessions
                .iter()
                .map(|session| (session.digest, row.user.name.clone())),
        );
        self.rows.insert(row.user.name.clone(), row);
    }

    fn create(&mut self, user: &User, resources: &Resources) -> Result<(), Refused> {
        if let Some(tenant) = &user.tenant
            && !resources.tenants.contains_key(tenant)
        {
            return Err(Refused::UnknownTenant(tenant.clone()));
        }
        if self.rows.contains_key(&user.name) {
            return Err(Refused::UserExists(user.name.clone()));
        }
        if self.rows.len() >= USERS_MAX {
            return Err(Refused::TooManyUsers(USERS_MAX));
        }
        self.put(Arc::new(Row {
            user: user.clone(),
            sessions: Vec::new(),
        }));
        Ok(())
    }

    fn delete(&mut self, name: &str) -> Result<(), Refused> {
        if let Some(member) = self.members.remove(name) {
            self.digest = self.digest.wrapping_sub(digest_of(&(name, &member)));
        }
        self.take(name).map(drop)
    }

    fn take(&mut self, name: &str) -> Result<Arc<Row>, Refused> {
        let row = self
            .rows
            .remove(name)
            .ok_or_else(|| Refused::UnknownUser(name.to_owned()))?;
        self.digest = self.digest.wrapping_sub(digest_of(&row));
        for session in &row.sessions {
            self.owners.remove(&session.digest);
        }
        Ok(row)
    }

    fn change(&mut self, name: &str, change: impl FnOnce(&mut Row)) -> Result<(), Refused> {
        let mut row = self.take(name)?;
        change(Arc::make_mut(&mut row));
        self.put(row);
        Ok(())
    }

    fn change_owner(
        &mut self,
        session: &[u8; 32],
        change: impl FnOnce(&mut Row),
    ) -> Result<(), Refused> {
        let name = self.owners.get(session).cloned().ok_or(Refused::Stale)?;
        self.change(&name, change)
    }
}

fn digest_of(value: &impl Serialize) -> u64 {
    let mut bytes = Vec::new();
    let mut mixer = Mixer::new(b'U');
    codec::append(value, &mut bytes);
    mixer.bytes(&bytes);
    mixer.finish()
}
