//! The users with their sessions and invitations.

use std::sync::Arc;

use imbl::OrdMap;
use machine::WallTime;
use serde::{Deserialize, Serialize};
use trunk::{Name, Resources, changed_keys};

use super::digest::Mixer;
use super::second_factors::SecondFactors;
use crate::codec;
use crate::command::Refused;
use crate::model::access::Principal;
use crate::model::second_factor::{CodeAttempt, CodeError, CodePurpose, RequiredOf, SecondFactor};
use crate::model::user::{Invitation, PasswordHash, Session, User, UserOrder};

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
    second_factors: SecondFactors,
    /// The invitation of each user who has one, which may have expired.
    invitations: OrdMap<String, Invitation>,
    /// The user of each invitation.
    invitees: OrdMap<[u8; 32], String>,
    /// The sum of one digest for each row, member and invitation.
    digest: u64,
}

/// A user with its sessions.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Row {
    user: User,
    sessions: Vec<Session>,
}

/// What version 18 adds to the users in a snapshot.
#[derive(Serialize, Deserialize)]
pub(super) enum SignInPart {
    SecondFactor(String, Arc<SecondFactor>),
    Required(RequiredOf),
    Invitation(String, Invitation),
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

    /// The second factors.
    pub const fn second_factors(&self) -> &SecondFactors {
        &self.second_factors
    }

    /// A user's invitation. It may have expired.
    pub fn invitation_of(&self, user: &str) -> Option<&Invitation> {
        self.invitations.get(user)
    }

    /// The user whose invitation has this digest, unless it has expired.
    pub fn invited(&self, digest: &[u8; 32], now: WallTime) -> Option<&User> {
        let name = self.invitees.get(digest)?;
        if self.invitation_of(name)?.ends_at <= now {
            return None;
        }
        self.get(name)
    }

    pub(super) fn digest(&self) -> u64 {
        self.digest.wrapping_add(self.second_factors.digest())
    }

    pub(super) fn parts(&self) -> impl Iterator<Item = SignInPart> + use<> {
        let required = Some(self.second_factors.required_of())
            .filter(|required_of| *required_of != RequiredOf::Nobody);
        let invitations = self.invitations.clone().into_iter();
        self.second_factors
            .iter()
            .map(|(user, factor)| SignInPart::SecondFactor(user, factor))
            .chain(required.map(SignInPart::Required))
            .chain(invitations.map(|(user, link)| SignInPart::Invitation(user, link)))
    }

    pub(super) fn put_part(&mut self, part: SignInPart) {
        match part {
            SignInPart::SecondFactor(user, factor) => self.second_factors.put(user, factor),
            SignInPart::Required(required_of) => self.second_factors.require(required_of),
            SignInPart::Invitation(user, invitation) => self.put_invitation(user, invitation),
        }
    }

    /// Gives a user of a backup its second factor. Another user of the same name stays as it is.
    pub(super) fn restore_second_factor(&mut self, owner: &Principal, factor: &Arc<SecondFactor>) {
        if let Principal::User(name, made_at) = owner
            && self.get(name).is_some_and(|user| user.made_at == *made_at)
            && self.second_factors.get(name).is_none()
        {
            self.second_factors.put(name.clone(), factor.clone());
        }
    }

    pub(super) fn require_second_factor(&mut self, required_of: RequiredOf) {
        self.second_factors.require(required_of);
        for (name, row) in &self.rows.clone() {
            let needs = self.second_factors.check_password_suffices(&row.user);
            if needs == Err(CodeError::Required) && !row.sessions.is_empty() {
                let _ = self.end_sessions(name);
            }
        }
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

    /// The users for a backup. It has no sessions and no invitations, which would be valid again after a restore.
    pub(super) fn at_rest(&self) -> Users {
        let mut users = Users {
            second_factors: self.second_factors.clone(),
            ..Users::default()
        };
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
            UserOrder::SetPassword(name, password, kept) => {
                self.set_password(name, password, *kept)
            }
            UserOrder::SignIn(name, verified, session) => {
                let user = self.with_password(name, verified)?;
                self.second_factors.check_password_suffices(user)?;
                self.add_session(name, session)
            }
            UserOrder::Attempt(attempt) => self.attempt(attempt),
            UserOrder::ResetSecondFactor(name) => {
                self.second_factors.remove(name);
                self.end_sessions(name)
            }
            UserOrder::RequireSecondFactor(required_of) => {
                self.require_second_factor(*required_of);
                Ok(())
            }
            UserOrder::Reencrypt(secrets) => {
                for secret in secrets {
                    self.second_factors.reencrypt(secret);
                }
                Ok(())
            }
            UserOrder::Invite(name, _) if self.get(name).is_none() => {
                Err(Refused::UnknownUser(name.clone()))
            }
            UserOrder::Invite(name, invitation) => {
                self.put_invitation(name.clone(), *invitation);
                Ok(())
            }
            UserOrder::AcceptInvitation(digest, at, password) => {
                let user = self.invited(digest, *at);
                let name = user.ok_or(Refused::UnknownInvitation)?.name.clone();
                self.set_password(&name, password, None)
            }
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
        self.second_factors.remove(name);
        self.remove_invitation(name);
        self.take(name).map(drop)
    }

    /// The user, if it still has the password that a node has verified.
    fn with_password(&self, name: &str, verified: &PasswordHash) -> Result<&User, Refused> {
        self.get(name)
            .filter(|user| user.password == *verified)
            .ok_or(Refused::Stale)
    }

    fn set_password(
        &mut self,
        name: &str,
        password: &PasswordHash,
        kept: Option<[u8; 32]>,
    ) -> Result<(), Refused> {
        self.remove_invitation(name);
        // The wait after wrong codes stays, or an administrator's session could end its own by a password or an invitation.
        self.change(name, |row| {
            row.user.password.clone_from(password);
            row.sessions.retain(|session| Some(session.digest) == kept);
        })
    }

    fn attempt(&mut self, attempt: &CodeAttempt) -> Result<(), Refused> {
        let name = &attempt.user;
        let user = self.with_password(name, &attempt.password)?;
        let lacks_one_afterwards = match attempt.purpose {
            CodePurpose::SignIn(_) => self.second_factors.get(name).is_none(),
            CodePurpose::Enrol(..) => false,
            CodePurpose::Remove => true,
        };
        if lacks_one_afterwards && self.second_factors.required_of().includes(user) {
            return Err(CodeError::Required.into());
        }
        self.second_factors.check(attempt)?;
        match &attempt.purpose {
            CodePurpose::SignIn(session) => self.add_session(name, session),
            CodePurpose::Enrol(factor, session) => {
                self.second_factors
                    .put(name.clone(), Arc::new(factor.clone()));
                self.change(name, |row| row.sessions = vec![*session])
            }
            CodePurpose::Remove => {
                self.second_factors.remove(name);
                Ok(())
            }
        }
    }

    fn add_session(&mut self, name: &str, session: &Session) -> Result<(), Refused> {
        self.change(name, |row| {
            row.sessions
                .retain(|other| other.ends_at() > session.made_at);
            row.sessions
                .sort_by_key(|other| std::cmp::Reverse(other.used_at));
            row.sessions.truncate(SESSIONS_MAX - 1);
            row.sessions.push(*session);
        })
    }

    fn end_sessions(&mut self, name: &str) -> Result<(), Refused> {
        self.change(name, |row| row.sessions.clear())
    }

    fn put_invitation(&mut self, user: String, invitation: Invitation) {
        self.remove_invitation(&user);
        self.digest = self.digest.wrapping_add(digest_of(&(&user, &invitation)));
        self.invitees.insert(invitation.digest, user.clone());
        self.invitations.insert(user, invitation);
    }

    fn remove_invitation(&mut self, user: &str) {
        if let Some(invitation) = self.invitations.remove(user) {
            self.digest = self.digest.wrapping_sub(digest_of(&(user, &invitation)));
            self.invitees.remove(&invitation.digest);
        }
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

pub(super) fn digest_of(value: &impl Serialize) -> u64 {
    let mut bytes = Vec::new();
    let mut mixer = Mixer::new(b'U');
    codec::append(value, &mut bytes);
    mixer.bytes(&bytes);
    mixer.finish()
}
