//! Calls that the API places. Such a call begins with an internal INVITE that no peer has sent. Once its first target has
//! answered, it transfers that empty leg to the second target.

use std::net::IpAddr;

use bytes::Bytes;
use record::{Fingerprint, InviteKey, NodeId};
use sip::{Framing, Message, Method, Name, OwnedMessage, Writer};
use trunk::{Party, Resources, TargetSpec, TenantId};

use crate::wire::context::{Context, Secret};
use crate::wire::party_assertion::PartyAssertion;

/// The prefix of the header fields that only internal INVITEs have.
pub(crate) const INTERNAL: &[u8] = b"Banyan-";
const TARGET: &str = "Banyan-Target";
const CONNECT: &str = "Banyan-Connect";
const PLACED_BY: &str = "Banyan-Placed-By";
const PASSES_PAUSE: &str = "Banyan-Passes-Pause";
const TENANT: &str = "Banyan-Tenant";
const HOST: &str = "placed.invalid";

/// A call to place.
#[derive(Clone, Debug)]
pub struct Placing {
    /// The trunk that pays for it.
    pub party: Party,
    /// The tenant that had the trunk when the request arrived.
    pub tenant: Option<TenantId>,
    /// The target that is called first, and the one that it is connected to.
    pub targets: [TargetSpec; 2],
    /// Whether a tenant has chosen them.
    pub is_restricted: bool,
    /// Whether the first is called also in its pause or wrap-up, if it is a member.
    pub passes_pause: bool,
    /// The number that both are shown.
    pub caller_id: String,
    /// The same key gives the same call, on any node.
    pub key: String,
    /// Of the request that gives the key.
    pub fingerprint: Option<Fingerprint>,
}

impl Placing {
    /// Whether its trunk has left its tenant.
    pub fn has_lost_trunk(&self, resources: &Resources) -> bool {
        self.tenant.is_some() && resources.tenant_id_of_trunk(self.party.name()) != self.tenant
    }

    /// Whether another node has placed this internal INVITE for a tenant that does not have the trunk.
    pub fn is_for_other_tenant(invite: &Message<'_>, party: &Party, resources: &Resources) -> bool {
        invite.find(TENANT.as_bytes()).is_some_and(|named| {
            let owner = resources.tenant_id_of_trunk(party.name());
            owner.is_none_or(|owner| owner.to_string().as_bytes() != named)
        })
    }

    /// Its INVITE, for a home with this media address. `placed_by` is this node, if another holds that home.
    pub fn invite(
        &self,
        context: &Context,
        media: IpAddr,
        placed_by: Option<NodeId>,
    ) -> Option<Bytes> {
        if self.has_lost_trunk(&context.resources) {
            return None;
        }
        let digest =
            context
                .secret
                .digest(&[b"placed", self.party.name().as_bytes(), self.key.as_bytes()]);
        let call_id = format!("{digest:032x}");
        let domain = &context.domain;
        let [first, second] = &self.targets;
        let user = if let TargetSpec::Number(number) = first {
            number
        } else {
            "placed"
        };
        let uri = format!("sip:{user}@{domain}");
        let mut out = Vec::with_capacity(1_024);
        let from = if self.caller_id.is_empty() {
            "anonymous".into()
        } else {
            trunk::escaped(&self.caller_id)
        };
        let mut writer = Writer::request(&mut out, Method::Invite, uri.as_bytes());
        let mut branch = branch(&context.secret, call_id.as_bytes());
        if let Some(fingerprint) = self.fingerprint {
            branch = (branch >> 64 << 64) | u128::from(fingerprint.within(branch as u64));
        }
        let via = format!("SIP/2.0/UDP {HOST};branch=z9hG4bK{branch:032x}");
        writer
            .header(Name::Via, &[via.as_bytes()])
            .number(Name::MaxForwards, 70);
        writer.header(
            Name::From,
            &[format!("<sip:{from}@{domain}>;tag=placed").as_bytes()],
        );
        writer.header(
            Name::PAssertedIdentity,
            &[format!("<sip:{from}@{domain}>").as_bytes()],
        );
        writer
            .header(Name::To, &[b"<", uri.as_bytes(), b">"])
            .header(Name::CallId, &[call_id.as_bytes()]);
        writer
            .cseq(1, Method::Invite)
            .header(Name::Contact, &[b"<sip:", HOST.as_bytes(), b">"]);
        writer
            .buffer()
            .extend(target_line(first, self.is_restricted).bytes());
        writer.named(
            CONNECT.as_bytes(),
            &[written(second, self.is_restricted).as_bytes()],
        );
        if self.passes_pause {
            writer.named(PASSES_PAUSE.as_bytes(), &[b"yes"]);
        }
        push_placed_by(writer.buffer(), placed_by);
        // This node may lag, and the other one know the trunk's next tenant already.
        if placed_by.is_some()
            && let Some(tenant) = &self.tenant
        {
            writer.named(TENANT.as_bytes(), &[tenant.to_string().as_bytes()]);
        }
        writer.body(b"application/sdp", offer(media).as_bytes());
        let invite = PartyAssertion::new(self.party.clone(), None).attach(
            &context.secret,
            &Message::parse(&out, Framing::Datagram).ok()?,
        )?;
        Some(invite.bytes().clone())
    }
}

/// The ACK that the absent caller of a placed call would send for our 200, which has `to_tag`.
pub(crate) fn ack(invite: &Message<'_>, to_tag: &str) -> Option<OwnedMessage> {
    let mut out = Vec::new();
    let mut writer = Writer::request(&mut out, Method::Ack, invite.uri()?);
    writer
        .copy(invite, Name::Via)
        .copy(invite, Name::From)
        .copy(invite, Name::CallId)
        .cseq(1, Method::Ack);
    writer
        .header(
            Name::To,
            &[invite.get(Name::To)?, b";tag=", to_tag.as_bytes()],
        )
        .end();
    OwnedMessage::parse(Bytes::from(out), Framing::Datagram).ok()
}

/// Early media goes to the discard port (RFC 863).
fn offer(address: IpAddr) -> String {
    let kind = if address.is_ipv4() { "IP4" } else { "IP6" };
    format!(
        "v=0\r\no=- 1 1 IN {kind} {address}\r\ns=-\r\nc=IN {kind} {address}\r\nt=0 0\r\n\
         m=audio 9 RTP/AVP 8 0 101\r\na=rtpmap:101 telephone-event/8000\r\na=fmtp:101 0-15\r\n"
    )
}

fn branch(secret: &Secret, call_id: &[u8]) -> u128 {
    secret.digest(&[b"placed branch", call_id])
}

/// The branch for the key of a placed call's INVITE: [`InviteKey::PLACED`], with the fingerprint that ends its Via's branch.
pub(crate) fn key_branch(secret: &Secret, via: &sip::Via<'_>, call_id: &[u8]) -> Option<u64> {
    if via.host != HOST.as_bytes() {
        return None;
    }
    let digits = std::str::from_utf8(via.branch?.strip_prefix(b"z9hG4bK")?).ok()?;
    let found = u128::from_str_radix(digits, 16).ok()?;
    let plain = branch(secret, call_id);
    if found == plain {
        return Some(InviteKey::PLACED);
    }
    let is_ours =
        found >> 64 == plain >> 64 && Fingerprint::is_same_key(found as u64, plain as u64);
    is_ours.then(|| Fingerprint::of(found as u64).within(InviteKey::PLACED))
}

fn written(spec: &TargetSpec, is_restricted: bool) -> String {
    format!(
        "{} {spec}",
        if is_restricted { "restricted" } else { "free" }
    )
}

/// Reads a target of one of these fields, and whether it is restricted.
pub(crate) fn read(value: &[u8]) -> Option<(TargetSpec, bool)> {
    let (word, spec) = std::str::from_utf8(value).ok()?.split_once(' ')?;
    Some((TargetSpec::parse(spec).ok()?, word != "free"))
}

/// The header line by which an internal INVITE names its target.
pub(crate) fn target_line(spec: &TargetSpec, is_restricted: bool) -> String {
    format!("{TARGET}: {}\r\n", written(spec, is_restricted))
}

/// The target that an internal INVITE names.
pub(crate) fn target(invite: &Message<'_>) -> Option<(TargetSpec, bool)> {
    read(invite.find(TARGET.as_bytes())?)
}

/// The second target in the INVITE of a placed call.
pub(crate) fn second_target(invite: &Message<'_>) -> Option<(TargetSpec, bool)> {
    read(invite.find(CONNECT.as_bytes())?)
}

/// Writes the header line that names the node whose API has placed a call at another node, if one has.
pub(crate) fn push_placed_by(out: &mut Vec<u8>, node: Option<NodeId>) {
    if let Some(NodeId(node)) = node {
        out.extend(format!("{PLACED_BY}: {node}\r\n").bytes());
    }
}

/// The node in that line of an internal INVITE.
pub(crate) fn placed_by(invite: &Message<'_>) -> Option<NodeId> {
    let digits = std::str::from_utf8(invite.find(PLACED_BY.as_bytes())?).ok()?;
    digits.parse().ok().map(NodeId)
}

/// Whether an internal INVITE calls its member also in a pause or wrap-up.
pub(crate) fn passes_pause(invite: &Message<'_>) -> bool {
    invite.find(PASSES_PAUSE.as_bytes()).is_some()
}
