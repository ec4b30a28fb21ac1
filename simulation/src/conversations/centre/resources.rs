//! The addresses, names and resource file of a contact centre.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use super::script::CentreScript;
use crate::conversations::numbers::{Number, Party};
use crate::conversations::resources::RING;
use crate::deployment::{Network, host_of};

pub(super) fn file(script: &CentreScript) -> String {
    let transport = if script.tcp { "tcp" } else { "udp" };
    let carrier = carrier_address();
    let networks: Vec<String> = (0..script.members.len())
        .map(|index| member_address(index).ip().to_string())
        .collect();
    // Nobody dials the gateway's prefix. The short session interval finds a party whose BYE was lost.
    let mut text = format!(
        "[[tenant]]\nname = '{NAME}'\n\
         [[gateway]]\nname = '{NAME}-carrier'\ntenant = '{NAME}'\nprefixes = ['+3199']\nnetworks = ['{}']\n\
         targets = ['sip:{carrier};transport={transport}']\nprobe.interval = '0s'\ntimers.session_expires = 90\n\
         [[trunk]]\nname = '{NAME}'\ntenant = '{NAME}'\naccess.networks = {networks:?}\ntimers.session_expires = 90\n",
        carrier.ip()
    );
    if let Some(channels) = script.channels {
        text += &format!("limits.concurrent = {channels}\n");
    }
    for (index, strategy) in script.groups.iter().enumerate() {
        let name = group_name(index);
        text += &format!(
            "[[group]]\nname = '{name}'\ntenant = '{NAME}'\nstrategy = '{strategy}'\n\
             [[flow]]\nname = '{name}'\ntenant = '{NAME}'\n\
             steps = [{{ queue = {{ targets = ['group:{name}'], ring = '{}s', retry = '{}s' }} }}]\n",
            RING.as_secs(),
            RETRY.as_secs()
        );
    }
    for (index, member) in script.members.iter().enumerate() {
        let groups: Vec<String> = member.groups.iter().copied().map(group_name).collect();
        text += &format!(
            "[[member]]\nname = '{}'\ntrunk = '{NAME}'\ntarget = 'sip:{};transport={transport}'\n\
             groups = {groups:?}\nweight = {}\npriority = {}\n",
            member_name(index),
            member_address(index),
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
        if let Some(limit) = member.concurrent {
            text += &format!("concurrent = {limit}\n");
        }
    }
    for (index, call) in script.calls.iter().enumerate() {
        text += &format!(
            "[[number]]\ne164 = '{}'\ntrunk = '{NAME}'\ndelivery = ['{}:{}']\n",
            number(index, Party::Staff),
            if call.queue { "flow" } else { "group" },
            group_name(call.group)
        );
    }
    text
}

/// A number of the call with this index. It has the form of a conversation's, so the checks of plain calls leave it out.
pub(super) const fn number(call: usize, party: Party) -> Number {
    Number::new(FIRST_CONVERSATION + call as u8, party, 0)
}

pub(super) fn member_name(index: usize) -> String {
    format!("{NAME}-member{index}")
}

pub(super) fn carrier_address() -> SocketAddr {
    SocketAddr::new(Network::Local.peer(CARRIER_HOST), 5060)
}

pub(super) fn member_address(index: usize) -> SocketAddr {
    SocketAddr::new(Network::Local.peer(CARRIER_HOST + 1 + index as u16), 5060)
}

/// The name of the centre's device at an address.
pub(crate) fn device_name(address: IpAddr) -> Option<String> {
    Some(match host_of(address)?.checked_sub(CARRIER_HOST)? {
        0 => "Carrier".to_owned(),
        host => format!("Member{}", host - 1),
    })
}

fn group_name(index: usize) -> String {
    format!("{NAME}-group{index}")
}

/// The pause of an agent, and of a queue, after an attempt without an answer.
pub(super) const RETRY: Duration = Duration::from_secs(1);
const NAME: &str = "tenant-centre";
const FIRST_CONVERSATION: u8 = 100;
/// Above those of conversations and neighbours.
const CARRIER_HOST: u16 = 300;
