//! An nftables rule that translates addresses or ports, read from the kernel (linux/netfilter/nf_tables.h). The rules of
//! `iptables-nft` have the same form.
//!
//! Only comparisons of the protocol, the addresses and the ports are evaluated. Any other condition counts as true, and any chain
//! as reached. So a rule may be reported for packets that it does not change, but is never missed.

use std::net::SocketAddr;
use std::ops::Range;

use syscall::netlink::{attributes, find, find_text};

use super::{IPPROTO_UDP, family, find_number, octets};

/// A rule that may translate UDP packets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct NatRule {
    /// Its chain and table, for messages.
    pub location: String,
    /// The `NFPROTO_` family of its table.
    family: u8,
    conditions: Vec<Condition>,
    action: Action,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Action {
    /// SNAT, DNAT, masquerading or redirection. Connection tracking has the result.
    Track,
    /// IPv6 prefix translation (RFC 6296).
    MapPrefix,
    /// Sets these parts of the headers.
    Write(Vec<Field>),
}

/// A part of a packet that a rule loads or sets.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Field {
    Network(Range<usize>),
    Transport(Range<usize>),
    Family,
    EtherType,
    Protocol,
}

/// A register that has a field, possibly masked.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Loaded {
    register: u32,
    field: Field,
    mask: Option<Vec<u8>>,
}

/// The comparison of a field with a range of values in network byte order.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Condition {
    loaded: Loaded,
    first: Vec<u8>,
    last: Vec<u8>,
    is_negated: bool,
}

impl NatRule {
    /// Reads the body of an NFT_MSG_NEWRULE. `None` if the rule translates no UDP packet.
    pub fn read(body: &[u8]) -> Option<NatRule> {
        let (&[family, ..], rest) = body.split_first_chunk::<4>()?;
        let mut conditions = Vec::new();
        let mut written = Vec::new();
        let mut action = None;
        let mut loaded = None;
        for (_, expression) in attributes(find(rest, NFTA_RULE_EXPRESSIONS)?) {
            let data = find(expression, NFTA_EXPR_DATA).unwrap_or_default();
            let name = find_text(expression, NFTA_EXPR_NAME).unwrap_or_default();
            let previous = loaded.take();
            match name.as_str() {
                "nat" | "masq" | "redir" => action = Some(Action::Track),
                "target" => action = read_target(data).or(action),
                "payload" if find(data, NFTA_PAYLOAD_SREG).is_some() => {
                    if let Some(field) = read_payload_field(data)
                        && field.is_address_or_port()
                    {
                        written.push(field);
                    }
                }
                "payload" => loaded = read_load(data, read_payload_field(data)),
                "meta" => loaded = read_load(data, read_meta_field(data)),
                "bitwise" => loaded = previous.and_then(|previous| previous.masked(data)),
                // A condition after a write does not prevent that write.
                "cmp" | "range" if written.is_empty() => {
                    if let Some(register) = previous.clone()
                        && let Some(condition) = Condition::read(&name, data, register)
                    {
                        conditions.push(condition);
                    }
                    loaded = previous;
                }
                _ => {}
            }
        }
        let action = if written.is_empty() {
            action?
        } else {
            Action::Write(written)
        };
        if conditions.iter().any(Condition::excludes_udp) {
            return None;
        }
        let table = find_text(rest, NFTA_RULE_TABLE)?;
        let chain = find_text(rest, NFTA_RULE_CHAIN)?;
        Some(NatRule {
            location: format!("chain {chain} of table {table}"),
            family,
            conditions,
            action,
        })
    }

    /// Whether connection tracking records its translations.
    pub fn is_tracked(&self) -> bool {
        self.action == Action::Track
    }

    /// Whether it may translate the packets between two sockets, in either direction.
    pub fn may_translate(&self, local: SocketAddr, peer: SocketAddr) -> bool {
        let is_in_table = match self.family {
            NFPROTO_INET | NFPROTO_NETDEV | NFPROTO_BRIDGE => true,
            other => other == family(local),
        };
        let changes_socket = match &self.action {
            Action::Track | Action::MapPrefix => true,
            Action::Write(fields) => fields
                .iter()
                .any(|field| field.overlaps_socket(local.is_ipv4())),
        };
        is_in_table
            && changes_socket
            && (self.may_match(local, peer) || self.may_match(peer, local))
    }

    fn may_match(&self, source: SocketAddr, destination: SocketAddr) -> bool {
        self.conditions.iter().all(|condition| {
            let value = condition.loaded.field.value(source, destination);
            value.is_none_or(|value| condition.holds_for(value))
        })
    }
}

impl Field {
    /// Its bytes in a UDP packet; `None` if the sockets do not determine them.
    fn value(&self, source: SocketAddr, destination: SocketAddr) -> Option<Vec<u8>> {
        match self {
            Field::Family => Some(vec![family(source)]),
            Field::EtherType if source.is_ipv4() => Some(vec![0x08, 0x00]),
            Field::EtherType => Some(vec![0x86, 0xDD]),
            Field::Protocol => Some(vec![IPPROTO_UDP]),
            Field::Transport(range) => {
                let ports = [
                    source.port().to_be_bytes(),
                    destination.port().to_be_bytes(),
                ];
                ports.as_flattened().get(range.clone()).map(<[u8]>::to_vec)
            }
            Field::Network(range) if *range == protocol_range(source.is_ipv4()) => {
                Some(vec![IPPROTO_UDP])
            }
            Field::Network(range) => {
                let offset = address_range(source.is_ipv4()).start;
                let addresses = [octets(source.ip()), octets(destination.ip())].concat();
                addresses
                    .get(range.start.checked_sub(offset)?..range.end.checked_sub(offset)?)
                    .map(<[u8]>::to_vec)
            }
        }
    }

    fn overlaps_socket(&self, is_ipv4: bool) -> bool {
        let overlap = |one: &Range<usize>, other: Range<usize>| {
            one.start < other.end && other.start < one.end
        };
        match self {
            Field::Network(range) => overlap(range, address_range(is_ipv4)),
            Field::Transport(range) => overlap(range, PORTS),
            Field::Family | Field::EtherType | Field::Protocol => false,
        }
    }

    fn is_address_or_port(&self) -> bool {
        self.overlaps_socket(true) || self.overlaps_socket(false)
    }
}

impl Loaded {
    /// The register after a `bitwise` expression, if that only masks it.
    fn masked(self, data: &[u8]) -> Option<Loaded> {
        let mask = find_value(data, NFTA_BITWISE_MASK)?;
        let only_masks = find_value(data, NFTA_BITWISE_XOR)?
            .iter()
            .all(|byte| *byte == 0);
        if !only_masks
            || self.mask.is_some()
            || find_number(data, NFTA_BITWISE_SREG)? != self.register
        {
            return None;
        }
        Some(Loaded {
            register: find_number(data, NFTA_BITWISE_DREG)?,
            field: self.field,
            mask: Some(mask),
        })
    }
}

impl Condition {
    /// Reads a `cmp` or `range` expression.
    fn read(name: &str, data: &[u8], loaded: Loaded) -> Option<Condition> {
        if find_number(data, NFTA_CMP_SREG)? != loaded.register {
            return None;
        }
        let operator = find_number(data, NFTA_CMP_OP)?;
        let value = find_value(data, NFTA_CMP_DATA)?;
        let (first, last) = match operator {
            _ if name == "range" => (value, find_value(data, NFTA_RANGE_TO_DATA)?),
            NFT_CMP_EQ | NFT_CMP_NEQ => (value.clone(), value),
            NFT_CMP_LTE | NFT_CMP_GT => (vec![0; value.len()], value),
            NFT_CMP_GTE | NFT_CMP_LT => (value.clone(), vec![0xFF; value.len()]),
            _ => return None,
        };
        let is_negated = matches!(operator, NFT_CMP_NEQ | NFT_CMP_GT | NFT_CMP_LT);
        Some(Condition {
            loaded,
            first,
            last,
            is_negated,
        })
    }

    fn holds_for(&self, mut value: Vec<u8>) -> bool {
        if value.len() != self.first.len() {
            return true;
        }
        for (byte, mask) in value.iter_mut().zip(self.loaded.mask.iter().flatten()) {
            *byte &= mask;
        }
        (self.first <= value && value <= self.last) != self.is_negated
    }

    fn excludes_udp(&self) -> bool {
        self.loaded.field == Field::Protocol && !self.holds_for(vec![IPPROTO_UDP])
    }
}

/// Reads a target of iptables.
fn read_target(data: &[u8]) -> Option<Action> {
    match find_text(data, NFTA_TARGET_NAME)?.as_str() {
        "SNAT" | "DNAT" | "MASQUERADE" | "REDIRECT" | "NETMAP" => Some(Action::Track),
        "SNPT" | "DNPT" => Some(Action::MapPrefix),
        _ => None,
    }
}

fn read_load(data: &[u8], field: Option<Field>) -> Option<Loaded> {
    Some(Loaded {
        register: find_number(data, NFTA_LOAD_DREG)?,
        field: field?,
        mask: None,
    })
}

fn read_payload_field(data: &[u8]) -> Option<Field> {
    let offset = usize::try_from(find_number(data, NFTA_PAYLOAD_OFFSET)?).ok()?;
    let length = usize::try_from(find_number(data, NFTA_PAYLOAD_LEN)?).ok()?;
    let range = offset..offset.checked_add(length)?;
    match find_number(data, NFTA_PAYLOAD_BASE)? {
        NFT_PAYLOAD_NETWORK_HEADER => Some(Field::Network(range)),
        NFT_PAYLOAD_TRANSPORT_HEADER => Some(Field::Transport(range)),
        _ => None,
    }
}

fn read_meta_field(data: &[u8]) -> Option<Field> {
    match find_number(data, NFTA_META_KEY)? {
        NFT_META_PROTOCOL => Some(Field::EtherType),
        NFT_META_NFPROTO => Some(Field::Family),
        NFT_META_L4PROTO => Some(Field::Protocol),
        _ => None,
    }
}

/// The constant in an attribute.
fn find_value(data: &[u8], kind: u16) -> Option<Vec<u8>> {
    find(find(data, kind)?, NFTA_DATA_VALUE).map(<[u8]>::to_vec)
}

/// The source and destination addresses in an IP header.
const fn address_range(is_ipv4: bool) -> Range<usize> {
    if is_ipv4 { 12..20 } else { 8..40 }
}

const fn protocol_range(is_ipv4: bool) -> Range<usize> {
    if is_ipv4 { 9..10 } else { 6..7 }
}

/// The source and destination ports in a UDP header.
const PORTS: Range<usize> = 0..4;

const NFPROTO_INET: u8 = 1;
const NFPROTO_NETDEV: u8 = 5;
const NFPROTO_BRIDGE: u8 = 7;
const NFTA_BITWISE_SREG: u16 = 1;
const NFTA_BITWISE_DREG: u16 = 2;
const NFTA_BITWISE_MASK: u16 = 4;
const NFTA_BITWISE_XOR: u16 = 5;
/// `range` has the same three attributes, and the same numbers for EQ and NEQ.
const NFTA_CMP_SREG: u16 = 1;
const NFTA_CMP_OP: u16 = 2;
const NFTA_CMP_DATA: u16 = 3;
const NFTA_DATA_VALUE: u16 = 1;
const NFTA_EXPR_NAME: u16 = 1;
const NFTA_EXPR_DATA: u16 = 2;
/// NFTA_META_DREG and NFTA_PAYLOAD_DREG.
const NFTA_LOAD_DREG: u16 = 1;
const NFTA_META_KEY: u16 = 2;
const NFTA_PAYLOAD_BASE: u16 = 2;
const NFTA_PAYLOAD_OFFSET: u16 = 3;
const NFTA_PAYLOAD_LEN: u16 = 4;
const NFTA_PAYLOAD_SREG: u16 = 5;
const NFTA_RANGE_TO_DATA: u16 = 4;
const NFTA_RULE_TABLE: u16 = 1;
const NFTA_RULE_CHAIN: u16 = 2;
const NFTA_RULE_EXPRESSIONS: u16 = 4;
const NFTA_TARGET_NAME: u16 = 1;
const NFT_CMP_EQ: u32 = 0;
const NFT_CMP_NEQ: u32 = 1;
const NFT_CMP_LT: u32 = 2;
const NFT_CMP_LTE: u32 = 3;
const NFT_CMP_GT: u32 = 4;
const NFT_CMP_GTE: u32 = 5;
const NFT_META_PROTOCOL: u32 = 1;
const NFT_META_NFPROTO: u32 = 15;
const NFT_META_L4PROTO: u32 = 16;
const NFT_PAYLOAD_NETWORK_HEADER: u32 = 1;
const NFT_PAYLOAD_TRANSPORT_HEADER: u32 = 2;

#[cfg(test)]
mod tests {
    use syscall::netlink::attribute;

    use super::*;

    fn encode(members: &[(u16, &[u8])]) -> Vec<u8> {
        let mut body = Vec::new();
        for (kind, value) in members {
            attribute(&mut body, *kind, value);
        }
        body
    }

    /// A rule of `ip6tables-nft` that has only a target. The numbers are those of linux/netfilter/nf_tables.h and
    /// nf_tables_compat.h.
    fn ipv6_rule(target: &str) -> Vec<u8> {
        let data = encode(&[(1, format!("{target}\0").as_bytes())]);
        let expression = encode(&[(1, b"target\0"), (2, &data)]);
        let expressions = encode(&[(1, &expression)]);
        let rule = encode(&[(1, b"mangle\0"), (2, b"POSTROUTING\0"), (4, &expressions)]);
        [&[10, 0, 0, 0][..], &rule].concat()
    }

    #[test]
    fn a_prefix_translation_is_stateless_and_affects_only_ipv6() {
        let socket = |text: &str| text.parse().unwrap();
        for target in ["SNPT", "DNPT"] {
            let rule = NatRule::read(&ipv6_rule(target)).unwrap();
            assert!(!rule.is_tracked());
            assert!(rule.may_translate(socket("[fd01::1]:20002"), socket("[fd02::2]:6000")));
            assert!(!rule.may_translate(socket("10.2.0.1:20002"), socket("10.3.0.2:6000")));
        }
        assert_eq!(NatRule::read(&ipv6_rule("DSCP")), None);
    }
}
