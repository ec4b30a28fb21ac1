//! Identifies the trunk or gateway of a request from its source address, Request-URI and a few header fields.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use crate::model::index::{Admitted, Candidate, Found, TlsIdentities};
use crate::model::reject::Reject;
use crate::model::resource::{Gateway, Trunk};
use crate::model::resources::Resources;
use crate::numbering::number;
use crate::settings::{Access, AuthMethod, OnBadPrefix, Tls};
use crate::value::party::{Party, Transport};

/// The parts of a request that identify its sender.
pub struct RequestOrigin<'a> {
    /// The source address.
    pub source: SocketAddr,
    /// The transport on which it was received.
    pub transport: Transport,
    /// The local port on which it was received.
    pub local_port: u16,
    /// The Request-URI's user, as it was written, escapes included.
    pub request_user: &'a str,
    /// The Request-URI's host.
    pub request_host: &'a str,
    /// The From URI's host.
    pub from_host: &'a str,
    /// The user name of an Authorization or Proxy-Authorization with our realm.
    pub username: Option<&'a str>,
    /// Reads a header field by its name.
    pub header: &'a dyn Fn(&str) -> Option<&'a str>,
    /// Whether the peer has presented a valid certificate for a name.
    pub is_certified_as: &'a dyn Fn(&str) -> bool,
}

impl<'a> RequestOrigin<'a> {
    /// A copy without the claimed user name.
    pub fn unnamed(&self) -> RequestOrigin<'a> {
        RequestOrigin {
            username: None,
            ..*self
        }
    }
}

/// The result of identifying a request's sender.
#[derive(Debug, Clone, PartialEq)]
pub enum Identified {
    /// An authenticated trunk.
    Trunk {
        /// The trunk.
        trunk: Arc<Trunk>,
        /// The length in bytes of the tech prefix in the Request-URI's user, as written.
        strip: usize,
    },
    /// A gateway.
    Gateway {
        /// The gateway.
        gateway: Arc<Gateway>,
    },
    /// A trunk's account whose digest response is not verified yet.
    Claimed {
        /// The trunk.
        trunk: Arc<Trunk>,
        /// Which account, counted from one.
        account: u16,
        /// Bytes of tech prefix.
        strip: usize,
    },
    /// Challenge with 407, or with 401 for a REGISTER.
    Challenge {
        /// Trunks that accept digest from this source; only the first of those with identical challenges.
        candidates: Vec<Arc<Trunk>>,
    },
    /// Reject the request.
    Refuse(Reject),
    /// No trunk or gateway admits this source.
    Unknown,
}

impl Resources {
    /// Identifies the sender of a request by eight rules. The first rule that matches decides.
    pub fn identify(&self, origin: &RequestOrigin<'_>) -> Identified {
        let found = self.candidates(origin.source, origin.transport, origin.local_port);
        if found.is_empty() {
            return Identified::Unknown;
        }
        let prefix = number::tech_prefix(origin.request_user);
        if let Some((trunk, account)) = self.claimed(origin, &found) {
            let own_prefix =
                prefix.filter(|(digits, _)| trunk.access.tech_prefix.as_deref() == Some(digits));
            return match self.check_request(trunk, origin) {
                Ok(()) => Identified::Claimed {
                    trunk: Arc::clone(trunk),
                    account,
                    strip: own_prefix.map_or(0, |(_, bytes)| bytes),
                },
                Err(reject) => Identified::Refuse(reject),
            };
        }
        if let Some((digits, bytes)) = prefix
            && let Some(trunk) = by_prefix(&found, digits)
        {
            return self.accept_trunk(trunk, bytes, origin);
        }
        if let Some(trunk) = self.by_account_header(&found, origin) {
            return self.accept_trunk(trunk, 0, origin);
        }
        if let Some(gateway) = self.by_target(&found, origin.source) {
            return self.accept_gateway(&found, origin, gateway);
        }
        match self.by_longest_network(&found, origin) {
            Some(Identified::Gateway { gateway }) => {
                return self.accept_gateway(&found, origin, gateway);
            }
            Some(identified) => return identified,
            None => {}
        }
        let challenged = challenge(&found);
        match self.by_connection(&found, origin, &challenged) {
            Some(gateway) => self.accept_gateway(&found, origin, gateway),
            None => challenged,
        }
    }

    /// Identifies the sender of a REGISTER by its credentials alone, because a binding diverts calls (KW22). A source
    /// address or tech prefix is not sufficient.
    pub fn identify_registrant(&self, origin: &RequestOrigin<'_>) -> Identified {
        let found = self.candidates(origin.source, origin.transport, origin.local_port);
        if found.is_empty() {
            return Identified::Unknown;
        }
        if let Some((trunk, account)) = self.claimed(origin, &found) {
            return match self.check_request(trunk, origin) {
                Ok(()) => Identified::Claimed {
                    trunk: Arc::clone(trunk),
                    account,
                    strip: 0,
                },
                Err(reject) => Identified::Refuse(reject),
            };
        }
        let takes_digest = |trunk: &Trunk| {
            trunk.access.takes(AuthMethod::Digest) && self.index.sources.has_accounts(trunk)
        };
        let candidates: Vec<_> = trunks(&found)
            .filter(|(trunk, _)| takes_digest(trunk))
            .map(|(trunk, _)| Arc::clone(trunk))
            .collect();
        if candidates.is_empty() {
            Identified::Refuse(Reject::NotIdentified)
        } else {
            Identified::Challenge { candidates }
        }
    }

    /// The trunk and account number of a user name, regardless of the source address.
    pub fn owner_of(&self, username: &str) -> Option<(&Arc<Trunk>, u16)> {
        let (name, account) = self.index.account(username)?;
        Some((self.trunks.get(name)?, account))
    }

    /// Whether any trunk or gateway admits this source. Checked for OPTIONS, and before keeping state for a source.
    pub fn is_known(&self, source: SocketAddr, transport: Transport, local_port: u16) -> bool {
        !self.candidates(source, transport, local_port).is_empty()
    }

    /// Whether any trunk or gateway lists the source by address, as opposed to admitting any source that authenticates.
    pub fn is_named(&self, source: SocketAddr, transport: Transport, local_port: u16) -> bool {
        let found = self.candidates(source, transport, local_port);
        found
            .iter()
            .any(|(_, admitted)| *admitted != Admitted::Open)
    }

    /// Whether OPTIONS from this source gets 200 without credentials.
    pub fn answers_options(
        &self,
        source: SocketAddr,
        transport: Transport,
        local_port: u16,
    ) -> bool {
        let found = self.candidates(source, transport, local_port);
        trunks(&found).any(|(trunk, _)| !trunk.access.challenge_options)
    }

    /// Whether a trunk or gateway that admits this source demands a certificate.
    pub fn demands_certificate(&self, source: SocketAddr, local_port: u16) -> bool {
        let found = self.candidates(source, Transport::Tls, local_port);
        found
            .iter()
            .any(|(candidate, _)| !candidate.settings().tls.peer_names.is_empty())
    }

    /// Whether this source is admitted over TLS, and only by parties with `tls.reuse_inbound`.
    pub fn reuses_inbound(&self, source: SocketAddr, local_port: u16) -> bool {
        let found = self.candidates(source, Transport::Tls, local_port);
        !found.is_empty()
            && found
                .iter()
                .all(|(candidate, _)| candidate.settings().tls.reuse_inbound)
    }

    /// The host names of the trunks or gateways at an address, one of which their certificate may have.
    pub fn names_at(&self, address: IpAddr) -> Vec<String> {
        self.index.sources.names_at(address)
    }

    /// Where a trunk or gateway at an address takes calls over a transport, if one of its targets has that address.
    pub fn target_at(&self, address: IpAddr, transport: Transport) -> Option<SocketAddr> {
        self.index.sources.target_at(address, transport)
    }

    /// The parties that have a client certificate or a Contact name of their own.
    pub fn tls_identities(&self) -> &TlsIdentities {
        &self.index.tls_identities
    }

    /// The access settings for a source that is not identified yet. If several parties admit it, the one with the
    /// longest network prefix applies.
    pub fn access_at(
        &self,
        source: SocketAddr,
        transport: Transport,
        local_port: u16,
    ) -> Option<&Access> {
        let found = self.candidates(source, transport, local_port);
        found
            .first()
            .map(|(candidate, _)| &candidate.settings().access)
    }

    /// Whether this party admits the source, for in-dialog requests. The source port is ignored, and a gateway may also
    /// send from the address of a target that its calls were sent to.
    pub fn admits(
        &self,
        party: &Party,
        source: SocketAddr,
        transport: Transport,
        local_port: u16,
    ) -> bool {
        let found = self.candidates(source, transport, local_port);
        let is_candidate = found.iter().any(|(candidate, _)| match (candidate, party) {
            (Candidate::Trunk(trunk), Party::Trunk { name, .. }) => trunk.name == *name,
            (Candidate::Gateway(gateway), Party::Gateway { name }) => gateway.name == *name,
            _ => false,
        });
        let by_username = |name| {
            self.index
                .sources
                .admits_by_username(name, source.ip(), transport, local_port)
        };
        is_candidate || party.trunk().is_some_and(by_username) || self.is_target_of(party, source)
    }

    /// The trunks and gateways that admit a source.
    fn candidates(&self, source: SocketAddr, transport: Transport, local_port: u16) -> Found<'_> {
        self.index
            .sources
            .candidates(source.ip(), transport, local_port)
    }

    fn is_target_of(&self, party: &Party, source: SocketAddr) -> bool {
        match party {
            Party::Gateway { name } => self
                .gateways
                .get(name)
                .is_some_and(|gateway| self.index.sources.is_target(gateway, source.ip(), None)),
            Party::Trunk { .. } => false,
        }
    }

    /// Rule 1: the owner of the user name that the request claims.
    fn claimed(&self, origin: &RequestOrigin<'_>, found: &Found<'_>) -> Option<(&Arc<Trunk>, u16)> {
        let (trunk, account) = self.owner_of(origin.username?)?;
        let admits = self.index.sources.admits_by_username(
            &trunk.name,
            origin.source.ip(),
            origin.transport,
            origin.local_port,
        ) || trunks(found).any(|(listed, _)| listed.name == trunk.name);
        (admits && trunk.access.takes(AuthMethod::Digest)).then_some((trunk, account))
    }

    /// Rule 3: the trunk whose tenant the account header names.
    fn by_account_header<'a>(
        &self,
        found: &Found<'a>,
        origin: &RequestOrigin<'_>,
    ) -> Option<&'a Arc<Trunk>> {
        trunks(found)
            .filter(|(trunk, admitted)| authenticates_by_address(trunk, *admitted))
            .map(|(trunk, _)| trunk)
            .find(|trunk| {
                trunk.access.account_header.is_some()
                    && self.check_account_header(trunk, origin).is_ok()
            })
    }

    /// Rule 4: the gateway with a target at exactly this address and port.
    fn by_target(&self, found: &Found<'_>, source: SocketAddr) -> Option<Arc<Gateway>> {
        found.iter().find_map(|(candidate, _)| match candidate {
            Candidate::Gateway(gateway)
                if self
                    .index
                    .sources
                    .is_target(gateway, source.ip(), Some(source.port())) =>
            {
                Some(Arc::clone(gateway))
            }
            _ => None,
        })
    }

    /// Rule 6: the gateway with a target at the address of a connection, whose source port is arbitrary. A PBX at that
    /// address could be `challenged` instead; then the call must be for a number or an account of ours.
    fn by_connection(
        &self,
        found: &Found<'_>,
        origin: &RequestOrigin<'_>,
        challenged: &Identified,
    ) -> Option<Arc<Gateway>> {
        if origin.transport == Transport::Udp
            || trunks(found).any(|(_, admitted)| admitted != Admitted::Open)
        {
            return None;
        }
        let may_be_pbx = matches!(challenged, Identified::Challenge { .. });
        let is_called = |gateway: &Gateway| {
            gateway.registers(origin.request_user)
                || self
                    .number(&gateway.identity.number(origin.request_user))
                    .is_some()
        };
        found
            .iter()
            .find_map(|(candidate, admitted)| match candidate {
                Candidate::Gateway(gateway)
                    if *admitted == Admitted::Target && (!may_be_pbx || is_called(gateway)) =>
                {
                    Some(Arc::clone(gateway))
                }
                Candidate::Gateway(_) | Candidate::Trunk(_) => None,
            })
    }

    /// Accepts a gateway at this address whose TLS settings the request satisfies.
    fn accept_gateway(
        &self,
        found: &Found<'_>,
        origin: &RequestOrigin<'_>,
        known: Arc<Gateway>,
    ) -> Identified {
        let gateway = self.by_account(found, origin, known);
        let Err(reject) = gateway.tls.check(origin) else {
            return Identified::Gateway { gateway };
        };
        // Only a gateway with TLS requirements of its own may replace it.
        let has_tls_requirements = |gateway: &Gateway| {
            !gateway.tls.peer_names.is_empty() || gateway.tls.requires_contact_name
        };
        let other = found.iter().find_map(|(candidate, _)| match candidate {
            Candidate::Gateway(other)
                if has_tls_requirements(other) && other.tls.check(origin).is_ok() =>
            {
                Some(Arc::clone(other))
            }
            Candidate::Gateway(_) | Candidate::Trunk(_) => None,
        });
        match other {
            Some(gateway) => Identified::Gateway { gateway },
            None => Identified::Refuse(reject),
        }
    }

    /// Among several gateways at this address, selects the one whose account is called: its carrier sends the request
    /// to the Contact that we registered for it.
    fn by_account(
        &self,
        found: &Found<'_>,
        origin: &RequestOrigin<'_>,
        known: Arc<Gateway>,
    ) -> Arc<Gateway> {
        let sends_from = |gateway: &Gateway, admitted: Admitted| {
            let port = (origin.transport == Transport::Udp).then(|| origin.source.port());
            matches!(admitted, Admitted::Network(_))
                || self
                    .index
                    .sources
                    .is_target(gateway, origin.source.ip(), port)
        };
        let called = found
            .iter()
            .find_map(|(candidate, admitted)| match candidate {
                Candidate::Gateway(gateway)
                    if gateway.registers(origin.request_user) && sends_from(gateway, *admitted) =>
                {
                    Some(gateway)
                }
                Candidate::Gateway(_) | Candidate::Trunk(_) => None,
            });
        called
            .or_else(|| self.by_number(found, origin, &known, sends_from))
            .map_or(known, Arc::clone)
    }

    /// Several tenants have a gateway at one carrier: the one whose number is called, else the provider's.
    fn by_number<'a>(
        &self,
        found: &Found<'a>,
        origin: &RequestOrigin<'_>,
        known: &Gateway,
        sends_from: impl Fn(&Gateway, Admitted) -> bool,
    ) -> Option<&'a Arc<Gateway>> {
        let tenant = known.tenant.as_ref()?;
        let owner = |gateway: &Gateway| {
            let number = self.number(&gateway.identity.number(origin.request_user))?;
            Some(self.trunk_of(number)?.tenant.as_ref())
        };
        if owner(known) == Some(Some(tenant)) {
            return None;
        }
        let gateways = found
            .iter()
            .filter_map(|(candidate, admitted)| match candidate {
                Candidate::Gateway(gateway)
                    if sends_from(gateway, *admitted) || *admitted == Admitted::Target =>
                {
                    Some(gateway)
                }
                Candidate::Gateway(_) | Candidate::Trunk(_) => None,
            });
        let serves = |gateway: &&Arc<Gateway>| {
            owner(gateway)
                .is_some_and(|owner| gateway.tenant.is_none() || gateway.tenant.as_ref() == owner)
        };
        gateways
            .filter(serves)
            .min_by_key(|gateway| gateway.tenant.is_none())
    }

    /// Rule 5: the candidate with the longest network prefix, if its address authenticates it. A shorter prefix never
    /// wins over a longer one that requires credentials.
    fn by_longest_network(
        &self,
        found: &Found<'_>,
        origin: &RequestOrigin<'_>,
    ) -> Option<Identified> {
        let longest = found
            .iter()
            .map(|(_, admitted)| *admitted)
            .max()
            .filter(|admitted| *admitted != Admitted::Open)?;
        let mut refusal = None;
        for (candidate, _) in found.iter().filter(|(_, admitted)| *admitted == longest) {
            match candidate {
                Candidate::Gateway(gateway) if matches!(longest, Admitted::Network(_)) => {
                    return Some(Identified::Gateway {
                        gateway: Arc::clone(gateway),
                    });
                }
                Candidate::Trunk(trunk) if trunk.access.takes(AuthMethod::Address) => {
                    // An account header that is wrong or missing refuses the call, unless a tie is broken by it.
                    match self.accept_trunk(trunk, 0, origin) {
                        Identified::Refuse(reject) => refusal = refusal.or(Some(reject)),
                        identified => return Some(identified),
                    }
                }
                Candidate::Gateway(_) | Candidate::Trunk(_) => {}
            }
        }
        refusal.map(Identified::Refuse)
    }

    /// Accepts an authenticated trunk, unless the request names an account that does not match it.
    fn accept_trunk(
        &self,
        trunk: &Arc<Trunk>,
        strip: usize,
        origin: &RequestOrigin<'_>,
    ) -> Identified {
        match self.check_request(trunk, origin) {
            Ok(()) => Identified::Trunk {
                trunk: Arc::clone(trunk),
                strip,
            },
            Err(reject) => Identified::Refuse(reject),
        }
    }

    fn check_request(&self, trunk: &Trunk, origin: &RequestOrigin<'_>) -> Result<(), Reject> {
        trunk.tls.check(origin)?;
        self.check_account_header(trunk, origin)?;
        if let Some(pattern) = &trunk.access.from_domain {
            let expected =
                pattern.replace("{account_sid}", self.account_sid(trunk).unwrap_or_default());
            if !origin.from_host.eq_ignore_ascii_case(&expected) {
                return Err(Reject::FromDomain { expected });
            }
        }
        if let Some(label) = &trunk.access.from_account
            && let mut labels = origin.from_host.split('.')
            && let (Some(account), Some(second)) = (labels.next(), labels.next())
            && second.eq_ignore_ascii_case(label)
            && !self
                .account_sid(trunk)
                .is_some_and(|own| own.eq_ignore_ascii_case(account))
        {
            return Err(Reject::FromAccount);
        }
        match self.index.tenant_of_domain(origin.request_host) {
            Some(tenant) if trunk.tenant.as_ref() != Some(tenant) => Err(Reject::ForeignTenant {
                domain: origin.request_host.to_owned(),
            }),
            _ => Ok(()),
        }
    }

    fn check_account_header(
        &self,
        trunk: &Trunk,
        origin: &RequestOrigin<'_>,
    ) -> Result<(), Reject> {
        let Some(header) = &trunk.access.account_header else {
            return Ok(());
        };
        match (origin.header)(header) {
            None => Err(Reject::AccountHeaderMissing {
                header: header.clone(),
            }),
            Some(value) if self.account_sid(trunk) == Some(value.trim()) => Ok(()),
            Some(_) => Err(Reject::AccountHeaderMismatch {
                header: header.clone(),
            }),
        }
    }

    fn account_sid(&self, trunk: &Trunk) -> Option<&str> {
        self.tenants
            .get(trunk.tenant.as_ref()?)?
            .account_sid
            .as_deref()
    }
}

impl Tls {
    /// Checks the certificate and the Request-URI of a new request.
    fn check(&self, origin: &RequestOrigin<'_>) -> Result<(), Reject> {
        let is_certified = |name: &String| (origin.is_certified_as)(name);
        if !self.peer_names.is_empty() && !self.peer_names.iter().any(is_certified) {
            return Err(Reject::Certificate);
        }
        let is_called =
            |name: &String| name.eq_ignore_ascii_case(origin.request_host.trim_end_matches('.'));
        if self.requires_contact_name && !self.contact_name.as_ref().is_some_and(is_called) {
            return Err(Reject::ContactName);
        }
        Ok(())
    }
}

/// Rule 2: the trunk with this tech prefix. The prefix counts only from a network of the trunk's own.
fn by_prefix<'a>(found: &Found<'a>, digits: &str) -> Option<&'a Arc<Trunk>> {
    trunks(found)
        .filter(|(_, admitted)| *admitted != Admitted::Open)
        .map(|(trunk, _)| trunk)
        .find(|trunk| {
            trunk.access.takes(AuthMethod::Prefix)
                && trunk.access.tech_prefix.as_deref() == Some(digits)
        })
}

/// Rules 7 and 8: challenges if a trunk could authenticate, else rejects.
fn challenge(found: &Found<'_>) -> Identified {
    let wants_prefix = |trunk: &Trunk, admitted: Admitted| {
        admitted != Admitted::Open
            && trunk.access.takes(AuthMethod::Prefix)
            && trunk.access.tech_prefix.is_some()
    };
    let mut candidates = Vec::new();
    let mut bad_prefix = false;
    for (trunk, admitted) in trunks(found) {
        let challenged = if wants_prefix(trunk, admitted) {
            bad_prefix = true;
            trunk.access.on_bad_prefix == OnBadPrefix::Challenge
        } else {
            trunk.access.takes(AuthMethod::Digest)
        };
        if challenged {
            candidates.push(Arc::clone(trunk));
        }
    }
    match (candidates.is_empty(), bad_prefix) {
        (false, _) => Identified::Challenge { candidates },
        (true, true) => Identified::Refuse(Reject::BadPrefix),
        (true, false) => Identified::Refuse(Reject::NotIdentified),
    }
}

fn authenticates_by_address(trunk: &Trunk, admitted: Admitted) -> bool {
    admitted != Admitted::Open && trunk.access.takes(AuthMethod::Address)
}

fn trunks<'a, 'f>(
    found: &'f Found<'a>,
) -> impl Iterator<Item = (&'a Arc<Trunk>, Admitted)> + use<'a, 'f> {
    found
        .iter()
        .filter_map(|(candidate, admitted)| match candidate {
            Candidate::Trunk(trunk) => Some((trunk, *admitted)),
            Candidate::Gateway(_) => None,
        })
}
