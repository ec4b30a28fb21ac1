//! Unusual behaviours of a caller or callee that other implementations seldom expect.

use machine::Rng;

use crate::plan::with_probability;

/// One unusual behaviour.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Manner {
    /// A caller supports reliable provisional responses (RFC 3262).
    Reliable,
    /// A callee sends its SDP answer in a 183, reliably if the caller supports that, and none in its 200.
    EarlyAnswer,
    /// A callee sends its SDP answer in an unreliable 183, and none in its 200.
    PlainAnswer,
    /// A caller leaves the offer to the callee (RFC 3261 §13.2.1).
    LateOffer,
    /// The INVITE forks at the callee, and both forks answer (§13.2.2.4).
    Fork,
    /// Either end changes its session by UPDATE while it rings (RFC 3311).
    Update,
    /// Proxies in front of an end add Record-Route: in-dialog requests must pass through them (§16.12).
    Route,
    /// The same with RFC 2543 strict routers (§16.12.1.2).
    StrictRoute,
    /// An end sends from a port other than its listening port, and does not request `rport`.
    Port,
    /// A callee challenges every request (§22).
    Challenge,
    /// An end changes its Contact within the dialog (§12.2).
    Contact,
    /// An end sends empty lines before its messages (§7.5, RFC 5626 §3.5.1).
    Ping,
    /// SDP lines are not in the order of RFC 8866 §5.
    Lines,
    /// Offers have a second stream, which is refused (RFC 3264 §6).
    Streams,
    /// A caller holds with the address 0.0.0.0 (RFC 2543 §B.5), and resumes later.
    ZeroHold,
    /// A caller holds and later resumes without changing its `o=` version.
    SameVersion,
    /// A caller writes the number in a human-readable format.
    Number,
    /// A callee sends no 100, against RFC 3261 §17.2.1, and rings late, so the INVITE's arrival is unconfirmed.
    Slow,
}

use Manner::{
    Challenge, Contact, EarlyAnswer, Fork, LateOffer, Lines, Number, Ping, PlainAnswer, Port,
    Reliable, Route, SameVersion, Slow, Streams, StrictRoute, Update, ZeroHold,
};

impl Manner {
    /// All of them.
    pub const ALL: [Manner; 18] = [
        Reliable,
        EarlyAnswer,
        PlainAnswer,
        LateOffer,
        Fork,
        Update,
        Route,
        StrictRoute,
        Port,
        Challenge,
        Contact,
        Ping,
        Lines,
        Streams,
        ZeroHold,
        SameVersion,
        Number,
        Slow,
    ];

    /// Its name and description.
    pub const fn describe(self) -> (&'static str, &'static str) {
        match self {
            Reliable => ("reliable", "callers support 100rel and send PRACK"),
            EarlyAnswer => (
                "early-answer",
                "callees answer in a reliable 183, and not in their 200",
            ),
            PlainAnswer => (
                "plain-answer",
                "callees answer in a plain 183, and not in their 200",
            ),
            LateOffer => ("late-offer", "callers leave the offer to the callee"),
            Fork => ("fork", "the INVITE forks at callees, and both forks answer"),
            Update => (
                "update",
                "ends change their session by UPDATE while it rings",
            ),
            Route => (
                "route",
                "proxies add Record-Route, which in-dialog requests must follow",
            ),
            StrictRoute => ("strict-route", "proxies are strict routers (RFC 2543)"),
            Port => (
                "port",
                "ends send from a port other than their listening port, without rport",
            ),
            Challenge => ("challenge", "callees challenge every request"),
            Contact => ("contact", "ends change their Contact during the call"),
            Ping => ("ping", "ends send empty lines before their messages"),
            Lines => ("lines", "SDP lines are out of order"),
            Streams => ("streams", "offers have a second stream, which is refused"),
            ZeroHold => (
                "zero-hold",
                "callers hold with the address 0.0.0.0, and resume",
            ),
            SameVersion => (
                "same-version",
                "callers hold and resume without a new o= version",
            ),
            Number => ("number", "callers write numbers with separators"),
            Slow => ("slow", "callees send nothing for a second, and then ring"),
        }
    }

    /// Its name.
    pub const fn name(self) -> &'static str {
        self.describe().0
    }

    /// The manner of a name.
    pub fn named(name: &str) -> Option<Manner> {
        Manner::ALL.into_iter().find(|manner| manner.name() == name)
    }
}

/// Several manners.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Manners(u32);

impl Manners {
    /// The set of these manners.
    pub fn of(manners: impl IntoIterator<Item = Manner>) -> Manners {
        Manners(
            manners
                .into_iter()
                .fold(0, |all, manner| all | 1 << manner as u32),
        )
    }

    /// Whether this is among them.
    pub const fn has(self, manner: Manner) -> bool {
        self.0 >> manner as u32 & 1 == 1
    }

    /// Whether there are none.
    pub const fn is_empty(self) -> bool {
        self.0 == 0
    }

    /// Each of them.
    pub fn iter(self) -> impl Iterator<Item = Manner> {
        Manner::ALL
            .into_iter()
            .filter(move |manner| self.has(*manner))
    }

    /// Draws the manners of one call, each with probability `SHARE`. An empty set consumes no random numbers.
    pub(crate) fn draw(self, rng: &mut Rng) -> Manners {
        Manners::of(self.iter().filter(|_| with_probability(rng, SHARE)))
    }
}

/// The fraction of a peer's calls that use each of its manners.
const SHARE: f64 = 0.6;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_manner_is_found_by_its_name_and_in_its_set() {
        for (place, manner) in Manner::ALL.into_iter().enumerate() {
            assert_eq!(manner as usize, place);
            assert_eq!(Manner::named(manner.name()), Some(manner));
            let alone = Manners::of([manner]);
            assert!(alone.iter().eq([manner]) && !alone.is_empty());
        }
        assert_eq!(Manner::named("politeness"), None);
    }

    #[test]
    fn calls_draw_from_their_peers_manners_and_an_empty_set_draws_nothing() {
        let mut rng = Rng::from_u64(7);
        let mut other = Rng::from_u64(7);
        assert_eq!(Manners::default().draw(&mut rng), Manners::default());
        assert_eq!(rng.next_u64(), other.next_u64());
        let all = Manners::of([Fork, Route]);
        let drawn: Vec<Manners> = (0..60).map(|_| all.draw(&mut rng)).collect();
        assert!(drawn.contains(&all) && drawn.contains(&Manners::default()));
        assert!(
            drawn
                .iter()
                .all(|drawn| drawn.iter().all(|manner| all.has(manner)))
        );
    }
}
