//! Identifies the sender of a request, by address or by digest. A challenge stores no state; valid credentials become a
//! use of a nonce, which a quorum accepts only once.

use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use auth::{AcceptedDigests, Algorithm, Checked, Claim, Nonce};
use call::NodeId;
use call::reject::{self, LocalResponse};
use machine::museum::planted;
use sip::{Credentials, Message, Method, Name, Writer};
use trunk::settings::{AuthMethod, DigestAlgorithm, Qop};
use trunk::{Identified, Party, Reject, RequestOrigin, Resources, Trunk};

use crate::admission::bans::{BAN, Bans};
use crate::admission::candidates::{Candidates, Needs};
use crate::admission::refusals;
use crate::admission::replacing_invites::ReplacingInvites;
use crate::lock;
use crate::observe::metrics::add;
use crate::observe::refused_sources::Rule;
use crate::sip::incoming::{Incoming, is_named};
use crate::sip::peers::expiring_addresses::ExpiringAddresses;
use crate::site::Site;

/// The sender of a request.
pub(crate) enum Identification {
    /// An identified party.
    Admitted(Admission),
    /// The sender must authenticate; these are the header lines of the challenge.
    Challenged(Vec<u8>),
    /// Policy rejects the request.
    Refused(LocalResponse),
    /// No party matches.
    Unknown,
    /// The source is banned for guessing passwords; its request is dropped.
    Banned,
}

/// An identified party, with its proof.
pub(crate) struct Admission {
    pub(crate) party: Party,
    /// The length of the tech prefix in the user part of the Request-URI.
    pub(crate) strip: usize,
    /// The nonce use that proves the identity, if digest was used.
    pub(crate) proof: Option<auth::Use>,
}

/// The time for which a correct password marks its source as authenticated.
const AUTHENTICATED_FOR: Duration = Duration::from_secs(3_600);

/// The key for a source address, regardless of port.
fn source_key(source: IpAddr) -> SocketAddr {
    SocketAddr::new(source.to_canonical(), 0)
}

/// Identifies the senders of requests.
pub(crate) struct Authenticator {
    site: Arc<Site>,
    /// Creates and verifies the nonces of challenges.
    nonces: auth::NonceKey,
    /// Sources that guess passwords.
    bans: Mutex<Bans>,
    /// Sources that have sent a correct password recently.
    proven: Arc<ExpiringAddresses>,
    pub(crate) replacing: ReplacingInvites,
    /// The connections, with the certificates of their peers.
    streams: transport::Streams,
    candidates: Arc<Candidates>,
}

impl Authenticator {
    /// Creates an authenticator without history.
    pub(crate) fn new(
        site: Arc<Site>,
        streams: transport::Streams,
        candidates: Arc<Candidates>,
    ) -> Authenticator {
        let nonces = auth::NonceKey::new(site.secret.bytes());
        let proven = ExpiringAddresses::new(site.world.clock.clone());
        Authenticator {
            site,
            nonces,
            bans: Mutex::default(),
            proven,
            replacing: ReplacingInvites::default(),
            streams,
            candidates,
        }
    }

    /// Whether a source is banned now.
    pub(crate) fn is_banned(&self, source: IpAddr) -> bool {
        lock(&self.bans).is_banned(self.site.now(), source)
    }

    /// Whether a source has sent a correct password recently. It may then send OPTIONS before it has registered.
    pub(crate) fn has_proven(&self, source: IpAddr) -> bool {
        self.proven.has(source_key(source))
    }

    /// Identifies the sender of an INVITE or REGISTER.
    pub(crate) fn identify(&self, incoming: &Incoming<'_>) -> Identification {
        let message = &incoming.message;
        let registers = message.method() == Some(Method::Register);
        let uri = message.request_uri().ok();
        let from = message.from_uri().ok();
        let header = |name: &str| message.find(name.as_bytes()).and_then(text);
        let claim = credentials(message, &incoming.context.domain);
        let username = claim.and_then(|claim| username(&claim, &incoming.context.resources));
        let origin = RequestOrigin {
            source: incoming.flow.remote,
            transport: incoming.flow.transport,
            local_port: incoming.flow.local.port(),
            request_user: uri
                .as_ref()
                .and_then(|uri| text(uri.user?))
                .unwrap_or_default(),
            request_host: uri
                .as_ref()
                .and_then(|uri| text(uri.host))
                .unwrap_or_default(),
            from_host: from
                .as_ref()
                .and_then(|uri| text(uri.host))
                .unwrap_or_default(),
            username: username.as_deref(),
            header: &header,
            is_certified_as: &|name| {
                self.streams
                    .is_certified_as(incoming.flow.connection.into(), name)
            },
        };
        let resources = &incoming.context.resources;
        let identify = |origin: &RequestOrigin<'_>| {
            if registers {
                resources.identify_registrant(origin)
            } else {
                resources.identify(origin)
            }
        };
        let identified = identify(&origin);
        let is_named = || is_named(incoming.context, &incoming.flow);
        let is_banned = self.is_banned(origin.source.ip()) && !is_named();
        if is_banned && !self.is_exempt_from_ban(incoming, claim.map(|_| &origin)) {
            refusals::note(&self.site, incoming, Rule::Banned, "");
            return Identification::Banned;
        }
        let Some(claim) = claim else {
            return self.without_credentials(incoming, identified, 0);
        };
        if let Identified::Claimed {
            trunk,
            account,
            strip,
        } = identified
        {
            let party = Party::Trunk {
                name: trunk.name.clone(),
                account: Some(account),
            };
            return match self.check(incoming, &claim, Some((&trunk, account))) {
                Checked::Right(used)
                    if !self.site.cluster.is_unused(&used) && !self.is_retransmission(incoming) =>
                {
                    if self
                        .replacing
                        .is_retransmission(&self.site, incoming, &party)
                    {
                        return Identification::Admitted(Admission {
                            party,
                            strip,
                            proof: Some(used),
                        });
                    }
                    add(&self.site.metrics.replays);
                    self.challenge_again(incoming, &identify(&origin.unnamed()), &trunk, true)
                }
                Checked::Right(used) => {
                    self.proved(&origin);
                    Identification::Admitted(Admission {
                        party,
                        strip,
                        proof: Some(used),
                    })
                }
                Checked::Stale => {
                    self.challenge_again(incoming, &identify(&origin.unnamed()), &trunk, true)
                }
                Checked::Foreign => {
                    self.challenge_again(incoming, &identify(&origin.unnamed()), &trunk, false)
                }
                Checked::Wrong { failed, salt } => {
                    self.count_wrong_password(&origin, is_named(), salt);
                    let offered = offered(&identify(&origin.unnamed()), &trunk);
                    self.wrong_credentials(incoming, &offered, failed)
                }
            };
        }
        self.unmatched_credentials(incoming, &claim, &origin, identified)
    }

    /// Answers credentials that no trunk takes from this source.
    fn unmatched_credentials(
        &self,
        incoming: &Incoming<'_>,
        claim: &Credentials<'_>,
        origin: &RequestOrigin<'_>,
        identified: Identified,
    ) -> Identification {
        // An unknown username costs the same work as an account whose trunk does not admit this source.
        let owner = origin
            .username
            .and_then(|name| incoming.context.resources.owner_of(name));
        let owner = owner.filter(|(trunk, _)| trunk.access.takes(AuthMethod::Digest));
        let checked = self.check(incoming, claim, owner);
        if let Checked::Wrong { salt, .. } = checked {
            self.count_wrong_password(origin, is_named(incoming.context, &incoming.flow), salt);
        }
        match (checked, owner, identified) {
            (
                Checked::Right(_) | Checked::Stale,
                _,
                Identified::Refuse(why @ Reject::Certificate),
            ) => self.refused(incoming, &why),
            // This rejection is revealed only after the digest has been verified.
            (Checked::Right(_) | Checked::Stale, Some((trunk, _)), _) => {
                let trunk = trunk.name.clone();
                self.refused(incoming, &Reject::ForeignSource { trunk })
            }
            (Checked::Wrong { failed, .. }, _, Identified::Challenge { candidates }) => {
                self.wrong_credentials(incoming, &common_algorithms(&candidates), failed)
            }
            (_, _, identified) => self.without_credentials(incoming, identified, 0),
        }
    }

    /// Records that a request carried a correct password.
    fn proved(&self, origin: &RequestOrigin<'_>) {
        let source = origin.source.ip();
        lock(&self.site.refused).proved(source);
        lock(&self.bans).proved(self.site.now(), source, origin.username.unwrap_or_default());
        self.proven.note(source_key(source), AUTHENTICATED_FOR);
    }

    /// Whether a request of a banned source is handled. Without credentials it is only challenged, and has no user name
    /// yet: then it is enough that any account has authenticated from there.
    fn is_exempt_from_ban(
        &self,
        incoming: &Incoming<'_>,
        with_credentials: Option<&RequestOrigin<'_>>,
    ) -> bool {
        let source = incoming.flow.remote.ip();
        let is_emergency = may_be_emergency(incoming);
        let is_exempt =
            |username| lock(&self.bans).is_exempt(self.site.now(), source, username, is_emergency);
        match with_credentials {
            Some(origin) => is_exempt(origin.username),
            None => {
                let from = incoming.message.from_uri().ok();
                is_emergency
                    || self.has_proven(source)
                    || is_exempt(from.and_then(|uri| text(uri.user?)))
            }
        }
    }

    /// Whether this INVITE was already decided, perhaps by a node that has since failed. It used up its nonce itself,
    /// and the quorum will return the same outcome again; a fresh challenge would create a second call.
    fn is_retransmission(&self, incoming: &Incoming<'_>) -> bool {
        if planted("copy-with-credentials-challenged") {
            return false;
        }
        let cluster = &self.site.cluster;
        let message = &incoming.message;
        let key = call::route::invite_key(&incoming.context.secret, message);
        if message.method() != Some(Method::Invite) {
            return false;
        }
        cluster.may_send() && key.is_some_and(|key| cluster.read(|state| state.has_decided(&key)))
    }

    /// Identifies a sender that has no credentials.
    fn without_credentials(
        &self,
        incoming: &Incoming<'_>,
        identified: Identified,
        failed: u8,
    ) -> Identification {
        let admitted = |party, strip| {
            Identification::Admitted(Admission {
                party,
                strip,
                proof: None,
            })
        };
        match identified {
            Identified::Trunk { trunk, strip } => admitted(
                Party::Trunk {
                    name: trunk.name.clone(),
                    account: None,
                },
                strip,
            ),
            Identified::Gateway { gateway } => admitted(
                Party::Gateway {
                    name: gateway.name.clone(),
                },
                0,
            ),
            Identified::Challenge { candidates } => {
                refusals::note(&self.site, incoming, Rule::NoCredentials, "");
                self.challenged(incoming, &common_algorithms(&candidates), failed, false)
            }
            Identified::Refuse(reject) => self.refused(incoming, &reject),
            // Without credentials no account can be claimed.
            Identified::Claimed { .. } => self.refused(incoming, &Reject::NotIdentified),
            Identified::Unknown => {
                refusals::note(&self.site, incoming, Rule::UnknownSource, "");
                Identification::Unknown
            }
        }
    }

    fn refused(&self, incoming: &Incoming<'_>, why: &Reject) -> Identification {
        let answer = reject::policy(why);
        let rule = if *why == Reject::WrongCredentials {
            Rule::WrongCredentials
        } else {
            Rule::Policy
        };
        refusals::note(&self.site, incoming, rule, &answer.text);
        Identification::Refused(answer)
    }

    fn challenge_again(
        &self,
        incoming: &Incoming<'_>,
        unnamed: &Identified,
        trunk: &Arc<Trunk>,
        stale: bool,
    ) -> Identification {
        self.challenged(incoming, &offered(unnamed, trunk), 0, stale)
    }

    /// Handles wrong credentials: one more challenge, then a rejection. The response does not depend on whether the
    /// username exists.
    fn wrong_credentials(
        &self,
        incoming: &Incoming<'_>,
        offered: &[DigestAlgorithm],
        failed: u8,
    ) -> Identification {
        add(&self.site.metrics.wrong_credentials);
        tracing::debug!(source = %incoming.flow.remote, failed, "wrong credentials");
        if failed > 0 {
            return self.refused(incoming, &Reject::WrongCredentials);
        }
        refusals::note(&self.site, incoming, Rule::WrongCredentials, "");
        self.challenged(incoming, offered, failed.saturating_add(1), false)
    }

    /// Counts wrong credentials against their source, which is banned after too many. A source that a trunk names is
    /// never banned, whatever its phones do. A response to a nonce that was issued to another source does not count,
    /// since its address may be spoofed.
    fn count_wrong_password(&self, origin: &RequestOrigin<'_>, is_named: bool, salt: u64) {
        let source = origin.source.ip();
        // During a ban every wrong password counts, or a nonce of another address would lift the limit.
        if is_named || (salt & SOURCE_BITS != self.source_bits(source) && !self.is_banned(source)) {
            return;
        }
        if lock(&self.bans).wrong_for(self.site.now(), source, origin.username) {
            add(&self.site.metrics.bans);
            let seconds = BAN.as_secs();
            tracing::warn!(%source, seconds, "too many wrong passwords: the source is banned for 5 minutes");
        }
    }

    /// The bits that tie a nonce to the source it was issued to.
    fn source_bits(&self, source: IpAddr) -> u64 {
        let source = match source {
            IpAddr::V4(ip) => ip.to_ipv6_mapped(),
            IpAddr::V6(ip) => ip,
        };
        self.site.secret.digest(&[b"nonce for", &source.octets()]) as u64 & SOURCE_BITS
    }

    fn challenged(
        &self,
        incoming: &Incoming<'_>,
        offered: &[DigestAlgorithm],
        failed: u8,
        stale: bool,
    ) -> Identification {
        if offered.is_empty() {
            return self.refused(incoming, &Reject::NotIdentified);
        }
        Identification::Challenged(self.challenge_lines(incoming, offered, failed, stale))
    }

    /// The node that will probably admit the call of an INVITE. It matters only for the choice of a shard.
    fn admitting_node(&self, incoming: &Incoming<'_>) -> NodeId {
        let cluster = &self.site.cluster;
        if !incoming.home.spreads() || cluster.read(|state| state.shards().is_empty()) {
            return cluster.node();
        }
        let chosen = self.candidates.choose(incoming, &Needs::default());
        chosen.map_or(cluster.node(), |chosen| chosen.node)
    }

    /// The header lines of a challenge, with a nonce of its own: one for each algorithm, in order (RFC 8760 §2.4).
    pub(crate) fn challenge_lines(
        &self,
        incoming: &Incoming<'_>,
        offered: &[DigestAlgorithm],
        failed: u8,
        stale: bool,
    ) -> Vec<u8> {
        let issued = self.site.cluster.time();
        let salt =
            self.site.random.number() & !SOURCE_BITS | self.source_bits(incoming.flow.remote.ip());
        let is_invite = incoming.message.method() == Some(Method::Invite);
        let node = is_invite.then(|| self.admitting_node(incoming));
        let salt = self.site.cluster.cluster().shards().salt(salt, node);
        let nonce = self.nonces.write(&Nonce {
            issued,
            salt,
            failed,
        });
        let (_, name) = challenge_kind(&incoming.message);
        let mut out = Vec::with_capacity(256);
        for algorithm in offered {
            let challenge = sip::Challenge {
                realm: incoming.context.domain.as_bytes(),
                nonce: &nonce,
                algorithm: algorithm.algorithm().name().as_bytes(),
                stale,
            };
            challenge.write(&mut Writer::lines(&mut out), name);
        }
        out
    }

    fn check(
        &self,
        incoming: &Incoming<'_>,
        claim: &Credentials<'_>,
        account: Option<(&Arc<Trunk>, u16)>,
    ) -> Checked {
        let field = |name: &[u8]| claim.get(name).map(std::borrow::Cow::into_owned);
        let uri = field(b"uri");
        let nonce = field(b"nonce");
        let response = field(b"response");
        let algorithm = field(b"algorithm");
        let qop = field(b"qop");
        let nc = field(b"nc");
        let cnonce = field(b"cnonce");
        let claim = Claim {
            method: incoming
                .message
                .method()
                .map_or(&b""[..], |method| method.as_bytes()),
            uri: uri.as_deref().unwrap_or_default(),
            nonce: nonce.as_deref().unwrap_or_default(),
            algorithm: algorithm.as_deref(),
            qop: qop.as_deref(),
            nc: nc.as_deref(),
            cnonce: cnonce.as_deref(),
            response: response.as_deref().unwrap_or_default(),
        };
        let ha1 = account.and_then(|(trunk, number)| {
            let account = trunk::Accounts(&incoming.context.resources).get(&trunk.name, number)?;
            account.password.ha1()
        });
        let accepted: Vec<Algorithm> = match account {
            Some((trunk, _)) => trunk
                .access
                .digest
                .iter()
                .map(|digest| digest.algorithm())
                .collect(),
            None => Vec::new(),
        };
        let without_qop = account.is_none_or(|(trunk, _)| trunk.access.qop == Qop::Optional);
        let accepted = AcceptedDigests {
            algorithms: &accepted,
            without_qop,
        };
        auth::check(
            &self.nonces,
            self.site.cluster.time(),
            &claim,
            ha1,
            accepted,
        )
    }
}

/// Whether this is an INVITE for an emergency number, if its caller turns out to be a trunk.
pub(crate) fn may_be_emergency(incoming: &Incoming<'_>) -> bool {
    let message = &incoming.message;
    let resources = &incoming.context.resources;
    message.method() == Some(Method::Invite)
        && trunk::DialPlan::may_be_emergency(resources, &call::called_user(message, 0))
}

/// The part of a nonce's number that depends on its source.
const SOURCE_BITS: u64 = 0xffff;

/// The algorithms offered to a sender that claims to be this trunk. They are the same as for any sender at that source,
/// so that a challenge does not reveal whether a username exists.
fn offered(unnamed: &Identified, trunk: &Arc<Trunk>) -> Vec<DigestAlgorithm> {
    match unnamed {
        Identified::Challenge { candidates } => common_algorithms(candidates),
        _ => trunk.access.digest.clone(),
    }
}

/// The algorithms that all candidates accept, in the order of the first; the union if they have none in common. Many
/// devices fail when SHA-256 is offered at all.
fn common_algorithms(candidates: &[Arc<Trunk>]) -> Vec<DigestAlgorithm> {
    let mut all: Vec<DigestAlgorithm> = Vec::new();
    for algorithm in candidates.iter().flat_map(|trunk| &trunk.access.digest) {
        if !all.contains(algorithm) {
            all.push(*algorithm);
        }
    }
    let by_all = |algorithm: &&DigestAlgorithm| {
        candidates
            .iter()
            .all(|trunk| trunk.access.digest.contains(algorithm))
    };
    let shared: Vec<DigestAlgorithm> = all.iter().filter(by_all).copied().collect();
    if shared.is_empty() { all } else { shared }
}

/// The status and header of the challenge: 401 as a registrar, 407 as a proxy for everything else (RFC 3261 §22.2,
/// §22.3).
pub(crate) fn challenge_kind(message: &Message<'_>) -> (u16, Name) {
    match message.method() {
        Some(Method::Register) => (401, Name::WwwAuthenticate),
        _ => (407, Name::ProxyAuthenticate),
    }
}

/// The credentials for our realm.
fn credentials<'a>(message: &Message<'a>, realm: &str) -> Option<Credentials<'a>> {
    let names = [Name::ProxyAuthorization, Name::Authorization];
    let mut all = names.iter().flat_map(|name| message.credentials(*name));
    all.find(|claim| {
        claim.is_digest()
            && claim
                .realm()
                .is_some_and(|given| *given == *realm.as_bytes())
    })
}

/// The username in the credentials. Phones write `DOMAIN\user` unescaped, although RFC 3261 §25.1 requires the
/// backslash to be escaped, so an unknown name is looked up again in its raw form.
fn username(claim: &Credentials<'_>, resources: &Resources) -> Option<String> {
    let unescaped = String::from_utf8(claim.username()?.into_owned()).ok()?;
    let plain = text(claim.raw(b"username")?)?.trim_matches('"');
    let is_plain = plain != unescaped
        && resources.owner_of(&unescaped).is_none()
        && resources.owner_of(plain).is_some();
    Some(if is_plain {
        plain.to_owned()
    } else {
        unescaped
    })
}

/// Whether a user of our domain is the address of record of an account: its username, with or without the domain part
/// (`user@realm`, `DOMAIN\user`).
pub(crate) fn is_address_of(username: &str, user: &[u8]) -> bool {
    let without_realm = username.rsplit_once('@').map_or(username, |(user, _)| user);
    let without_domain = username
        .rsplit_once('\\')
        .map_or(username, |(_, user)| user);
    [username, without_realm, without_domain]
        .iter()
        .any(|own| own.as_bytes() == user)
}

fn text(bytes: &[u8]) -> Option<&str> {
    std::str::from_utf8(bytes).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn takes(algorithms: &[DigestAlgorithm]) -> Arc<Trunk> {
        let mut trunk = Trunk::new(trunk::Name::new("t").expect("a name"));
        trunk.settings.access.digest = algorithms.to_vec();
        Arc::new(trunk)
    }

    #[test]
    fn an_account_with_a_domain_registers_its_user() {
        for (username, user) in [
            ("desk-1", "desk-1"),
            ("desk-1@provider.example", "desk-1"),
            ("desk-1@provider.example", "desk-1@provider.example"),
            (r"OFFICE\desk-1", "desk-1"),
        ] {
            assert!(
                is_address_of(username, user.as_bytes()),
                "{username} {user}"
            );
        }
        for (username, user) in [
            ("desk-1@provider.example", "provider.example"),
            ("desk-1", "desk"),
            ("a", ""),
        ] {
            assert!(
                !is_address_of(username, user.as_bytes()),
                "{username} {user}"
            );
        }
    }

    #[test]
    fn common_algorithms_are_offered_and_else_their_union() {
        use DigestAlgorithm::{Md5, Sha256};
        assert_eq!(common_algorithms(&[takes(&[Sha256, Md5])]), [Sha256, Md5]);
        assert_eq!(
            common_algorithms(&[takes(&[Md5]), takes(&[Sha256, Md5])]),
            [Md5]
        );
        assert_eq!(
            common_algorithms(&[takes(&[Md5]), takes(&[Sha256])]),
            [Md5, Sha256]
        );
        assert_eq!(common_algorithms(&[]), []);
    }
}
