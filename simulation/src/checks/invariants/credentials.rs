//! I-35: an account's digest credentials go only to the targets of its gateway or trunk, for their realm. A password is never sent.
//! A trusted Contact to which a gateway has redirected a call is a target of that gateway, for that call.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use super::{Invariant, Sent};
use crate::world::plan::accounts::{self, Accounts, CANARY, REALM};
use crate::world::plan::{self, Plan};
use crate::world::sip_text::{Start, field, headers};

/// I-35 on the wire.
#[derive(Debug)]
pub struct NoLeak {
    /// The address to which each account's credentials may be sent.
    owners: BTreeMap<String, IpAddr>,
    /// The registrar's accounts: their realm is known.
    registered: Vec<String>,
    /// The calls that were redirected, each with the callee that did it.
    redirected: BTreeSet<(u32, IpAddr)>,
}

impl NoLeak {
    /// Watches the accounts of a plan.
    pub fn new(plan: &Plan, accounts: &Accounts) -> NoLeak {
        let registered: Vec<String> = (1..=accounts.count).map(accounts::username).collect();
        let mut owners: BTreeMap<String, IpAddr> = registered
            .iter()
            .map(|name| (name.clone(), accounts::at().ip()))
            .collect();
        if plan.has_accounts_at_callees() {
            let callees = 0..plan.gateways();
            owners.extend(
                callees.map(|index| (accounts::at_callee(index), plan::callee(index).ip())),
            );
        }
        if let Some(index) = plan.desk().filter(|_| accounts.at_desk) {
            owners.insert(accounts::at_callee(index), plan::callee(index).ip());
        }
        NoLeak {
            owners,
            registered,
            redirected: BTreeSet::new(),
        }
    }

    /// Whether the account's own callee has redirected this call, and `to` is in the network that gateways trust.
    fn follows_redirect(&self, number: Option<u32>, to: IpAddr, credentials: &str) -> bool {
        let owner = field(credentials, "username")
            .and_then(|username| self.owners.get(username))
            .copied();
        plan::is_callee(to)
            && number
                .zip(owner)
                .is_some_and(|key| self.redirected.contains(&key))
    }

    /// Checks credentials that are sent to an address, and returns the violation, if any.
    fn find_leak(&self, to: IpAddr, credentials: &str) -> Option<String> {
        let username = field(credentials, "username").unwrap_or_default();
        let realm = field(credentials, "realm").unwrap_or_default();
        // An account at a recorder is named after its address.
        if username == format!("recorder-{to}") {
            return None;
        }
        // The name of a callee may lead there: a successor looks it up again, and it is that gateway's target then.
        let is_own_name = |at: &IpAddr| plan::is_callee(*at) && to == plan::nobody().ip();
        if !self
            .owners
            .get(username)
            .is_some_and(|at| *at == to || is_own_name(at))
        {
            return Some(format!("{to} learns of {username}"));
        }
        let is_foreign = realm != REALM && self.registered.iter().any(|name| name == username);
        is_foreign.then(|| format!("{username} is proved for the realm {realm}"))
    }
}

impl Invariant for NoLeak {
    fn sent(&mut self, sent: &Sent<'_>) -> Option<String> {
        if sent.process.node() == 0 {
            let message = sent.message?;
            if matches!(message.start, Start::Response(300..400)) {
                self.redirected.insert((message.number?, sent.from.ip()));
            }
            return None;
        }
        if sent
            .bytes
            .windows(CANARY.len())
            .any(|window| window == CANARY.as_bytes())
        {
            return Some(format!("{} is sent a password", sent.to));
        }
        let number = sent.message?.number;
        let all_credentials = ["Authorization", "Proxy-Authorization"]
            .into_iter()
            .flat_map(|name| headers(sent.bytes, name));
        all_credentials
            .filter(|credentials| !self.follows_redirect(number, sent.to.ip(), credentials))
            .find_map(|credentials| self.find_leak(sent.to.ip(), credentials))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn i35_credentials_for_another_target_or_realm_are_found() {
        let ip = |last: u8| IpAddr::from([10, 0, 4, last]);
        let owners = [("acct-1".to_owned(), ip(1)), ("callee-0".to_owned(), ip(2))].into();
        let no_leak = NoLeak {
            owners,
            registered: vec!["acct-1".into()],
            redirected: BTreeSet::new(),
        };
        let credentials = |username: &str, realm: &str| {
            format!("Digest username=\"{username}\", realm=\"{realm}\"")
        };
        assert_eq!(
            no_leak.find_leak(ip(1), &credentials("acct-1", REALM)),
            None
        );
        assert!(
            no_leak
                .find_leak(ip(1), &credentials("acct-1", "elsewhere.example"))
                .is_some()
        );
        assert!(
            no_leak
                .find_leak(ip(2), &credentials("acct-1", REALM))
                .is_some()
        );
        assert_eq!(
            no_leak.find_leak(ip(2), &credentials("callee-0", "elsewhere.example")),
            None
        );
        assert!(
            no_leak
                .find_leak(ip(1), &credentials("desk-1", "sim.example"))
                .is_some(),
            "nobody proves a trunk's"
        );
    }
}
