//! Telephone numbers. Each names its conversation, its kind of party and its route, so every message can be assigned.

use std::fmt;

use crate::world::sip_text::{PREFIX, number_in};

/// A telephone number of a conversation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Number {
    pub conversation: u8,
    pub party: Party,
    pub route: usize,
}

/// The owner of a number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Party {
    /// The staff at the PBX.
    Staff,
    /// The customer, behind the first carrier.
    Customer,
    /// A target behind the second carrier.
    External,
    /// A target that the trunk's rules or a schedule forbid.
    Forbidden,
    /// A telephone that rings unanswered.
    Absent,
    /// One that responds with 486.
    Busy,
    /// One that responds with 503.
    Broken,
    /// One that redirects to the staff.
    Moved,
}

impl Number {
    pub const fn new(conversation: u8, party: Party, route: usize) -> Number {
        Number {
            conversation,
            party,
            route,
        }
    }

    /// The first number in a text.
    pub fn find(text: &str) -> Option<Number> {
        let conversation = conversation_of(number_in(text.as_bytes())?)?;
        let mut digits = text
            .split_once(PREFIX)?
            .1
            .chars()
            .skip(7)
            .map(|digit| digit.to_digit(10));
        let party = *PARTIES.get(digits.next()?? as usize)?;
        Some(Number {
            conversation,
            party,
            route: digits.next()?? as usize,
        })
    }

    /// The prefix of all numbers of one kind of party of a conversation.
    pub fn prefix(conversation: u8, party: Party) -> String {
        format!("{PREFIX}{}{}", call_number(conversation), party as u8)
    }

    /// The routing number of the ported numbers of a kind of party.
    pub fn ported(party: Party) -> String {
        format!("+3140555010{}", party as u8)
    }
}

impl fmt::Display for Number {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{}{}",
            Number::prefix(self.conversation, self.party),
            self.route
        )
    }
}

/// The number by which traces and reports name a conversation.
pub(crate) const fn call_number(conversation: u8) -> u32 {
    FIRST_CALL + conversation as u32
}

/// The conversation that has a call number.
pub(crate) fn conversation_of(call_number: u32) -> Option<u8> {
    u8::try_from(call_number.checked_sub(FIRST_CALL)?).ok()
}

const FIRST_CALL: u32 = 9_990_000;
const PARTIES: [Party; 8] = [
    Party::Staff,
    Party::Customer,
    Party::External,
    Party::Forbidden,
    Party::Absent,
    Party::Busy,
    Party::Broken,
    Party::Moved,
];
/// The neighbours' numbers are those of a conversation with this id, so that the checks of other calls leave them out.
pub(crate) const NEIGHBOURS: u8 = 200;
/// The call number of all their calls.
pub(crate) const NEIGHBOURS_CALL: u32 = call_number(NEIGHBOURS);
