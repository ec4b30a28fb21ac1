//! A SIPREC recorder (RFC 7866).

use machine::Instant;

use super::voice::Receiver;
use super::{Hosts, PASSWORD};
use crate::parties::agent::{Agent, Audio, Message, is_authorized};
use crate::world::plan::Device;
use crate::world::plan::numbers::Number;
use crate::world::plan::script::Feature;

/// The recording sessions of one tenant.
#[derive(Default)]
pub(crate) struct Recorder {
    pub sessions: Vec<Session>,
}

/// One dialog with two streams.
pub(crate) struct Session {
    /// The conversation that its metadata names.
    pub conversation: Option<u8>,
    /// The id of the recorded call, with which a node's tags begin.
    pub call: String,
    pub is_acknowledged: bool,
    pub is_ended: bool,
    pub tracks: [Receiver; 2],
    dialog: usize,
    ports: [Audio; 2],
}

impl Recorder {
    /// Responds to the requests that have arrived: with 503 while it fails.
    pub fn respond(&mut self, agent: &mut Agent, hosts: &Hosts, is_failing: bool) {
        for dialog in 0..agent.dialogs.len() {
            while let Some(request) = agent.dialogs[dialog].take() {
                if !is_failing && let Some((status, field)) = demand(hosts, &request) {
                    let mut response = agent.response(dialog, status);
                    response.set(&field);
                    agent.send(dialog, &response);
                    continue;
                }
                let is_new = self.sessions.iter().all(|session| session.dialog != dialog);
                if is_new && request.name() == "INVITE" && !request.has_to_tag() && !is_failing {
                    self.sessions.push(Session::new(agent, dialog, &request));
                }
                match (
                    request.name(),
                    self.sessions
                        .iter_mut()
                        .find(|session| session.dialog == dialog),
                ) {
                    _ if request.status().is_some() => {}
                    ("ACK", Some(session)) => session.is_acknowledged = true,
                    ("ACK", None) => {}
                    ("BYE", Some(session)) => {
                        session.is_ended = true;
                        agent.respond(dialog, 200);
                    }
                    _ if is_failing => agent.respond(dialog, 503),
                    (_, Some(session)) => session.accept(agent, &request),
                    (_, None) => agent.respond(dialog, 481),
                }
            }
        }
    }

    pub fn receive_audio(&mut self, now: Instant) {
        for session in &mut self.sessions {
            for (track, port) in session.tracks.iter_mut().zip(&mut session.ports) {
                track.receive(now, port);
            }
        }
    }
}

/// The status and the header field of a redirect or a challenge, if the request gets one.
fn demand(hosts: &Hosts, request: &Message) -> Option<(u16, String)> {
    let is_initial = request.name() == "INVITE" && !request.has_to_tag();
    if hosts.has(Feature::RecorderRedirects) && is_initial && request.user() != "member" {
        return Some((
            302,
            format!("Contact: <{}>", hosts.uri(Device::Recorder, "member")),
        ));
    }
    // The nonce changes within the dialog, so later requests are challenged too.
    let nonce = if is_initial { "first" } else { request.name() };
    let is_challenged = hosts.has(Feature::RecorderChallenges)
        && matches!(request.name(), "INVITE" | "BYE")
        && !is_authorized(request, "Authorization", nonce, PASSWORD);
    is_challenged.then(|| {
        (
            401,
            format!(r#"WWW-Authenticate: Digest realm="recorder", nonce="{nonce}", qop="auth""#),
        )
    })
}

impl Session {
    fn new(agent: &mut Agent, dialog: usize, invite: &Message) -> Session {
        let tag = invite
            .header("From")
            .split_once(";tag=")
            .unwrap_or_default()
            .1;
        let number = Number::find(invite.text());
        if let Some(number) = number {
            // Only the metadata has a number, and the invariants need one in each message.
            agent.dialogs[dialog].extend_tag(&number.to_string());
        }
        let open = |()| {
            let mut port = agent.open_audio();
            port.describe("8 0 101");
            port
        };
        Session {
            conversation: number.map(|number| number.conversation),
            call: tag.chars().take(16).collect(),
            is_acknowledged: false,
            is_ended: false,
            tracks: Default::default(),
            dialog,
            ports: [(); 2].map(open),
        }
    }

    fn accept(&mut self, agent: &mut Agent, request: &Message) {
        let mut response = agent.response(self.dialog, 200);
        response.set_body("");
        if !request.sdp_line("m=").is_empty() {
            let stream =
                |port: &Audio| format!("m=audio {} RTP/AVP 8 0\na=recvonly\n", port.local().port());
            let streams: String = self.ports.iter().map(stream).collect();
            response.set_body(&agent.dialogs[self.dialog].audio.session(&streams));
        }
        agent.send(self.dialog, &response);
    }
}
