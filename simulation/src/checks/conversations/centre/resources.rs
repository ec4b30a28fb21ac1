//! The addresses, names and resource file of a contact centre.

use std::net::SocketAddr;
use std::time::Duration;

use crate::world::deployment::Network;
use crate::world::plan::CENTRE_HOST;
use crate::world::plan::centre::{CentreScript, MemberScript, Route};
use crate::world::plan::numbers::{Number, Party};
use crate::world::plan::script::RING;

pub(super) fn file(script: &CentreScript) -> String {
    let carrier = carrier_address();
    let networks = networks_of(script, NAME);
    let calls = script.calls.iter().enumerate();
    let own = calls.filter(|(_, call)| call.route == Route::Own);
    let mut prefixes = vec!["+3199".to_owned()];
    prefixes.extend(own.map(|(index, _)| number(index, Party::Customer).to_string()));
    let mut text = format!("[[tenant]]\nname = '{NAME}'\n");
    if let Some(channels) = script.tenant_channels {
        text += &format!("concurrent = {channels}\n");
    }
    // Only agents dial. The short session interval finds a party whose BYE was lost.
    text += &format!(
        "[[gateway]]\nname = '{NAME}-carrier'\ntenant = '{NAME}'\nprefixes = {prefixes:?}\nnetworks = ['{}']\n\
         targets = ['{}']\nprobe.interval = '0s'\ntimers.session_expires = 90\n\
         [[trunk]]\nname = '{NAME}'\ntenant = '{NAME}'\naccess.networks = {networks:?}\ntimers.session_expires = 90\n\
         redirect = {{ follow = true, trusted = {networks:?} }}\n",
        carrier.ip(),
        uri(script, carrier)
    );
    if let Some(channels) = script.channels {
        text += &format!("limits.concurrent = {channels}\n");
    }
    if script.has_second_trunk() {
        text += &format!("tariff = '{NAME}'\n{}", tariff(NAME, PRICE));
        text += &format!(
            "[[trunk]]\nname = '{SECOND_TRUNK}'\ntenant = '{NAME}'\naccess.networks = {:?}\n\
             timers.session_expires = 90\ntariff = '{SECOND_TRUNK}'\n{}",
            networks_of(script, SECOND_TRUNK),
            tariff(SECOND_TRUNK, "0.9")
        );
    }
    for (index, strategy) in script.groups.iter().enumerate() {
        let name = group_name(index);
        text +=
            &format!("[[group]]\nname = '{name}'\ntenant = '{NAME}'\nstrategy = '{strategy}'\n");
        text += &flows(script, index);
    }
    for (index, member) in script.members.iter().enumerate() {
        let mut target = uri(script, member_address(index));
        if script.dials(index) {
            target = target.replace("sip:", &format!("sip:{}@", extension(index)));
        }
        let groups: Vec<String> = member.groups.iter().copied().map(group_name).collect();
        text += &format!(
            "[[member]]\nname = '{}'\ntrunk = '{}'\ntarget = '{target}'\n\
             groups = {groups:?}\nweight = {}\npriority = {}\n",
            member_name(index),
            trunk_of(member),
            member.weight,
            member.priority
        );
        if member.agent {
            text += &format!(
                "agent = true\nwrap_up = '{}ms'\nretry = '{}s'\n",
                member.wrap_up.as_millis(),
                RETRY.as_secs()
            );
        }
        if member.pause_after > 0 {
            text += &format!("pause_after = {}\n", member.pause_after);
        }
        if let Some(limit) = member.concurrent {
            text += &format!("concurrent = {limit}\n");
        }
    }
    for (index, call) in script.calls.iter().enumerate() {
        let group = group_name(call.group);
        let target = match call.route {
            Route::Queue => format!("flow:{group}-queue"),
            Route::Members => format!("flow:{group}-list"),
            Route::Connect => format!("flow:{group}-connect"),
            Route::Direct | Route::Own => format!("group:{group}"),
        };
        text += &format!(
            "[[number]]\ne164 = '{}'\ntrunk = '{NAME}'\ndelivery = ['{target}']\n",
            number(index, Party::Staff)
        );
    }
    text
}

/// The addresses of a trunk's members.
fn networks_of(script: &CentreScript, trunk: &str) -> Vec<String> {
    let members = script.members.iter().enumerate();
    members
        .filter(|(_, member)| trunk_of(member) == trunk)
        .map(|(index, _)| member_address(index).ip().to_string())
        .collect()
}

pub(super) const fn trunk_of(member: &MemberScript) -> &'static str {
    if member.second_trunk {
        SECOND_TRUNK
    } else {
        NAME
    }
}

/// A tariff with one price for each answered call.
fn tariff(name: &str, price: &str) -> String {
    format!(
        "[[tariff]]\nname = '{name}'\ncurrency = 'EUR'\n\
         rates = [{{ prefix = '+31', incoming = true, setup = '{price}', per_minute = '0' }},\
         {{ prefix = '+31', setup = '{price}', per_minute = '0' }}]\n"
    )
}

/// The flow of each route to a group.
fn flows(script: &CentreScript, group: usize) -> String {
    let name = group_name(group);
    let mut listed = Vec::new();
    let mut calls_only_agents = true;
    for (index, member) in script.members.iter().enumerate() {
        if member.groups.contains(&group) {
            listed.push(format!("member:{}", member_name(index)));
            calls_only_agents &= member.agent && member.forwards_to.is_none();
        }
    }
    // A caller whom only agents have missed must not pause, so a long `retry` would show.
    let retry_s = if calls_only_agents {
        5
    } else {
        RETRY.as_secs()
    };
    let hunt = |targets: &[String]| format!("targets = {targets:?}, ring = '{}s'", RING.as_secs());
    let queue = |hunt: &str| format!("{{ queue = {{ {hunt}, retry = '{retry_s}s' }} }}");
    let flow = |kind: &str, steps: &str| {
        format!("[[flow]]\nname = '{name}-{kind}'\ntenant = '{NAME}'\nsteps = [{steps}]\n")
    };
    let whole = hunt(&[format!("group:{name}")]);
    let menu = "{ gather = { timeout = '60s', '1' = 'next' } }";
    let mut text = flow("queue", &queue(&whole));
    text += &flow("connect", &format!("{{ connect = {{ {whole} }} }}, {menu}"));
    if !listed.is_empty() {
        text += &flow("list", &queue(&hunt(&listed)));
    }
    text
}

pub(super) fn uri(script: &CentreScript, address: SocketAddr) -> String {
    let transport = if script.tcp { "tcp" } else { "udp" };
    format!("sip:{address};transport={transport}")
}

/// A number of the call with this index. It has the form of a conversation's, so the checks of plain calls leave it out.
pub(super) const fn number(call: usize, party: Party) -> Number {
    Number::new(FIRST_CONVERSATION + call as u8, party, 0)
}

pub(super) fn member_name(index: usize) -> String {
    format!("{NAME}-member{index}")
}

/// The user of an agent that dials.
pub(super) fn extension(index: usize) -> String {
    format!("desk{index}")
}

pub(super) fn carrier_address() -> SocketAddr {
    SocketAddr::new(Network::Local.peer(CENTRE_HOST), 5060)
}

pub(super) fn member_address(index: usize) -> SocketAddr {
    SocketAddr::new(Network::Local.peer(CENTRE_HOST + 1 + index as u16), 5060)
}

fn group_name(index: usize) -> String {
    format!("{NAME}-group{index}")
}

/// The pause of an agent, and of a queue, after an attempt without an answer.
pub(super) const RETRY: Duration = Duration::from_secs(1);
/// The name of the tenant, and of the trunk that has its numbers.
pub(super) const NAME: &str = "tenant-centre";
const SECOND_TRUNK: &str = "tenant-centre-desks";
/// The price of an answered call to those numbers, if there is a second trunk.
pub(super) const PRICE: &str = "0.06";
const FIRST_CONVERSATION: u8 = 100;
