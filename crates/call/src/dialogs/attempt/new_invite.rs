//! The INVITE to a callee (RFC 3261 §8.1.1, §13.2.1), in the form that its settings ask for.

use std::borrow::Cow;

use bytes::Bytes;
use record::{Admit, Side};
use sip::{Buffer, Header, Message, Method, Name, OwnedMessage, Writer};
use trunk::settings::{Settings, TrunkGroupIn};
use trunk::{Caller, NumberIn, Party, Target, is_same_header};

use crate::base::outgoing::Outgoing;
use crate::base::profile::CallProfile;
use crate::dialogs::attempt::signature::{self, Signature};
use crate::dialogs::message::{is_sips, original_uri, session_request};
use crate::wire::address::{ANONYMOUS, Addresses, push_user};
use crate::wire::caller_id::CallerId;
use crate::wire::challenge::AccountAt;
use crate::wire::context::settings;
use crate::wire::description::finish;
use crate::wire::header_filter::{allows_header, asks_privacy};
use crate::wire::history::{History, Sender};
use crate::wire::next_hop::routes;
use crate::wire::{header_rules, number_parameters};

/// The INVITE of an attempt, for the caller's `invite`. The same attempt gives the same bytes, at a successor too.
pub(crate) fn write(
    profile: &CallProfile,
    admit: &Admit,
    invite: &Message<'_>,
    leg: &Outgoing<'_>,
    offer: &[u8],
) -> Bytes {
    let resources = profile.resources();
    let Target {
        party, forwarded, ..
    } = leg.target;
    let rewritten = header_rules::received(profile.settings(Side::Ingress), invite);
    let rewritten = rewritten.as_ref().map(OwnedMessage::view);
    let invite = rewritten.as_ref().unwrap_or(invite);
    let callee = settings(resources, party);
    // Carriers are inside the trust domain (RFC 3325 §7); customers are not.
    let is_carrier = matches!(party, Party::Gateway { .. });
    let own = resources.replaced_caller(
        &admit.plan.called,
        party,
        forwarded.as_deref(),
        &admit.caller,
    );
    let own = own.or_else(|| caller_outside(profile, &admit.caller, leg));
    let caller = own.as_ref().unwrap_or(&admit.caller);
    let caller_id =
        callee.map(|settings| (settings, CallerId::to(settings, admit, caller, is_carrier)));
    let category = callee.map(|callee| {
        number_parameters::category(resources, &admit.party, invite, &callee.outbound)
    });
    let addresses = Addresses::to(callee, &profile.context().domain);
    let category = category.unwrap_or_default();
    let new = NewInvite {
        profile,
        admit,
        invite,
        leg,
        callee,
        is_carrier,
        caller,
        addresses,
        category,
    };
    let caller_id = caller_id
        .as_ref()
        .map(|(settings, caller_id)| (*settings, caller_id));

    let mut out = Buffer::new();
    let mut writer = Writer::request(&mut out, Method::Invite, leg.target.uri.as_bytes());
    profile.push_via(writer.buffer(), Side::Egress, &leg.flow, leg.branch);
    let hops = invite.max_forwards().ok().flatten().unwrap_or(70);
    writer.number(Name::MaxForwards, u32::from(hops.saturating_sub(1)));
    new.push_from(writer.buffer(), caller_id);
    for route in routes(callee, leg.target).iter() {
        writer.header(Name::Route, &[route.as_bytes()]);
    }
    let to = new.to();
    writer.header(Name::To, &[b"<", to.as_bytes(), b">"]);
    writer.header(Name::CallId, &[&profile.egress_call_id(leg.first)]);
    writer.cseq(leg.cseq(), Method::Invite);
    new.push_contact(writer.buffer(), caller_id);
    profile.push_answer(&mut writer, leg);
    if let Some((settings, caller_id)) = caller_id {
        new.push_identity(writer.buffer(), settings, caller_id);
    }
    profile.push_callee_capabilities(writer.buffer(), invite);
    if let Some(request) = session_request(callee, leg.session_expires) {
        request.write(writer.buffer(), None);
    }
    new.push_passed(
        &mut writer,
        signature::of(profile, admit, invite, leg, own.as_ref()),
        &to,
    );
    for (name, value) in callee
        .iter()
        .flat_map(|callee| callee.headers.additions(&|key| new.placeholder(key)))
    {
        writer.named(name.as_bytes(), &[value.as_bytes()]);
    }
    finish(&mut writer, invite, offer, true);
    header_rules::sent(callee, out, &|key| new.placeholder(key)).into()
}

/// The replacement of a foreign caller ID, if the tenant has named an address that is not its own alone.
fn caller_outside(profile: &CallProfile, caller: &Caller, leg: &Outgoing<'_>) -> Option<Caller> {
    let trunk = profile
        .resources()
        .trunks
        .get(caller.restricted_to.as_ref()?)?;
    if leg.target.restricted.is_none()
        || profile
            .context()
            .ownership(&leg.target.party)
            .is_exclusive(leg.flow.remote)
    {
        return None;
    }
    let number = profile.resources().default_caller_id(trunk).into();
    Some(Caller {
        number,
        display: None,
        restricted_to: None,
        ..caller.clone()
    })
}

/// The inputs of one INVITE.
struct NewInvite<'a> {
    profile: &'a CallProfile,
    admit: &'a Admit,
    invite: &'a Message<'a>,
    leg: &'a Outgoing<'a>,
    callee: Option<&'a Settings>,
    is_carrier: bool,
    caller: &'a Caller,
    addresses: Addresses<'a>,
    /// `;cpc=…`, or nothing.
    category: String,
}

impl<'a> NewInvite<'a> {
    /// The URI in To. That of a registered account has the number, since its Request-URI may not.
    fn to(&self) -> Cow<'a, str> {
        let target = self.leg.target;
        if !target.is_account() {
            return self.callee.map_or(original_uri(target).into(), |callee| {
                callee.outbound.to_uri(original_uri(target))
            });
        }
        let user = target.user();
        let domain = &self.profile.context().domain;
        let phone = if self.addresses.user_phone && trunk::is_number(user) {
            ";user=phone"
        } else {
            ""
        };
        format!("sip:{user}@{domain}{phone}").into()
    }

    /// The user for a setting such as `from_user`. `number` is the caller's, if the field may have it.
    fn user<'u>(
        &'u self,
        setting: Option<&'u str>,
        field: NumberIn,
        number: Option<&'u str>,
    ) -> Option<Cow<'u, str>> {
        let user = match setting {
            None | Some("{caller}") => self.callee?.outbound.number(field, number?),
            Some("{account}") => self.account()?.into(),
            Some(fixed) => fixed.into(),
        };
        let has_category = !self.category.is_empty() && trunk::is_number(&user);
        Some(if has_category {
            format!("{user}{}", self.category).into()
        } else {
            user
        })
    }

    /// The user name of the account that this call uses.
    fn account(&self) -> Option<&str> {
        let account = match &self.leg.target.party {
            Party::Gateway { .. } => self.profile.account(&AccountAt::of(self.leg.target)),
            Party::Trunk { name, account } => {
                trunk::Accounts(self.profile.resources()).get(name, account.unwrap_or(1).max(1))
            }
        };
        Some(&account?.username)
    }

    /// The user of From; `None` if it is anonymous.
    fn user_in_from<'u>(
        &'u self,
        settings: &'u Settings,
        caller_id: &'u CallerId<'_>,
    ) -> Option<Cow<'u, str>> {
        let number =
            (!caller_id.presented.anonymous).then_some(caller_id.presented.from_user.as_ref());
        self.user(
            settings.outbound.from_user.as_deref(),
            NumberIn::From,
            number,
        )
    }

    /// The form of an address with this user. Parameters of a number need `user=phone` (RFC 3261 §19.1.6).
    fn addresses(&self) -> Addresses<'a> {
        Addresses {
            user_phone: self.addresses.user_phone || !self.category.is_empty(),
            ..self.addresses
        }
    }

    fn push_from(&self, out: &mut Vec<u8>, caller_id: Option<(&Settings, &CallerId<'_>)>) {
        out.extend_from_slice(b"From: ");
        match caller_id.and_then(|(settings, caller_id)| {
            Some((caller_id, self.user_in_from(settings, caller_id)?))
        }) {
            Some((caller_id, user)) => {
                self.addresses().push(
                    out,
                    caller_id.presented.from_display,
                    &user,
                    &caller_id.parameters,
                );
            }
            None => {
                for part in ["<", ANONYMOUS, ">"] {
                    out.extend_from_slice(part.as_bytes());
                }
            }
        }
        out.extend_from_slice(b";tag=");
        out.extend_from_slice(&self.profile.egress_tag(self.leg.first));
        out.extend_from_slice(b"\r\n");
    }

    /// Writes Contact, with the originating trunk group as its user if there is one (RFC 4904 §6.1).
    fn push_contact(&self, out: &mut Vec<u8>, caller_id: Option<(&Settings, &CallerId<'_>)>) {
        let start = out.len();
        self.profile.push_contact(
            out,
            Side::Egress,
            &self.leg.flow,
            is_sips(self.leg.target.uri.as_bytes()),
        );
        let Some((settings, caller_id)) = caller_id else {
            return;
        };
        let Some(group) = settings.outbound.trunk_group(TrunkGroupIn::Contact) else {
            return;
        };
        let from = self
            .user_in_from(settings, caller_id)
            .unwrap_or("anonymous".into());
        let mut user = Vec::new();
        push_user(&mut user, from.split(';').next().unwrap_or_default());
        user.extend_from_slice(group.as_bytes());
        user.push(b'@');
        // The first colon ends the field's name, the second the scheme.
        let colon = out
            .iter()
            .enumerate()
            .skip(start)
            .filter(|(_, byte)| **byte == b':')
            .nth(1);
        if let Some(at) = colon.map(|(at, _)| at + 1) {
            out.splice(at..at, user);
        }
    }

    fn push_identity(&self, out: &mut Vec<u8>, settings: &Settings, caller_id: &CallerId<'_>) {
        let presented = &caller_id.presented;
        let outbound = &settings.outbound;
        let addresses = self.addresses();
        let asserted = |header, number| {
            let setting = settings
                .identity
                .send
                .contains(&header)
                .then_some(outbound.pai_user.as_deref())?;
            self.user(setting, NumberIn::Asserted, number)
        };
        if let Some(user) = asserted(
            trunk::settings::IdentityHeader::Pai,
            presented.pai.as_deref(),
        ) {
            let display = if caller_id.has_asserted_name {
                presented.from_display
            } else {
                None
            };
            addresses.push_line(
                out,
                "P-Asserted-Identity",
                (display, &user, &caller_id.parameters),
                &[],
            );
        }
        if let Some(user) = asserted(
            trunk::settings::IdentityHeader::Rpid,
            presented.rpid.as_deref(),
        ) {
            let parameters = [
                ";party=calling;screen=yes;privacy=",
                if presented.privacy_id { "full" } else { "off" },
            ];
            addresses.push_line(
                out,
                "Remote-Party-ID",
                (None, &user, &caller_id.parameters),
                &parameters,
            );
        }
        let preferred = outbound.ppi_user.as_deref().and_then(|setting| {
            let number = Some(self.caller.number.as_str())
                .filter(|number| !number.is_empty() && !self.hides_caller());
            self.user(Some(setting), NumberIn::Asserted, number)
        });
        if let Some(user) = preferred {
            addresses.push_line(out, "P-Preferred-Identity", (None, &user, ""), &[]);
        }
        if presented.privacy_id {
            // With `critical`, a server that cannot provide privacy must reject the call (RFC 3323 §4.2).
            let critical = asks_privacy(self.invite, &["critical"]);
            out.extend_from_slice(if critical {
                b"Privacy: id;critical\r\n"
            } else {
                b"Privacy: id\r\n"
            });
        }
    }

    const fn hides_caller(&self) -> bool {
        self.caller.private && !self.is_carrier
    }

    /// Writes the caller's lines that pass, and those that stand in their place.
    fn push_passed(&self, writer: &mut Writer<'_>, signature: Signature, to: &str) {
        let admit = self.admit;
        let invite = self.invite;
        let target = self.leg.target;
        let filter = self.profile.header_filter(invite, Side::Egress);
        let history = self.callee.and_then(|callee| {
            let sender = Sender::new(
                self.profile.resources(),
                self.profile.party_of(Side::Ingress),
            );
            let own = target.forwards.as_deref().unwrap_or_default();
            History::of(invite, (sender, callee), own, (self.is_carrier, &filter))
        });
        let wanted = target
            .redirected
            .as_ref()
            .map_or(&[][..], |redirected| &redirected.headers);
        let looked_up = target.headers.as_deref().unwrap_or_default();
        let is_wanted = |header: &Header<'_>| {
            let name = std::str::from_utf8(header.name).unwrap_or_default();
            wanted
                .iter()
                .chain(looked_up)
                .any(|(wanted, _)| is_same_header(wanted, name))
        };
        let is_written = |header: &Header<'_>| {
            signature.replaces(header)
                || (history.is_some() && matches!(header.id, Name::Diversion | Name::HistoryInfo))
        };
        let is_refused = |header: &Header<'_>| {
            admit.facts.charge_number.is_none()
                && admit.party.trunk().is_some()
                && header.name.eq_ignore_ascii_case(b"P-Charge-Info")
        };
        writer.copy_where(invite, |header| {
            filter.allows(header)
                && !is_wanted(header)
                && !is_written(header)
                && !is_refused(header)
        });
        writer.buffer().extend_from_slice(signature.lines());
        // A transferor's Replaces that names a dialog of its own.
        let is_own = admit.ingress.is_internal() && target.party.name() == admit.party.name();
        if is_own && let Some(replaces) = invite.find(b"Replaces") {
            writer.named(b"Replaces", &[replaces]);
        }
        for (name, value) in wanted
            .iter()
            .chain(looked_up)
            .filter(|(name, _)| allows_header(self.callee, name))
            .filter(|(name, _)| !(signature.has_date() && is_same_header(name, "Date")))
        {
            writer.named(name.as_bytes(), &[value.as_bytes()]);
        }
        if let Some(history) = &history {
            history.write(writer, self.addresses, to);
        }
    }

    fn placeholder(&self, key: &str) -> Option<String> {
        let profile = self.profile;
        let plan = &self.admit.plan;
        let tenant = || profile.resources().tenants.get(plan.tenant.as_ref()?);
        match key {
            "call.id" => Some(profile.id().to_string()),
            "leg.id" => Some(format!("{}-{}", profile.id(), self.leg.number)),
            "call.from" if self.hides_caller() => Some("anonymous".to_owned()),
            "call.from" => Some(self.caller.number.to_string()),
            "call.to" => Some(plan.called.to_string()),
            "queue.name" => profile.queue_name_for(&self.leg.target.party),
            // The called trunk, or the calling trunk if the callee is a carrier.
            "trunk.name" => self
                .leg
                .target
                .party
                .trunk()
                .or(profile.caller().trunk())
                .map(ToString::to_string),
            "tenant.name" => Some(tenant()?.name.to_string()),
            "tenant.account_sid" => tenant()?.account_sid.clone(),
            _ => None,
        }
    }
}
