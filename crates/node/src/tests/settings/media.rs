//! Settings for media, timers and probing.

use std::time::Duration;
use trunk::Transport;

use machine::{Instant, Machine as _, Rng};
use trunk::prober::{Input, Output, Prober};

use super::Table;
use super::at_node;
use super::ladder::{
    ANSWER, CALLEE, CALLER, CONTACT, ELSEWHERE, OFFER, World, connected, from_caller, invite, invited,
    response, ringing, with_lines,
};
use super::pure::{CALLED, CARRIERS, IT, asked, call, formats, from_it, last, resources, to_it, trunk};

pub(super) fn tables() -> Vec<Table> {
    vec![audio(), ways(), timers(), waits(), probe(), transfer()]
}

fn audio() -> Table {
    let offered = |it: &str| formats(&asked(&mut to_it(&format!("{CALLED}{it}"), "")).body());
    Table::new("[trunk.media]")
        .key("mode", [("'anchored'", "203.0.113.1"), ("'direct'", "192.0.2.1")], |it| {
            let carrier =
                "[[gateway]]\nname = 'carrier'\ntargets = ['sip:198.51.100.1']\nmedia.mode = 'direct'\n";
            let body = asked(&mut from_it(&format!("{IT}{it}{carrier}"), "")).body();
            body.lines().find_map(|line| line.strip_prefix("c=IN IP4 ")).unwrap_or_default().to_owned()
        })
        .key("codecs", [("['PCMA']", "8 101"), ("['PCMU']", "0 101")], offered)
        .key("dtmf", [("'rfc4733'", "8 0 18 101"), ("'inband'", "8 0")], offered)
        .key("dtmf_relaxed", [("false", "relaxed: false"), ("true", "relaxed: true")], |it| {
            let offer = OFFER.replace(" 101\r\na=rtpmap:101 telephone-event/8000", "");
            let resources = resources(&format!("{IT}{it}{CARRIERS}"));
            let mut w = World::by(trunk("it"), CALLER, &invite(&offer, ""), resources);
            let asked = ringing(&mut w);
            let answer = ANSWER.replace("AVP 8\r\n", "AVP 8 101\r\na=rtpmap:101 telephone-event/8000\r\n");
            w.receive(CALLEE, &response(&asked, "200 OK", "b1", CONTACT, &answer));
            w.commit_all();
            let digits = w.entry.and_then(|entry| entry.digits).expect("they are converted");
            format!("{:?}", digits.ingress)
                .split(", ")
                .last()
                .unwrap_or_default()
                .trim_end_matches(" }")
                .to_owned()
        })
        .key("srtp", [("'optional'", "INVITE to 198.51.100.1"), ("'required'", "488 to 192.0.2.1")], |it| {
            last(&mut from_it(&format!("{IT}{it}{CARRIERS}"), ""))
        })
        .key("t38", [("true", "INVITE to 198.51.100.1"), ("false", "488 to 192.0.2.1")], |it| {
            last(&mut offers_fax(it))
        })
        .key("t38_9600", [("false", "14400"), ("true", "9600")], |it| {
            let body = offers_fax(it).take("INVITE").pop().expect("the offer is passed on").body();
            body.lines().find_map(|line| line.strip_prefix("a=T38MaxBitRate:")).unwrap_or_default().to_owned()
        })
        .key("srtp_as_avp", [("false", "RTP/SAVP"), ("true", "RTP/AVP")], |it| {
            let mut w = World::under_tls(&invite(OFFER, ""), |_, gateway| {
                let read = resources(&format!("{IT}{it}"));
                gateway.settings.media = read.trunks.get("it").expect("it is there").media.clone();
            });
            let body = invited(&mut w).body();
            assert!(body.contains("a=crypto:"));
            body.split_whitespace().find(|word| word.starts_with("RTP/")).unwrap_or_default().to_owned()
        })
        .key("srtp_with_tls", [("false", "INVITE to 198.51.100.1"), ("true", "488 to 192.0.2.1")], |it| {
            let (resources, over) =
                (resources(&format!("{IT}{it}{CARRIERS}")), [Transport::Tls, Transport::Udp]);
            last(&mut World::begun(trunk("it"), CALLER, &call(""), resources, None, &over))
        })
}

/// A call from `it` that is changed to T.38.
fn offers_fax(it: &str) -> World {
    let mut w = from_it(&format!("{IT}{it}{CARRIERS}"), "");
    let (_, ok) = connected(&mut w);
    let head = OFFER.split("m=").next().unwrap_or_default().replace("a 1 1", "a 1 2");
    let fax = format!("{head}m=image 4002 udptl t38\r\na=T38FaxVersion:0\r\na=T38MaxBitRate:14400\r\n");
    w.receive(CALLER, &from_caller(&ok, "INVITE", 2, &fax));
    w.commit_all();
    w.sent.retain(|sent| !sent.start().starts_with("SIP/2.0 100"));
    w
}

fn ways() -> Table {
    const AT: &str = "[[trunk]]\nname = 'it'\ncaller_ids = ['+31201234567']\n\
        access.networks = ['127.0.0.8/32']\naccess.auth = ['address']\n";
    Table::new("[trunk.media]")
        .key("ports", [("'15000-15099'", "15000"), ("'16000-16099'", "16000")], |it| {
            at_node::port(&format!("{AT}{it}"))
        })
        .key("nat", [("'auto'", "192.0.2.1:5070"), ("'always'", "192.0.2.1:40123")], |it| {
            let invite = call("").replace("UDP 192.0.2.1:5060", "UDP 192.0.2.1:5070");
            let resources = resources(&format!("{IT}{it}{CARRIERS}"));
            let mut w = World::by(trunk("it"), "192.0.2.1:40123", &invite, resources);
            w.commit_all();
            w.take("SIP/2.0 100").pop().expect("it is heard").to.to_string()
        })
        .key("silence", [("'10s'", "10s"), ("'3s'", "3s")], |it| {
            let mut w = from_it(&format!("{IT}{it}{CARRIERS}"), "");
            connected(&mut w);
            format!("{:?}", w.entry.and_then(|entry| entry.silence).expect("it is watched"))
        })
        .key("timeout", [("'1m'", "0 BYE"), ("'10s'", "2 BYE")], |it| {
            let mut w = from_it(&format!("{IT}{it}{CARRIERS}"), "");
            connected(&mut w);
            w.after(Duration::from_secs(10));
            format!("{} BYE", w.take("BYE").len())
        })
        .key("reinvite", [("'yes'", "told"), ("'never'", "not told")], |it| {
            let mut w = from_it(&format!("{IT}{it}{CARRIERS}"), "");
            connected(&mut w);
            w.adopt_at(ELSEWHERE);
            w.commit_all();
            let is_told = w.take("INVITE").iter().any(|sent| sent.to.to_string() == CALLER);
            if is_told { "told" } else { "not told" }.to_owned()
        })
}

fn timers() -> Table {
    let wanted = |it: &str| {
        let header = asked(&mut to_it(&format!("{CALLED}{it}"), "")).get("Session-Expires");
        header.split(';').next().unwrap_or_default().to_owned()
    };
    Table::new("[trunk.timers]")
        .key("session", [("'off'", ""), ("'required'", "1800")], wanted)
        .key("session_expires", [("1800", "1800"), ("600", "600")], wanted)
        .key("min_se", [("90", "INVITE to 198.51.100.1"), ("600", "422 to 192.0.2.1")], |it| {
            let lines = "Supported: timer\r\nSession-Expires: 300\r\n";
            last(&mut from_it(&format!("{IT}{it}{CARRIERS}"), lines))
        })
        .key(
            "refresh",
            [("'update'", "UPDATE to 198.51.100.1"), ("'reinvite'", "INVITE to 198.51.100.1")],
            |it| {
                let mut w = to_it(&format!("{CALLED}{it}"), "");
                let asked = ringing(&mut w);
                let lines = format!(
                    "{CONTACT}Supported: timer\r\nAllow: INVITE, UPDATE\r\nSession-Expires: 600;refresher=uac\r\n"
                );
                w.receive(CALLEE, &response(&asked, "200 OK", "b1", &lines, ANSWER));
                w.commit_all();
                let ok = w.take("SIP/2.0 200").pop().expect("the caller's 200");
                w.receive(CALLER, &from_caller(&ok, "ACK", 1, ""));
                w.commit_all();
                w.sent.clear();
                w.after(Duration::from_secs(301));
                last(&mut w)
            },
        )
}

fn transfer() -> Table {
    let cases = [("'pass'", "REFER to 198.51.100.1"), ("'local'", "NOTIFY to 192.0.2.1")];
    Table::new("[trunk.transfer]").key("mode", cases, |it| {
        let methods = "access.methods = ['INVITE', 'BYE', 'REFER', 'NOTIFY']\n";
        let carrier = "[[gateway]]\nname = 'carrier'\ntargets = ['sip:198.51.100.1:5060']\n";
        let mut w = from_it(&format!("{IT}{methods}{it}{carrier}{methods}"), "");
        let (_, ok) = connected(&mut w);
        let refer = with_lines(&from_caller(&ok, "REFER", 2, ""), "Refer-To: <tel:+31302222222>\r\n");
        w.receive(CALLER, &refer);
        last(&mut w)
    })
}

fn waits() -> Table {
    Table::new("[trunk.timers]")
        .key("ring", [("'1m'", "nothing"), ("'10s'", "408 to 192.0.2.1")], |it| {
            let mut w = to_it(&format!("{CALLED}{it}"), "");
            ringing(&mut w);
            w.after(Duration::from_secs(11));
            last(&mut w)
        })
        .key("no_response", [("'10s'", "INVITE to 198.51.100.1"), ("'2s'", "INVITE to 198.51.100.2")], |it| {
            let mut w = to_it(&format!("{CALLED}{it}"), "");
            invited(&mut w);
            w.after(Duration::from_secs(3));
            last(&mut w)
        })
        .key("progress", [("'1m'", "nothing"), ("'8s'", "INVITE to 198.51.100.2")], |it| {
            let mut w = to_it(&format!("{CALLED}{it}"), "");
            let invite = invited(&mut w);
            // A repeated 100 does not start the time again.
            for _ in 0..2 {
                w.receive(CALLEE, &response(&invite, "100 Trying", "", "", ""));
                w.sent.clear();
                w.after(Duration::from_secs(5));
            }
            last(&mut w)
        })
}

fn probe() -> Table {
    Table::new("[trunk.probe]")
        .key("interval", [("'10s'", "6 times a minute"), ("'0s'", "never")], |it| {
            let Some(mut prober) = prober(it, false) else { return "never".to_owned() };
            let mut asked = 0;
            while let Some(at) =
                prober.poll_timeout().filter(|at| *at < Instant::ZERO + Duration::from_secs(60))
            {
                prober.handle_timeout(at);
                asked += std::iter::from_fn(|| prober.poll_output()).filter(|it| *it == Output::Ask).count();
                prober.handle(at, Input::Answered(200));
            }
            format!("{asked} times a minute")
        })
        .key("down_after", [("1", "after 1"), ("3", "after 3")], |it| turns(it, false, Input::Silent))
        .key("up_after", [("1", "after 1"), ("3", "after 3")], |it| turns(it, true, Input::Answered(200)))
}

/// The prober of the target of `it`, if there is one.
fn prober(it: &str, is_down: bool) -> Option<Prober> {
    let resources =
        resources(&format!("[[trunk]]\nname = 'it'\ndelivery.targets = ['sip:198.51.100.1']\n{it}"));
    let probed = resources.probed().values().next()?;
    Some(Prober::start(Instant::ZERO, probed.probe.clone(), is_down, Rng::seeded([1; 32])))
}

/// After how many answers of this kind the target counts as down, or as up again.
fn turns(it: &str, is_down: bool, input: Input) -> String {
    let mut prober = prober(it, is_down).expect("it is watched");
    for asked in 1..=10 {
        let at = prober.poll_timeout().expect("it is asked again");
        prober.handle_timeout(at);
        prober.handle(at, input);
        if std::iter::from_fn(|| prober.poll_output()).any(|it| it != Output::Ask) {
            return format!("after {asked}");
        }
    }
    "never".to_owned()
}
