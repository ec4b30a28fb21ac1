//! The SIP accounts of a trunk: its own one or two, and those of its members.
//!
//! A member's account has a number after those two, so that registrations and calls treat all accounts alike.

use crate::model::group::Member;
use crate::model::resource::Account;
use crate::model::resources::Resources;
use crate::value::name::Name;

/// The accounts of all trunks.
#[derive(Clone, Copy)]
pub struct Accounts<'a>(pub &'a Resources);

impl<'a> Accounts<'a> {
    /// The account of a trunk with this number.
    pub fn get(self, trunk: &Name, number: u16) -> Option<&'a Account> {
        if number < FIRST_OF_MEMBERS {
            let own = &self.0.trunks.get(trunk)?.accounts;
            return own.get(usize::from(number).checked_sub(1)?);
        }
        self.members_at(trunk, number).next()?.account.as_deref()
    }

    /// Whether a trunk has an account, of its own or of a member.
    pub fn has_any(self, trunk: &Name) -> bool {
        // Each input of a call asks this, and even an empty range of the index is costly to make.
        if self.0.index.targets.members_by_account.is_empty() {
            return self.get(trunk, 1).is_some();
        }
        self.numbers(trunk).next().is_some()
    }

    /// The numbers of all accounts of a trunk.
    pub fn numbers(self, trunk: &Name) -> impl Iterator<Item = u16> {
        let own = self
            .0
            .trunks
            .get(trunk)
            .map_or(0, |trunk| trunk.accounts.len());
        let index = &self.0.index.targets.members_by_account;
        let of_members = index
            .range((trunk.clone(), FIRST_OF_MEMBERS, Name::least())..)
            .take_while(move |((of, ..), _)| of == trunk)
            .map(|((_, number, _), _)| *number);
        (1..).take(own).chain(of_members)
    }

    /// The members that are called at an account.
    pub(crate) fn members_at(self, trunk: &Name, number: u16) -> impl Iterator<Item = &'a Member> {
        let index = &self.0.index.targets.members_by_account;
        index
            .range((trunk.clone(), number, Name::least())..)
            .take_while(move |((of, at, _), _)| of == trunk && *at == number)
            .filter_map(move |((_, _, name), _)| self.0.members.get(name).map(|member| &**member))
    }

    /// The number for the account of a member that is about to be stored; `None` if it has none, or all are taken.
    ///
    /// An account keeps its number, which its registrations and its calls have. A backup brings its own.
    pub(crate) fn number_for(self, member: &Member) -> Option<u16> {
        member.account.as_ref()?;
        let trunk = &member.trunk;
        let is_free = |number: &u16| {
            let mut holders = self.members_at(trunk, *number);
            *number >= FIRST_OF_MEMBERS && holders.all(|holder| holder.name == member.name)
        };
        let stored = self.0.members.get(&member.name);
        let kept = stored.and_then(|stored| stored.account_number);
        let index = &self.0.index.targets.members_by_account;
        let of_trunk = (trunk.clone(), 0, Name::least())..(trunk.clone(), u16::MAX, Name::least());
        let last = index.range(of_trunk).next_back();
        let next = last.map_or(0, |((_, number, _), _)| number + 1);
        let preferred = kept.into_iter().chain(member.account_number);
        preferred
            .chain([next])
            .chain(FIRST_OF_MEMBERS..=u16::MAX)
            .find(is_free)
    }
}

const FIRST_OF_MEMBERS: u16 = 3;
