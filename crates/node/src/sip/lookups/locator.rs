//! Resolves names to hosts (RFC 3263).

use std::collections::BTreeMap;
use std::sync::Arc;

use call::{Context, Flow};
use futures::future::join_all;
use trunk::{Hop, SipTarget, Transport, Wanted, locate};

use crate::site::Site;
use crate::site::home::Home;
use crate::world::Resolver;

/// The maximum number of dependent queries: NAPTR, SRV, addresses, and again after a NAPTR order without results.
const ROUNDS_MAX: usize = 6;

/// Finds the hosts of SIP targets.
pub(crate) struct Locator {
    site: Arc<Site>,
    resolver: Resolver,
}

impl Locator {
    /// Creates it on a resolver.
    pub(crate) fn new(site: Arc<Site>, resolver: Resolver) -> Locator {
        Locator { site, resolver }
    }

    /// The hosts of a name in the order in which calls from a home try them; empty if it does not resolve. The host at
    /// which we are registered comes first, even if DNS has changed, because the others may not know us.
    pub(crate) async fn locate(
        self: Arc<Locator>,
        context: Arc<Context>,
        wanted: Wanted,
        draw: u64,
    ) -> Vec<Hop> {
        let home = context.home;
        let registrar = self.site.cluster.read(|state| {
            let (_, registrar_route) = state.registration_route_to(home, |target| {
                context
                    .resources
                    .proxy_to(target)
                    .unwrap_or(target)
                    .wanted()
                    .as_ref()
                    == Some(&wanted)
            })?;
            Some(Hop {
                transport: registrar_route.transport,
                address: registrar_route.address,
            })
        });
        let mut hops = self.hosts(&context, wanted, draw).await;
        if let Some(registrar) = registrar {
            hops.retain(|hop| *hop != registrar);
            hops.insert(0, registrar);
        }
        hops
    }

    /// The hosts of a name in DNS order.
    pub(crate) async fn hosts(&self, context: &Context, wanted: Wanted, draw: u64) -> Vec<Hop> {
        let mut transports: Vec<Transport> =
            context.addresses.iter().map(|(over, _)| *over).collect();
        transports.dedup();
        self.servers(&wanted, &transports, draw).await
    }

    /// The hosts of a name over these transports. A later name server counts only if the first one leaves no host, so it
    /// adds no SRV record to a name that has an address.
    pub(crate) async fn servers(
        &self,
        wanted: &Wanted,
        transports: &[Transport],
        draw: u64,
    ) -> Vec<Hop> {
        let hops = servers_by(&self.resolver, wanted, transports, draw).await;
        if hops.is_empty()
            && let Some(resolver) = self.resolver.past_denials()
        {
            return servers_by(&resolver, wanted, transports, draw).await;
        }
        hops
    }

    /// The flows from a home to the hosts of a target.
    pub(crate) async fn flows_to(&self, home: &Home, target: &SipTarget) -> Vec<Flow> {
        self.flows_from(&home.context(), target).await
    }

    /// The same for a call, which may send from its entry.
    pub(crate) async fn flows_from(&self, context: &Context, target: &SipTarget) -> Vec<Flow> {
        let found = match (target.address(), target.wanted()) {
            (Some(address), _) => vec![Hop {
                transport: target.transport(),
                address,
            }],
            // A fixed order for each target, so that an index selects the same host again.
            (None, Some(wanted)) => self.hosts(context, wanted, 0).await,
            (None, None) => Vec::new(),
        };
        found
            .into_iter()
            .filter_map(|hop| flow_to_hop(context, hop))
            .collect()
    }
}

/// The hosts of a name over these transports, by the answers of one resolver.
pub(crate) async fn servers_by(
    resolver: &Resolver,
    wanted: &Wanted,
    transports: &[Transport],
    draw: u64,
) -> Vec<Hop> {
    let mut known = BTreeMap::new();
    let deadline = resolver.deadline();
    for _ in 0..ROUNDS_MAX {
        match locate::locate(wanted, transports, draw, &known) {
            Ok(hops) => return hops,
            Err(missing) => {
                let asked = missing.into_iter().map(|question| async move {
                    (question.clone(), resolver.look_up(question, deadline).await)
                });
                known.extend(join_all(asked).await);
            }
        }
    }
    Vec::new()
}

/// The flow from a home to a host, if the home has a suitable socket.
pub(crate) fn flow_to_hop(
    context: &Context,
    Hop {
        transport,
        address: remote,
    }: Hop,
) -> Option<Flow> {
    let local = context.address(transport, remote)?;
    Some(Flow::new(transport, local, remote))
}
