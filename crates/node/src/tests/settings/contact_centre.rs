//! Settings for transcoding, look-ups, streams and recording.

use trunk::Kind;

use super::Table;
use super::ladder::{CALLER, World, from_caller, response, unacknowledged};
use super::pure::{asked, call, formats, to_it};
use super::subject::Subject;

pub(super) fn tables() -> Vec<Table> {
    vec![
        transcoding(),
        lookups(),
        streams(),
        recording(),
        siprec_credentials(),
    ]
}

fn transcoding() -> Table {
    Table::new("[trunk.media]").shared(
        "transcode",
        [("'auto'", "9 101"), ("'never'", "488")],
        |subject| {
            // Without the route, the next gateway would take the call as it is.
            let route = "[[route]]\nname = 'all'\ngateways = ['it']\n";
            let mut w = subject
                .with("media.codecs = ['G722']\n")
                .with_under(Kind::Gateway, route)
                .is_called("");
            w.commit_all();
            if w.take("SIP/2.0 488").is_empty() {
                formats(&asked(&mut w).body())
            } else {
                "488".to_owned()
            }
        },
    )
}

fn lookups() -> Table {
    let ask = |setting: &str| {
        let mut w = to_it(
            &format!(
                "[[trunk]]\nname = 'it'\n{setting}targets = ['lookup:https://crm.example/route']\n"
            ),
            "",
        );
        w.commit_all();
        w.lookup_requests.pop().expect("the service is asked")
    };
    Table::new("[trunk.delivery]")
        .key(
            "lookup_timeout",
            [("'2s'", "2s"), ("'5s'", "5s")],
            move |setting| format!("{:?}", ask(setting).timeout),
        )
        .key(
            "lookup_key",
            [("1", "first key: true"), ("2", "first key: false")],
            move |setting| {
                format!(
                    "first key: {}",
                    ask(setting).signature == ask("[trunk.delivery]\nlookup_key = 1\n").signature
                )
            },
        )
}

fn streams() -> Table {
    let open = |setting: &str| {
        let mut w = to_it(
            &format!("[[trunk]]\nname = 'it'\n{setting}targets = ['stream:wss://bot.example/']\n"),
            "",
        );
        w.commit_all();
        let ok = w.take("SIP/2.0 200").pop().expect("the caller is answered");
        w.receive(CALLER, &from_caller(&ok, "ACK", 1, ""));
        w.commit_all();
        w.streams.pop().expect("the bot is called")
    };
    Table::new("[trunk.delivery]")
        .key(
            "stream_timeout",
            [("'3s'", "3s"), ("'9s'", "9s")],
            move |setting| format!("{:?}", open(setting).connect_timeout),
        )
        .key(
            "stream_key",
            [("1", "first key: true"), ("2", "first key: false")],
            move |setting| {
                format!(
                    "first key: {}",
                    open(setting).signature == open("[trunk.delivery]\nstream_key = 1\n").signature
                )
            },
        )
}

fn connect(w: &mut World) {
    let (_, ok) = unacknowledged(w);
    w.receive(CALLER, &from_caller(&ok, "ACK", 1, ""));
}

fn answered(subject: &Subject) -> World {
    let mut w = subject.calls("");
    connect(&mut w);
    w.commit_all();
    w
}

fn recorders(subject: &Subject) -> String {
    let invites = answered(subject).take("INVITE");
    invites
        .iter()
        .map(|invite| invite.to.ip().to_string())
        .collect::<Vec<_>>()
        .join(" ")
}

fn recording() -> Table {
    Table::new("[trunk.recording]")
        .shared(
            "siprec",
            [("[]", ""), ("['sip:203.0.113.7']", "203.0.113.7")],
            recorders,
        )
        .shared(
            "siprec_mode",
            [
                ("'fallback'", "203.0.113.7"),
                ("'all'", "203.0.113.7 203.0.113.8"),
            ],
            |subject| {
                recorders(
                    &subject.with("recording.siprec = ['sip:203.0.113.7', 'sip:203.0.113.8']\n"),
                )
            },
        )
        .shared(
            "siprec_srtp",
            [("true", "2 keys"), ("false", "0 keys")],
            |subject| {
                let resources = subject
                    .with("recording.siprec = ['sips:203.0.113.7']\n")
                    .as_caller();
                let over = [trunk::Transport::Udp, trunk::Transport::Tls];
                let mut w =
                    World::begun(subject.party(), CALLER, &call(""), resources, None, &over);
                connect(&mut w);
                format!(
                    "{} keys",
                    asked(&mut w).body().matches("a=crypto:1 ").count()
                )
            },
        )
        .shared(
            "file",
            [("'off'", "0 files"), ("'wav'", "1 files")],
            |subject| format!("{} files", answered(subject).attached),
        )
        .shared(
            "required",
            [("false", "0 BYE"), ("true", "2 BYE")],
            |subject| {
                let mut w = answered(&subject.with("recording.siprec = ['sip:203.0.113.7']\n"));
                let invite = asked(&mut w);
                w.receive(
                    "203.0.113.7:5060",
                    &response(&invite, "503 Service Unavailable", "r1", "", ""),
                );
                w.commit_all();
                format!("{} BYE", w.take("BYE").len())
            },
        )
}

fn siprec_credentials() -> Table {
    fn digest(subject: &Subject, other_key: &str) -> (String, bool) {
        let more =
            format!("recording.siprec = ['sip:203.0.113.7']\nsiprec_credentials.{other_key}\n");
        super::others::challenge(answered(&subject.with(&more)))
    }

    Table::new("[trunk.siprec_credentials]")
        .shared("username", [("'us'", "us"), ("'src'", "src")], |subject| {
            digest(subject, "password = 'secret'").0
        })
        .shared(
            "password",
            [("'secret'", "true"), ("'other'", "false")],
            |subject| digest(subject, "username = 'us'").1.to_string(),
        )
}
