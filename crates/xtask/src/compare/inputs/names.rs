//! Two name servers that disagree: which host gets the call.

use std::net::Ipv4Addr;
use std::time::Duration;

use serde_json::json;

use super::calls;
use crate::compare::journal::Journal;
use crate::compare::node::Node;
use crate::compare::party::Party;
use crate::compare::side::Side;
use crate::compare::udp_server;
use crate::shell::Failure;

/// Calls a name for each pair of what the servers know, once with each server as the slower one.
pub fn observe(side: &Side, journal: &mut Journal) -> Result<(), Failure> {
    let hosts = [
        Party::answering(&HOSTS[0].to_string())?,
        Party::answering(&HOSTS[1].to_string())?,
    ];
    for (slower, port) in [(0, 5353), (1, 5354)] {
        let addresses = [53, 54].map(|host| format!("127.0.0.{host}:{port}"));
        for (server, address) in addresses.iter().enumerate() {
            let delay = DELAY * u32::from(server == slower);
            udp_server::start_slow(address, delay, move |query, _| respond(server, query))?;
        }
        let node = Node::start_with_name_servers(side, &addresses)?;
        let mut resources = OFFICE.to_owned();
        for (index, (first, second)) in pairs().enumerate() {
            resources += &format!(
                "[[gateway]]\nname = '{first}-{second}'\ntargets = ['sip:{first}.{second}.test']\n\
                 prefixes = ['+49{index:02}']\nprobe.interval = '0s'\n"
            );
        }
        node.apply(&resources)?.require("applying gateways")?;
        for (index, (first, second)) in pairs().enumerate() {
            let outcome = calls::dial(side, &node, "127.0.0.1", &format!("+49{index:02}123456"))?;
            let called: Vec<_> = ORDINALS
                .iter()
                .zip(&hosts)
                .filter(|(_, host)| !host.take_attempts().is_empty())
                .map(|(ordinal, _)| format!("the host of the {ordinal}"))
                .collect();
            journal.record(
                format!(
                    "two name servers: the first has {first}, the second {second}, the {} is slower",
                    ORDINALS[slower]
                ),
                json!({"call": outcome, "called": called.join(" and ")}),
            );
        }
    }
    Ok(())
}

fn pairs() -> impl Iterator<Item = (&'static str, &'static str)> {
    KNOWN
        .into_iter()
        .flat_map(|first| KNOWN.map(|second| (first, second)))
}

/// The response of the first or second server (RFC 1035 §4.1). The last labels of a name say what each of them has for it.
fn respond(server: usize, query: &[u8]) -> Option<Vec<u8>> {
    let mut labels = Vec::new();
    let mut rest = query.get(HEADER_BYTES..)?;
    while let [length @ 1..=63, after @ ..] = rest {
        let (label, after) = after.split_at_checked((*length).into())?;
        labels.push(str::from_utf8(label).ok()?.to_ascii_lowercase());
        rest = after;
    }
    let kind = *rest.get(2)?;
    let question = query.get(HEADER_BYTES..query.len() - rest.len() + 5)?;

    let labels: Vec<&str> = labels.iter().map(String::as_str).collect();
    let host = ORDINALS[server];
    let data = match (labels.as_slice(), kind) {
        (&[name, "test"], A) if name == host => Some(HOSTS[server].octets().to_vec()),
        (&[first, second, "test"], A) if [first, second][server] == "address" => {
            Some(HOSTS[server].octets().to_vec())
        }
        (&["_sip", "_udp", first, second, "test"], SRV) if [first, second][server] == "srv" => {
            let length = u8::try_from(host.len()).ok()?;
            let [high, low] = 5060_u16.to_be_bytes();
            let fields = [0, 1, 0, 1, high, low, length];
            Some([&fields, host.as_bytes(), b"\x04test\0"].concat())
        }
        _ => None,
    };
    let is_known = match *labels.as_slice() {
        [name, "test"] => name == host,
        [first, second, "test"] => [first, second][server] != "nothing",
        _ => data.is_some(),
    };
    let code = if is_known { 0 } else { NAME_ERROR };
    let answers = u8::from(data.is_some());
    let header = [0x85, 0x80 | code, 0, 1, 0, answers, 0, 0, 0, 0];
    let mut response = [query.get(..2)?, &header, question].concat();
    if let Some(data) = data {
        // A pointer to the question's name, the type, class IN, a TTL of 60 s, and the length.
        let length = u8::try_from(data.len()).ok()?;
        response.extend([0xc0, 12, 0, kind, 0, 1, 0, 0, 0, 60, 0, length]);
        response.extend(data);
    }
    Some(response)
}

/// What a server may have for a name.
const KNOWN: [&str; 3] = ["nothing", "address", "srv"];
const ORDINALS: [&str; 2] = ["first", "second"];
/// The host to which each server's records lead.
const HOSTS: [Ipv4Addr; 2] = [Ipv4Addr::new(127, 0, 0, 21), Ipv4Addr::new(127, 0, 0, 22)];
/// Long enough to decide a race on a busy machine, and far below the time after which a server counts as slow.
const DELAY: Duration = Duration::from_millis(200);

const OFFICE: &str = "[[trunk]]\nname = 'office'\ndefault_caller_id = '+31205550100'\n\
                      access.networks = ['127.0.0.2/32']\n";

const HEADER_BYTES: usize = 12;
const A: u8 = 1;
const SRV: u8 = 33;
const NAME_ERROR: u8 = 3;
