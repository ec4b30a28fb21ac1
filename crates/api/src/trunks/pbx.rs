//! The settings that a customer enters in the PBX of a trunk.

use std::collections::BTreeMap;

use axum::Extension;
use axum::extract::{Path, State};
use axum::response::Json;
use node::{NodeHandle, Published};
use serde::Serialize;
use trunk::{Resources, Trunk, Word};
use utoipa::ToSchema;

use crate::access::Client;
use crate::problem::Problem;

/// What a PBX needs to use a trunk.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct PbxSettings {
    /// The SIP domain, which is also the digest realm
    domain: String,
    /// Where to send SIP: those of `signalling` that move to another node, if there are any
    servers: Vec<String>,
    #[serde(flatten)]
    addresses: Addresses,
    /// The usernames of its accounts
    usernames: Vec<String>,
    /// Whether its accounts may register
    registers: bool,
    /// The addresses from which it may call; none: any that authenticates
    networks: Vec<String>,
    codecs: Vec<String>,
    dtmf: &'static str,
    srtp: &'static str,
    number_format: &'static str,
    default_caller_id: String,
}

/// The cluster's addresses for a trunk.
#[derive(Debug, Default, Serialize, ToSchema)]
pub(crate) struct Addresses {
    /// For SIP, such as `udp 192.0.2.1:5060`; a firewall must allow all
    pub(crate) signalling: Vec<String>,
    /// For RTP, such as `192.0.2.1, UDP ports 20000-29999`
    pub(crate) media: Vec<String>,
}

impl Addresses {
    /// The addresses that the trunk's region publishes, else all of the cluster's: any of them may serve a call after a takeover.
    pub(crate) fn of(node: &NodeHandle, resources: &Resources, trunk: &Trunk) -> Addresses {
        let mut signalling = Vec::new();
        let mut media = BTreeMap::<String, Vec<String>>::new();
        let region = trunk
            .region
            .as_ref()
            .and_then(|name| resources.regions.get(name));
        let ports = |first: u16, last: u16| {
            trunk
                .media
                .ports
                .map_or_else(|| format!("{first}-{last}"), |ports| ports.to_string())
        };
        if let Some(region) = region {
            let own = &node.config().media_ports;
            signalling.extend(region.signalling.iter().map(ToString::to_string));
            media.insert(
                ports(*own.start(), *own.end()),
                region.media.iter().map(ToString::to_string).collect(),
            );
        } else {
            for published in node.published() {
                match published {
                    Published::Sip(over, host, port) if trunk.access.transports.contains(&over) => {
                        signalling.push(format!("{over} {host}:{port}"))
                    }
                    Published::Sip(..) => {}
                    Published::Media(address, first, last) => media
                        .entry(ports(first, last))
                        .or_default()
                        .push(address.to_string()),
                }
            }
        }
        let media: Vec<_> = media
            .iter()
            .map(|(ports, addresses)| format!("{}, UDP ports {ports}", addresses.join(", ")))
            .collect();
        Addresses { signalling, media }
    }
}

/// GET /v1/trunks/{name}/pbx.
pub(crate) async fn get(
    State(node): State<NodeHandle>,
    Extension(client): Extension<Client>,
    Path(name): Path<String>,
) -> Result<Json<PbxSettings>, Problem> {
    let resources = node.cluster().read(|state| state.resources().clone());
    let trunk = resources
        .trunks
        .get(name.as_str())
        .filter(|trunk| client.can_see(trunk.tenant.as_ref()));
    let trunk = trunk.ok_or_else(|| {
        Problem::not_found(format!("no trunk is called {}", trunk::clipped(&name)))
    })?;
    let addresses = Addresses::of(&node, &resources, trunk);
    let floating = node
        .published_floating()
        .into_iter()
        .filter_map(|published| match published {
            Published::Sip(over, host, port) => Some(format!("{over} {host}:{port}")),
            Published::Media(..) => None,
        });
    let floating: Vec<String> = floating
        .filter(|address| addresses.signalling.contains(address))
        .collect();
    Ok(Json(PbxSettings {
        servers: if floating.is_empty() {
            addresses.signalling.clone()
        } else {
            floating
        },
        domain: node.domain().to_owned(),
        addresses,
        usernames: trunk
            .accounts
            .iter()
            .map(|account| account.username.clone())
            .collect(),
        registers: trunk.access.register && !trunk.accounts.is_empty(),
        networks: trunk
            .access
            .networks
            .iter()
            .map(ToString::to_string)
            .collect(),
        codecs: trunk.media.codecs.iter().map(ToString::to_string).collect(),
        dtmf: trunk.media.dtmf.word(),
        srtp: trunk.media.srtp.word(),
        number_format: trunk.identity.number_format.word(),
        default_caller_id: resources.default_caller_id(trunk).into_owned(),
    }))
}
