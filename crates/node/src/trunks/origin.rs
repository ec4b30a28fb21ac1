//! Chooses the address from which an account registers.
//!
//! That is the floating address of its home. But a carrier may admit only the nodes' own addresses. So until the carrier
//! has accepted a REGISTER from the floating address, one that fails there is sent from the own address, with that as its
//! Contact. Each refresh tries the floating address again, and the Contact moves back when that succeeds.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

use machine::Instant;

/// An address of this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Address {
    /// That of the account's home.
    Home,
    /// The node's own, where the account's home is a floating one.
    Own,
}

/// The source address and the Contact of one registration.
#[derive(Debug)]
pub(super) struct Origin {
    /// Whether the own address may take the place of the home's.
    has_fallback: bool,
    /// The address in the claimed Contact.
    contact: Address,
    /// The source of the current attempt.
    source: Address,
    /// The source of the next attempt.
    next_source: Address,
    /// Whether a REGISTER from the own address has succeeded.
    has_fallen_back: bool,
    /// Until when the home's address is not tried, because credentials from there were refused.
    home_refused_until: Option<Instant>,
    /// The hosts that have responded with 5xx to the home's address.
    unavailable: BTreeSet<SocketAddr>,
}

impl Origin {
    pub(super) const fn new(contact: Address, has_fallback: bool) -> Origin {
        Origin {
            has_fallback,
            contact,
            source: contact,
            next_source: Address::Home,
            has_fallen_back: false,
            home_refused_until: None,
            unavailable: BTreeSet::new(),
        }
    }

    pub(super) const fn source(&self) -> Address {
        self.source
    }

    /// Whether the current attempt can still be repeated from the own address.
    pub(super) fn can_fall_back(&self) -> bool {
        self.has_fallback && self.source == Address::Home
    }

    /// Whether the carrier has admitted the own address, and the current attempt comes from the home's.
    pub(super) fn is_retrying_home(&self) -> bool {
        self.has_fallen_back && self.can_fall_back()
    }

    pub(super) fn begin_attempt(&mut self, now: Instant) {
        self.source = std::mem::replace(&mut self.next_source, Address::Home);
        if self.home_refused_until.is_some_and(|until| now < until) {
            self.source = Address::Own;
        }
    }

    /// The carrier has refused credentials from the home's address. It may count that as a failed login.
    pub(super) fn credentials_refused(&mut self, now: Instant) {
        self.home_refused_until = Some(now + RETRY_CREDENTIALS);
    }

    /// The current attempt goes on from the own address.
    pub(super) fn fall_back(&mut self) {
        assert!(self.can_fall_back(), "an attempt falls back once");
        self.source = Address::Own;
    }

    /// The attempt has failed. The backoff comes first, since a carrier may lock an account after wrong passwords.
    pub(super) fn failed(&mut self) {
        if self.can_fall_back() {
            self.next_source = Address::Own;
        } else {
            self.home_refused_until = None;
        }
    }

    /// The attempt has failed with 5xx. That is usually the host's own trouble, so only its second counts against the address.
    pub(super) fn host_failed(&mut self, host: SocketAddr) {
        if self.can_fall_back() && self.unavailable.insert(host) {
            return;
        }
        self.failed();
    }

    /// The attempt has succeeded. Returns the time within which another should follow, if one should.
    pub(super) fn succeeded(&mut self) -> Option<Duration> {
        match self.source {
            Address::Home => {
                self.has_fallback = false;
                // Calls leave from the Contact's address, which a strict carrier no longer admits.
                (self.contact == Address::Own).then_some(Duration::ZERO)
            }
            // The carrier may only have come back between the two requests.
            Address::Own => {
                let is_first = !self.has_fallen_back;
                self.has_fallen_back = true;
                is_first.then_some(RETRY_HOME)
            }
        }
    }

    /// The Contact to claim before the next REGISTER, if it is not the claimed one.
    pub(super) fn contact_to_claim(&self) -> Option<Address> {
        let wanted = match self.source {
            Address::Home if self.has_fallback => self.contact,
            source => source,
        };
        (wanted != self.contact).then_some(wanted)
    }

    pub(super) const fn claimed(&mut self, contact: Address) {
        self.contact = contact;
    }
}

/// The time after the first registration from the own address at which the floating one is tried again.
const RETRY_HOME: Duration = Duration::from_secs(10);
/// The same after the carrier has refused credentials from there again.
const RETRY_CREDENTIALS: Duration = Duration::from_secs(3_600);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_contact_follows_the_address_that_the_carrier_admits() {
        let mut origin = Origin::new(Address::Home, true);
        origin.begin_attempt(Instant::ZERO);
        assert_eq!(
            (origin.source(), origin.contact_to_claim()),
            (Address::Home, None)
        );
        origin.fall_back();
        assert_eq!(origin.contact_to_claim(), Some(Address::Own));
        origin.claimed(Address::Own);
        assert_eq!(origin.succeeded(), Some(RETRY_HOME));

        // A refresh tries the floating address without giving up the Contact.
        origin.begin_attempt(Instant::ZERO);
        assert_eq!(
            (origin.source(), origin.contact_to_claim()),
            (Address::Home, None)
        );
        assert_eq!(origin.succeeded(), Some(Duration::ZERO));
        origin.begin_attempt(Instant::ZERO);
        assert_eq!(origin.contact_to_claim(), Some(Address::Home));
        assert!(!origin.can_fall_back());
    }

    #[test]
    fn refused_attempts_alternate_between_the_addresses() {
        let mut origin = Origin::new(Address::Home, true);
        for expected in [Address::Home, Address::Own, Address::Home] {
            origin.begin_attempt(Instant::ZERO);
            assert_eq!(origin.source(), expected);
            origin.failed();
        }
    }
}
