//! Certificate policies in a path (RFC 5280 §6.1). Any policy is acceptable, so they matter only where a CA requires one.
//!
//! Of the policy tree only the policies that its lowest level expects are kept. They decide whether it is empty.

use std::collections::BTreeSet;

use crate::x509::X509;

/// The policy extensions of one certificate. A policy is the content of its OID.
#[derive(Clone, Debug, Default)]
pub(crate) struct Policies {
    pub asserted: BTreeSet<Vec<u8>>,
    /// The issuer's policy, and the subject's that is equivalent to it.
    pub mappings: Vec<(Vec<u8>, Vec<u8>)>,
    /// The number of further certificates after which each of these rules applies.
    pub require_explicit: Option<u32>,
    pub inhibit_mapping: Option<u32>,
    pub inhibit_any: Option<u32>,
}

/// Whether a path keeps to the policy constraints of its CAs. It has the end entity first, and lacks the trust anchor.
pub(crate) fn are_met(path: &[&X509]) -> bool {
    let Some((end, issuers)) = path.split_first() else {
        return true;
    };
    let mut state = State {
        expected: BTreeSet::from([ANY_POLICY]),
        explicit_policy: u32::MAX,
        policy_mapping: u32::MAX,
        inhibit_any_policy: u32::MAX,
    };
    for ca in issuers.iter().rev() {
        state.intersect(&ca.policies, ca.is_self_issued());
        if !state.map(&ca.policies) {
            return false;
        }
        state.count(&ca.policies, ca.is_self_issued());
    }
    state.intersect(&end.policies, false);
    // §6.1.5 (a) and (b).
    let is_required = state.explicit_policy <= 1 || end.policies.require_explicit == Some(0);
    !is_required || !state.expected.is_empty()
}

/// The variables of §6.1.2.
struct State<'a> {
    expected: BTreeSet<&'a [u8]>,
    explicit_policy: u32,
    policy_mapping: u32,
    inhibit_any_policy: u32,
}

impl<'a> State<'a> {
    /// §6.1.3 (d) and (e).
    fn intersect(&mut self, policies: &'a Policies, is_self_issued_ca: bool) {
        let expects_any = self.expected.contains(ANY_POLICY);
        let asserts_any = policies.asserted.contains(ANY_POLICY)
            && (self.inhibit_any_policy > 0 || is_self_issued_ca);
        if !asserts_any {
            self.expected
                .retain(|policy| *policy != ANY_POLICY && policies.asserted.contains(*policy));
        }
        if expects_any {
            self.expected.extend(
                policies
                    .asserted
                    .iter()
                    .map(Vec::as_slice)
                    .filter(|policy| *policy != ANY_POLICY),
            );
        }
    }

    /// §6.1.4 (a) and (b). Returns whether the mappings are valid.
    fn map(&mut self, policies: &'a Policies) -> bool {
        let before = self.expected.clone();
        for (from, _) in &policies.mappings {
            self.expected.remove(from.as_slice());
        }
        for (from, to) in &policies.mappings {
            if from == ANY_POLICY || to == ANY_POLICY {
                return false;
            }
            if self.policy_mapping > 0
                && (before.contains(from.as_slice()) || before.contains(ANY_POLICY))
            {
                self.expected.insert(to);
            }
        }
        true
    }

    /// §6.1.4 (h) to (j).
    fn count(&mut self, policies: &Policies, is_self_issued: bool) {
        for (counter, limit) in [
            (&mut self.explicit_policy, policies.require_explicit),
            (&mut self.policy_mapping, policies.inhibit_mapping),
            (&mut self.inhibit_any_policy, policies.inhibit_any),
        ] {
            *counter = counter
                .saturating_sub(u32::from(!is_self_issued))
                .min(limit.unwrap_or(u32::MAX));
        }
    }
}

/// 2.5.29.32.0.
const ANY_POLICY: &[u8] = &[0x55, 0x1D, 32, 0];
