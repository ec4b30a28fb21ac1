//! The effect of a resource file on a caller, a call or a CDR, without a node.

use std::collections::BTreeMap;
use std::time::Duration;

use call::Cdr;
use config::{Notation, Passwords, Source};
use trunk::{Identified, Name, Party, RequestOrigin, Resources, Transport};

use super::ladder::{CALLEE, CALLER, OFFER, Sent, World, connected, from_caller, invite, response};

/// The trunk under test, as a caller.
pub(super) const IT: &str = "[[trunk]]\nname = 'it'\ncaller_ids = ['+31201234567']\n";

/// The trunk that calls its number.
pub(super) const PBX: &str = "[[trunk]]\nname = 'pbx'\ncaller_ids = ['+31201234567']\n\
    [[number]]\ne164 = '+31301111111'\ntrunk = 'it'\n";

/// The trunk under test, as a callee.
pub(super) const CALLED: &str = "[[trunk]]\nname = 'it'\ndelivery.targets = ['sip:198.51.100.1:5060']\n\
    delivery.failover = ['sip:198.51.100.2:5060']\n";

/// Two carriers, of which the first is asked first.
pub(super) const CARRIERS: &str = "[[gateway]]\nname = 'carrier'\ntargets = ['sip:198.51.100.1:5060']\n\
    [[gateway]]\nname = 'second'\npriority = 20\ntargets = ['sip:198.51.100.2:5060']\n";

/// Applies a file, or returns the error that an operator would see.
pub(super) fn apply(text: &str) -> Result<Resources, String> {
    let source = Source {
        path: "test.toml".to_owned(),
        text: text.to_owned(),
    };
    let set = config::read_resources(&[source], Notation::Toml, &Passwords::Refuse);
    let set = set.unwrap_or_else(|problems| panic!("{problems:#?} in\n{text}"));
    let seal = auth::Seal::new(&[7; 16]);
    let kept = set
        .resources
        .into_iter()
        .map(|resource| resource.with_passwords_protected("sbc.example", &seal))
        .collect();
    let mut resources = Resources::default();
    resources.apply(kept).map_err(|error| error.to_string())?;
    Ok(resources)
}

pub(super) fn resources(text: &str) -> Resources {
    apply(text).unwrap_or_else(|error| panic!("{error} in\n{text}"))
}

pub(super) fn trunk(name: &str) -> Party {
    Party::Trunk {
        name: Name::new(name).unwrap(),
        account: None,
    }
}

pub(super) fn gateway(name: &str) -> Party {
    Party::Gateway {
        name: Name::new(name).unwrap(),
    }
}

/// The properties of a request that identify its sender.
pub(super) struct Asked {
    pub(super) source: &'static str,
    pub(super) called: &'static str,
    pub(super) username: Option<&'static str>,
}

/// A call from the network of `it` to our port 5060, by UDP.
pub(super) const ASKED: Asked = Asked {
    source: CALLER,
    called: "+31301111111",
    username: None,
};

/// The party that a node identifies as the sender of a request.
pub(super) fn who(text: &str, asked: &Asked) -> String {
    let hosts = BTreeMap::from([(
        "pbx.example.com".to_owned(),
        vec!["192.0.2.1".parse().unwrap()],
    )]);
    let header = |name: &str| (name == "X-Account").then_some("sid-1");
    let identified = resources(text).with_hosts(hosts).identify(&RequestOrigin {
        source: asked.source.parse().unwrap(),
        transport: Transport::Udp,
        local_port: 5060,
        request_user: asked.called,
        request_host: "acme.example",
        from_host: "pbx.example.com",
        username: asked.username,
        header: &header,
        is_certified_as: &|name| name == "pbx.example.com",
    });
    match identified {
        Identified::Trunk { trunk, .. } => format!("trunk {}", trunk.name),
        Identified::Claimed { trunk, .. } => format!("an account of {}", trunk.name),
        Identified::Gateway { gateway } => format!("gateway {}", gateway.name),
        Identified::Challenge { .. } => "challenged".to_owned(),
        Identified::Refuse(reject) => format!("refused by {}", reject.rule()),
        Identified::Unknown => "nobody".to_owned(),
    }
}

/// `it` makes a call.
pub(super) fn from_it(text: &str, lines: &str) -> World {
    World::by(trunk("it"), CALLER, &call(lines), resources(text))
}

/// Another trunk calls a number of `it`.
pub(super) fn to_it(text: &str, lines: &str) -> World {
    World::by(
        trunk("pbx"),
        CALLER,
        &call(lines),
        resources(&format!("{text}{PBX}")),
    )
}

/// An INVITE with these lines, whose caller has PCMA, PCMU, G.729 and telephone-events.
pub(super) fn call(lines: &str) -> String {
    invite(&OFFER.replace("8 0 101", "8 0 18 101"), lines)
}

/// The last message sent other than an ACK, and its destination.
pub(super) fn last(w: &mut World) -> String {
    w.commit_all();
    let sent = w
        .sent
        .drain(..)
        .rfind(|sent| !sent.start().starts_with("ACK"));
    let Some(sent) = sent else {
        return "nothing".to_owned();
    };
    let start = sent
        .start()
        .strip_prefix("SIP/2.0 ")
        .unwrap_or(sent.start());
    format!(
        "{} to {}",
        start.split(' ').next().unwrap_or_default(),
        sent.to.ip()
    )
}

/// The INVITE that went out last.
pub(super) fn asked(w: &mut World) -> Sent {
    w.commit_all();
    w.take("INVITE").pop().expect("somebody is called")
}

/// The last callee responds with this status.
pub(super) fn answered(w: &mut World, status: &str, lines: &str) -> String {
    let invite = asked(w);
    w.sent.clear();
    w.receive(
        &invite.to.to_string(),
        &response(&invite, status, "b1", lines, ""),
    );
    last(w)
}

/// The same, after it has rung.
pub(super) fn rung_and_answered(w: &mut World, status: &str, lines: &str) -> String {
    let invite = asked(w);
    for (status, lines) in [("180 Ringing", ""), (status, lines)] {
        w.commit_all();
        w.sent.clear();
        w.receive(
            &invite.to.to_string(),
            &response(&invite, status, "b1", lines, ""),
        );
    }
    last(w)
}

/// The number that a message shows as its caller's.
pub(super) fn shown(invite: &Sent) -> String {
    let from = invite.get("From");
    from.split("sip:")
        .nth(1)
        .and_then(|rest| rest.split('@').next())
        .unwrap_or_default()
        .to_owned()
}

/// The audio formats of an SDP body.
pub(super) fn formats(body: &str) -> String {
    let line = body
        .lines()
        .find(|line| line.starts_with("m=audio "))
        .unwrap_or_default();
    line.split("RTP/AVP ").nth(1).unwrap_or_default().to_owned()
}

/// The record of a call that lasted for so long, with its price.
pub(super) fn record(mut w: World, seconds: u64) -> Cdr {
    let (_, ok) = connected(&mut w);
    w.after(Duration::from_secs(seconds));
    w.receive(CALLER, &from_caller(&ok, "BYE", 2, ""));
    let bye = w.take("BYE").pop().expect("the callee hears of it");
    w.receive(CALLEE, &response(&bye, "200 OK", "", "", ""));
    w.commit_all();
    let mut record = w.cdrs.first().expect("it has ended").clone();
    record.rate(&w.context.resources);
    record
}
