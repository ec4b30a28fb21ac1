//! Reads plans of release 0.3. Their transfers, menus and forwards become conversations.

use std::net::IpAddr;
use std::time::Duration;

use machine::Instant;
use serde::Deserialize;
use toml::{Table, Value};

use super::Stored;
use crate::world::plan::script::{Feature, Features, Script, Step, TenantScript};

/// A transfer of `plan.transfers`.
#[derive(Deserialize)]
struct Transfer {
    #[serde(with = "super::text")]
    at: Instant,
    first: IpAddr,
    second: IpAddr,
    #[serde(with = "super::text")]
    rings: Duration,
    kind: Kind,
    hangs_up: HangsUp,
    holds: bool,
    is_outgoing: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Kind {
    Blind,
    Busy,
    Attended,
    Replaces,
    Passed,
}

/// When the transferor hangs up, with its variant of a step.
#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum HangsUp {
    WhenDone = 0,
    WhenAccepted = 1,
    Never = 2,
}

impl Transfer {
    fn script(&self, id: u8) -> Script {
        let at = Instant::ZERO
            + self
                .at
                .since(Instant::ZERO)
                .saturating_sub(SET_UP + self.rings);
        let action = match self.kind {
            Kind::Blind | Kind::Busy | Kind::Passed => Feature::Blind,
            Kind::Attended => Feature::Attended,
            Kind::Replaces => Feature::Replaces,
        };
        let step = Step {
            after: self.at.since(at),
            action,
            variant: self.hangs_up as u8 + if self.holds { 0 } else { 6 },
            route: feature_if(self.kind == Kind::Busy, Feature::Busy),
        };
        Script {
            id,
            at,
            servers: [self.first, self.second],
            rings: self.rings,
            features: feature_if(self.is_outgoing, Feature::Outgoing),
            steps: vec![step],
        }
    }
}

/// Reads a plan of any release.
pub(super) fn read(text: &str) -> Result<Stored, toml::de::Error> {
    let mut file: Table = toml::from_str(text)?;
    let Some(Value::Table(table)) = file.get_mut("plan") else {
        return toml::from_str(text);
    };
    let transfers = table.remove("transfers");
    let mut remove = |key: &str| table.get_mut("variety")?.as_table_mut()?.remove(key);
    let routes = [
        (remove("menus"), Feature::Menu),
        (remove("forwards"), Feature::Forward),
    ];
    if transfers.is_none() && routes.iter().all(|(value, _)| value.is_none()) {
        // Errors in the text have line numbers.
        return toml::from_str(text);
    }
    let transfers: Vec<Transfer> = transfers
        .map(Value::try_into)
        .transpose()?
        .unwrap_or_default();
    let mut stored: Stored = file.try_into()?;
    let mut tenants = [false, true].map(|passes_refer| TenantScript {
        paid_legs: None,
        trunk: feature_if(passes_refer, Feature::PassRefer),
        carrier: Features::default(),
        second_carrier: Features::default(),
        conversations: Vec::new(),
    });
    let mut ids = 0..u8::MAX;
    for (transfer, id) in transfers.iter().zip(&mut ids) {
        tenants[usize::from(transfer.kind == Kind::Passed)]
            .conversations
            .push(transfer.script(id));
    }
    let first_fault = stored
        .plan
        .faults
        .iter()
        .map(|fault| fault.from)
        .min()
        .unwrap_or(stored.plan.calm);
    let server = stored
        .plan
        .variety
        .called(&mut machine::Rng::from_u64(0), 0, stored.plan.nodes);
    for ((_, feature), id) in routes
        .iter()
        .filter(|(value, _)| *value == Some(Value::Boolean(true)))
        .zip(ids)
    {
        tenants[0].conversations.push(Script {
            id,
            at: Instant::ZERO + first_fault.since(Instant::ZERO).saturating_sub(SET_UP),
            servers: [server; 2],
            rings: SET_UP,
            features: feature_if(true, *feature),
            steps: Vec::new(),
        });
    }
    stored.plan.tenants.extend(
        tenants
            .into_iter()
            .filter(|tenant| !tenant.conversations.is_empty()),
    );
    Ok(stored)
}

fn feature_if(condition: bool, feature: Feature) -> Features {
    Features(condition.then_some(feature).into_iter().collect())
}

/// How long before its transfer, or before the first fault, a conversation is answered.
const SET_UP: Duration = Duration::from_millis(1_500);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn transfers_and_menus_become_conversations() {
        let text = r#"
            about = ""
            [plan.variety]
            menus = true
            forwards = false
            [[plan.transfers]]
            at = "6500 ms"
            first = "10.0.9.1"
            second = "10.0.9.1"
            hangs_up = "never"
            holds = false
            is_outgoing = true
            kind = "passed"
            rings = "500 ms"
        "#;
        let tenants = read(text).unwrap().plan.tenants;
        let features: Vec<_> = tenants
            .iter()
            .flat_map(|tenant| &tenant.conversations)
            .map(|script| script.features.to_string())
            .collect();
        assert_eq!(features, ["menu", "outgoing"]);
        assert!(tenants[1].trunk.has(Feature::PassRefer));
        let script = &tenants[1].conversations[0];
        assert_eq!(
            script.at + script.steps[0].after,
            Instant::ZERO + Duration::from_millis(6_500)
        );
        assert_eq!(
            (script.steps[0].action, script.steps[0].variant),
            (Feature::Blind, 8)
        );
    }
}
