//! Worlds with accounts: a carrier's registrar at which the cluster registers, a PBX that registers once with the
//! cluster, and an unknown source. They use a separate random stream, so that worlds without accounts are unaffected.

use std::fmt;
use std::net::SocketAddr;
use std::time::Duration;

use machine::{Instant, Rng};
use trunk::settings::{AuthMethod, Probe};
use trunk::{Account, Gateway, Name, Number, Resource, Secret, SipTarget, TargetSpec, Trunk};

use crate::world::plan::{self, FIRST, Plan};
use crate::world::sip_text::PREFIX;

/// A temporary fault of the registrar.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Trouble {
    /// Nothing.
    None,
    /// It sends no responses.
    Silent,
    /// It answers 503, with a Retry-After of this many seconds.
    Busy(u32),
    /// It grants no more than this many seconds.
    Short(u32),
    /// It also challenges for a foreign realm, and lists that challenge first.
    Foreign,
}

/// The drawn parameters of a world with accounts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Accounts {
    /// The number of our accounts at the registrar: one or two.
    pub count: u8,
    /// The requested expiry, in seconds.
    pub expires_s: u32,
    /// The registrar's fault.
    pub trouble: Trouble,
    /// The start of the fault.
    #[serde(with = "crate::world::plan::stored::text")]
    pub from: Instant,
    /// The end of the fault.
    #[serde(with = "crate::world::plan::stored::text")]
    pub until: Instant,
    /// Whether callees challenge.
    pub challenges: bool,
    /// Whether we have an account at each callee, too.
    pub at_callees: bool,
    /// Whether a PBX registers with us.
    pub desk: bool,
    /// Whether its trunk has credentials for its challenges.
    #[serde(default)]
    pub at_desk: bool,
}

impl Accounts {
    /// Draws the parameters for a seed; one seed in six has accounts.
    pub fn of(seed: u64) -> Option<Accounts> {
        let mut rng = Rng::from_u64(seed ^ SALT);
        (rng.below(6) == 0).then(|| Accounts::draw(&mut rng))
    }

    fn draw(rng: &mut Rng) -> Accounts {
        let count = 1 + rng.below(2) as u8;
        let expires_s = [10, 15, 20][rng.below(3) as usize];
        let trouble = match rng.below(6) {
            0 => Trouble::None,
            1 => Trouble::Silent,
            2 => Trouble::Busy(1 + rng.below(4) as u32),
            3 => Trouble::Short(SHORTEST_S),
            _ => Trouble::Foreign,
        };
        let from = Instant::ZERO + Duration::from_millis(1_000 + rng.below(20_000));
        let lasts = Duration::from_millis(500 + rng.below(TROUBLE_MAX.as_millis() as u64 - 500));
        // A foreign challenge must never mislead the node, so this fault does not end.
        let lasts = if trouble == Trouble::Foreign {
            FOREVER
        } else {
            lasts
        };
        let challenges = rng.below(2) == 0;
        let at_callees = rng.below(2) == 0;
        let desk = rng.below(3) > 0;
        Accounts {
            count,
            expires_s,
            trouble,
            from,
            until: from + lasts,
            challenges,
            at_callees,
            desk,
            at_desk: desk && rng.below(2) == 0,
        }
    }

    /// The registrar's fault at this time.
    pub fn trouble(&self, at: Instant) -> Trouble {
        if self.from <= at && at < self.until {
            self.trouble
        } else {
            Trouble::None
        }
    }

    /// The time from which the registrar works normally.
    pub const fn open(&self) -> Instant {
        match self.trouble {
            Trouble::None | Trouble::Foreign => Instant::ZERO,
            _ => self.until,
        }
    }
}

impl fmt::Display for Accounts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ms = |at: Instant| at.as_nanos() / 1_000_000;
        write!(f, "{} accounts for {} s", self.count, self.expires_s)?;
        if self.trouble != Trouble::None {
            write!(
                f,
                ", registrar {:?} {}-{} ms",
                self.trouble,
                ms(self.from),
                ms(self.until)
            )?;
        }
        f.write_str(if self.challenges {
            ", callees challenge"
        } else {
            ""
        })?;
        f.write_str(if self.at_callees {
            ", accounts at callees"
        } else {
            ""
        })?;
        f.write_str(if self.desk { ", a PBX registers" } else { "" })
    }
}

/// The additional resources: the registrar's gateway, the PBX and its numbers.
pub fn resources(plan: &Plan, accounts: &Accounts) -> Vec<Resource> {
    let mut registrar = Gateway::new(Name::new(GATEWAY).expect("a name"));
    registrar.targets = vec![SipTarget::parse(&format!("sip:{}", at().ip())).expect("a target")];
    // No call is routed through it.
    registrar.prefixes = vec!["+999".into()];
    registrar.register = true;
    registrar.accounts = (1..=accounts.count)
        .map(|account| given(&username(account)))
        .collect();
    registrar.settings.access.expires_max = accounts.expires_s;
    registrar.settings.probe = Probe {
        interval: Duration::from_secs(4),
        down_after: 2,
        up_after: 2,
    };
    let mut all = vec![Resource::Gateway(Box::new(registrar))];
    if let Some(index) = plan.desk() {
        let mut desk = Trunk::new(Name::new("desk").expect("a name"));
        let network = format!("{}/32", plan::callee(index).ip());
        desk.accounts = vec![given(DESK)];
        desk.credentials = accounts.at_desk.then(|| Box::new(given(&at_callee(index))));
        desk.settings.access.networks = vec![network.parse().expect("a network")];
        desk.settings.access.auth = vec![AuthMethod::Digest];
        desk.settings.delivery.targets = vec![TargetSpec::Account(1)];
        desk.settings.limits.concurrent = Some(1_000);
        desk.settings.media = plan.variety.gateway_media();
        let name = desk.name.clone();
        all.push(Resource::Trunk(Box::new(desk)));
        all.extend(
            plan.calls
                .iter()
                .filter(|call| is_for_desk(call.number))
                .map(|call| {
                    let e164 = Name::new(&format!("{PREFIX}{:07}", call.number)).expect("digits");
                    let trunk = name.clone();
                    Resource::Number(Number::new(e164, trunk))
                }),
        );
    }
    all
}

/// Whether a call is one to the PBX, where there is one.
pub const fn is_for_desk(number: u32) -> bool {
    number.is_multiple_of(3)
}

/// An account whose password is a canary.
pub fn given(username: &str) -> Account {
    Account {
        username: username.to_owned(),
        password: Secret::given(password(username)),
        auth_username: None,
    }
}

/// The password of an account.
pub fn password(username: &str) -> String {
    format!("{CANARY}-{username}")
}

/// Our account at a callee that requires credentials.
pub fn guard(index: usize) -> peer::Guard {
    let username = at_callee(index);
    peer::Guard {
        realm: format!("callee{index}.example"),
        password: password(&username),
        username,
    }
}

/// The name of our account at a callee.
pub fn at_callee(index: usize) -> String {
    format!("callee-{index}")
}

/// The name of one of our accounts at the registrar, counted from one.
pub fn username(account: u8) -> String {
    format!("acct-{account}")
}

/// The registrar's address.
pub fn at() -> SocketAddr {
    SocketAddr::new([10, 0, 6, 1].into(), 5060)
}

/// The address of the unknown source.
pub fn stranger() -> SocketAddr {
    SocketAddr::new([10, 0, 6, 66].into(), 5060)
}

/// The time from which every account must be registered, regardless of earlier faults.
///
/// After faults stop, a lost message is retransmitted within T2 = 4 s (RFC 3261 §17.1.2.2): 8 s for the challenge and
/// its answer. A registrar that was busy for 6 s was tried at 0, after at least 1 s, and after at least 2 s more; the
/// next wait is at most 8 s (`trunk::registrar`: from 2 s doubled, at least half of it). Homes are held 4 s after they
/// could be. A late copy of a former owner's REGISTER may remove the binding until the next refresh: one expiry.
pub fn settled(plan: &Plan, accounts: &Accounts) -> Instant {
    let quiet = if plan.faults.is_empty() {
        FIRST
    } else {
        plan.calm
    };
    quiet.max(accounts.open()) + Duration::from_secs(20 + u64::from(accounts.expires_s))
}

/// The registrar's gateway.
pub const GATEWAY: &str = "registrar";
/// The realm of the registrar.
pub const REALM: &str = "carrier.example";
/// A realm for which we have no credentials.
pub const ELSEWHERE: &str = "elsewhere.example";
/// The PBX's account.
pub const DESK: &str = "desk-1";
/// The prefix of every password.
pub const CANARY: &str = "canary";
/// The least that the registrar grants, in seconds.
pub const SHORTEST_S: u32 = 4;
/// The maximum duration of a registrar fault.
const TROUBLE_MAX: Duration = Duration::from_secs(6);
/// Longer than any run.
const FOREVER: Duration = Duration::from_secs(3_600);
/// Separates the random stream for account parameters from all others.
const SALT: u64 = 0xACC0_0417_5EED_053C;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_world_in_six_has_accounts_and_every_registrar_fault_is_drawn() {
        let drawn: Vec<Accounts> = (0..600).filter_map(Accounts::of).collect();
        assert!((70..130).contains(&drawn.len()), "{}", drawn.len());
        let any = |is: fn(&Trouble) -> bool| drawn.iter().any(|accounts| is(&accounts.trouble));
        assert!(
            any(|trouble| *trouble == Trouble::None) && any(|trouble| *trouble == Trouble::Silent)
        );
        assert!(
            any(|trouble| matches!(trouble, Trouble::Busy(_)))
                && any(|trouble| matches!(trouble, Trouble::Short(_)))
        );
        assert!(any(|trouble| *trouble == Trouble::Foreign));
        let is_bounded = |accounts: &&Accounts| accounts.trouble != Trouble::Foreign;
        assert!(
            drawn
                .iter()
                .filter(is_bounded)
                .all(|accounts| accounts.until.since(accounts.from) <= TROUBLE_MAX)
        );
    }
}
