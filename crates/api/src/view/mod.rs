//! What a tenant is shown of calls, their records and their traces: its own legs. Every route reads them through this module.

mod calls;
mod legs;
mod records;

use std::borrow::Cow;
use std::net::IpAddr;

use cluster::Owners;
use node::NodeHandle;
use trunk::{Host, Resources, SipTarget, TenantId};

use crate::access::Client;
use crate::problem::Problem;

pub(crate) use calls::{Part, VisibleCalls, tenants_in};
pub(crate) use legs::OwnLegs;
pub(crate) use records::{MISSED_REASON, RecordView, Termination, latest_records, live_steps};

/// The view of one tenant at one moment.
#[derive(Clone)]
pub(crate) struct TenantView {
    id: TenantId,
    owners: Owners,
}

impl TenantView {
    /// The view for the client's tenant; `None` for the provider.
    pub(crate) fn of(node: &NodeHandle, client: &Client) -> Option<TenantView> {
        TenantView::at(&node.cluster().read(cluster::State::owners), client)
    }

    fn at(owners: &Owners, client: &Client) -> Option<TenantView> {
        Some(TenantView::new(client.tenant_id()?, owners.clone()))
    }

    pub(crate) const fn new(id: TenantId, owners: Owners) -> TenantView {
        TenantView { id, owners }
    }

    pub(crate) const fn id(&self) -> &TenantId {
        &self.id
    }

    fn resources(&self) -> &Resources {
        self.owners.resources()
    }

    /// Whether this gateway is the tenant's own.
    pub(crate) fn has_gateway(&self, name: &str) -> bool {
        let gateway = self.resources().gateways.get(name);
        gateway.is_some_and(|gateway| gateway.tenant.as_ref() == Some(self.id.name()))
    }

    /// Whether a trunk of this name exists, and is not the tenant's.
    pub(crate) fn is_foreign_trunk(&self, name: &str) -> bool {
        self.resources()
            .trunks
            .get(name)
            .is_some_and(|trunk| trunk.tenant.as_ref() != Some(self.id.name()))
    }

    /// Whether there are gateways at an address: `Some(true)` if all of them are the tenant's own.
    pub(crate) fn gateway_at(&self, ip: IpAddr, port: u16) -> Option<bool> {
        let tenants = self
            .resources()
            .gate()
            .carriers_at(ip, port, self.id.name());
        (!tenants.is_empty()).then(|| tenants.iter().all(|tenant| *tenant == Some(self.id.name())))
    }

    /// Whether another owner's trunk or gateway admits this address.
    pub(crate) fn is_foreign_source(&self, ip: IpAddr) -> bool {
        let resources = self.resources();
        let trunks = resources
            .trunks
            .values()
            .map(|trunk| (&trunk.tenant, &trunk.access));
        let gateways = resources
            .gateways
            .values()
            .map(|gateway| (&gateway.tenant, &gateway.access));
        trunks.chain(gateways).any(|(tenant, access)| {
            tenant.as_ref() != Some(self.id.name())
                && access.networks.iter().any(|network| network.contains(&ip))
        })
    }

    /// A reason without the names of others. `trunk` is the tenant's in that call, and may have been deleted since.
    pub(crate) fn reason<'a>(
        &self,
        reason: &'a str,
        is_shared: bool,
        trunk: Option<&str>,
    ) -> Cow<'a, str> {
        call::reason::for_tenant(reason, is_shared, |name| {
            name == self.id.name().as_str()
                || Some(name) == trunk
                || self.has_gateway(name)
                || self.resources().tenant_id_of_trunk(name).as_ref() == Some(&self.id)
        })
    }

    /// Whether a Request-URI leads to a gateway that is not the tenant's.
    pub(crate) fn is_foreign_gateway_uri(&self, uri: &str) -> bool {
        let Ok(target) = SipTarget::parse(uri) else {
            return false;
        };
        let port = target.port.unwrap_or(target.transport().default_port());
        match &target.host {
            Host::Ip(ip) => self.gateway_at(*ip, port) == Some(false),
            host => {
                let mut others = self
                    .resources()
                    .gateways
                    .values()
                    .filter(|gateway| !self.has_gateway(&gateway.name));
                others.any(|gateway| gateway.targets.iter().any(|target| target.host == *host))
            }
        }
    }
}

/// The tenant that a request is limited to: that of its client, or else the one that it names by a name or an id.
pub(crate) fn requested_tenant(
    node: &NodeHandle,
    client: &Client,
    asked: Option<&str>,
) -> Result<Option<TenantId>, Problem> {
    let resources = node.cluster().read(|state| state.resources().clone());
    let own = client.tenant_id();
    let Some(asked) = asked else { return Ok(own) };
    match (own, resources.find_tenant(asked)) {
        (Some(own), asked) if asked.as_ref() != Some(&own) => Err(Problem::forbidden(format!(
            "{} is limited to the tenant {}: leave `tenant` out",
            client.who,
            own.name()
        ))),
        (_, Some(asked)) => Ok(Some(asked)),
        // No tenant has such a name, so nothing is found.
        (_, None) => Ok(Some(TenantId::first(&trunk::Name::least()))),
    }
}
