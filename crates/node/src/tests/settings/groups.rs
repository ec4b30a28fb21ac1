//! Settings of groups and their members.

use cluster::{MemberStatus, Presence, SetPresence};
use machine::WallTime;
use trunk::{Kind, Name, Scope};

use super::super::Bench;
use super::super::bench::{SDP, header, request};
use super::Table;
use super::at_node::{self, SignIn, play};
use super::pure::resources;

pub(super) fn tables() -> Vec<Table> {
    vec![group(), member(), account()]
}

/// The number that the bench calls leads to the group `all`, of which `b` is a member.
const COMMON: &str = "
    [[trunk]]
    name = 'it'
    media.mode = 'direct'
    [[number]]
    e164 = '+493012345678'
    trunk = 'it'
    delivery = ['group:all']
    [[member]]
    name = 'b'
    trunk = 'it'
    target = 'sip:b@AT-IT'
    groups = ['all']
";
const ALL: &str = "[[group]]\nname = 'all'\n";
/// The keys of the member under test.
const A: [&str; 4] = [
    "name = 'a'\n",
    "trunk = 'it'\n",
    "target = 'sip:a@AT-IT'\n",
    "groups = ['all']\n",
];

fn group() -> Table {
    Table::new("[[group]]")
        .key(
            "name",
            [("'all'", "true"), ("'other'", "false")],
            |setting| resources(setting).contains(Kind::Group, "all").to_string(),
        )
        .key("tenant", [("'x'", "x"), ("'y'", "y")], |setting| {
            let all = resources(&format!(
                "tenant = [{{ name = 'x' }}, {{ name = 'y' }}]\n{setting}name = 'all'"
            ));
            all.tenant_of_scope(&Scope::Group(name("all")))
                .expect("it has one")
                .to_string()
        })
        .key(
            "strategy",
            [("'in-order'", "aaaa"), ("'fewest-calls'", "abab")],
            |setting| callees(&format!("{setting}name = 'all'\n[[member]]\n")),
        )
        .key(
            "hunt",
            [("false", "486"), ("true", "200")],
            after_busy_member,
        )
}

fn member() -> Table {
    let in_order = |setting: &str| callees(&format!("{ALL}{setting}"));
    Table::new("[[member]]")
        .key("name", [("'a'", "aaaa"), ("'c'", "bbbb")], in_order)
        .key(
            "display_name",
            [("'Anna'", "a Anna"), ("'Bert'", "a Bert")],
            |setting| {
                let all = resources(&format!(
                    "[[trunk]]\nname = 'it'\n{setting}name = 'a'\ntrunk = 'it'"
                ));
                let member = all.get(Kind::Member, "a").expect("it is stored");
                member.labels().collect::<Vec<_>>().join(" ")
            },
        )
        .key(
            "trunk",
            [("'it'", "aaaa"), ("'full'", "bbbb")],
            move |setting| {
                in_order(&format!(
                    "[[trunk]]\nname = 'full'\nlimits.concurrent = 0\n{setting}"
                ))
            },
        )
        .key(
            "target",
            [("'sip:x@AT-IT'", "xxxx"), ("'account:1'", "bbbb")],
            in_order,
        )
        .key("groups", [("['all']", "aaaa"), ("[]", "bbbb")], in_order)
        .key("concurrent", [("1", "abbb"), ("2", "aabb")], in_order)
        .key("weight", [("1", "abab"), ("3", "abaa")], |setting| {
            callees(&format!("{ALL}strategy = 'by-weight'\n{setting}"))
        })
        .key("priority", [("1", "aaaa"), ("2", "bbbb")], in_order)
        .key("agent", [("false", "aaaa"), ("true", "bbbb")], in_order)
        .key("wrap_up", [("'1m'", "60s"), ("'2m'", "120s")], |setting| {
            rest_after_call(setting, true)
        })
        .key("retry", [("'1m'", "60s"), ("'2m'", "120s")], |setting| {
            rest_after_call(setting, false)
        })
        .key(
            "pause_after",
            [("1", "paused"), ("2", "ready")],
            |setting| after_call(setting, false, |status| status.presence.word().to_owned()),
        )
        .key(
            "time_zone",
            [("'UTC'", "0"), ("'America/New_York'", "-1")],
            |setting| {
                let all = resources(&format!(
                    "[[trunk]]\nname = 'it'\n{setting}name = 'a'\ntrunk = 'it'\nagent = true"
                ));
                all.members[&name("a")]
                    .time_zone
                    .day_at(WallTime(0))
                    .0
                    .to_string()
            },
        )
}

fn account() -> Table {
    let signs_in = |keys: String| {
        let trunk = "[[trunk]]\nname = 'it'\naccess.networks = ['127.0.0.8/32']\naccess.auth = ['digest']\nmedia.mode = 'direct'";
        let text = format!("{trunk}\n[[member]]\nname = 'a'\ntrunk = 'it'\n{keys}\n");
        at_node::signs_in(&text, SignIn::Usual)
    };
    Table::new("[member.account]")
        .key(
            "username",
            [("'it'", "100"), ("'else'", "407")],
            move |setting| signs_in(format!("{setting}password = 'secret'")),
        )
        .key(
            "password",
            [("'secret'", "100"), ("'other'", "407")],
            move |setting| signs_in(format!("{setting}username = 'it'")),
        )
}

fn name(text: &str) -> Name {
    Name::new(text).expect("a name")
}

/// Completes a text that ends within the table of the member under test.
fn file(text: &str) -> String {
    let (_, own) = text
        .rsplit_once("[[member]]")
        .expect("the table of a member");
    let is_missing = |line: &&str| {
        line.split_once('=')
            .is_some_and(|(key, _)| !own.contains(key))
    };
    let rest: String = A.into_iter().filter(is_missing).collect();
    format!("{COMMON}{text}{rest}")
}

async fn call(bench: &Bench, id: &str) {
    let invite = request(
        "INVITE",
        id,
        1,
        bench.caller.at,
        "<sip:+493012345678@127.0.0.1>",
        SDP,
    );
    bench.caller.send(bench.sip, &invite).await;
}

/// The users at which four calls ring.
fn callees(text: &str) -> String {
    play(&file(text), async |bench, peer| {
        let mut invites: Vec<String> = Vec::new();
        for id in ["one", "two", "three", "four"] {
            call(bench, id).await;
            let mut invite = peer.expect("INVITE ").await;
            while invites.contains(&invite) {
                invite = peer.expect("INVITE ").await;
            }
            peer.refuse(bench.sip, &invite, "100 Trying", "").await;
            invites.push(invite);
        }
        invites
            .iter()
            .filter_map(|invite| invite.strip_prefix("INVITE sip:")?.chars().next())
            .collect()
    })
}

/// The final status of a call whose first member is busy, and whose second answers.
fn after_busy_member(setting: &str) -> String {
    let text = file(&format!("{setting}name = 'all'\n[[member]]\n"));
    play(&text, async |bench, peer| {
        call(bench, "one").await;
        let first = peer.expect("INVITE sip:a").await;
        peer.refuse(bench.sip, &first, "486 Busy Here", "").await;
        tokio::select! {
            _ = bench.caller.expect("SIP/2.0 486") => return "486".to_owned(),
            second = peer.expect("INVITE sip:b") => peer.answer(bench.sip, &second, "200 OK", SDP).await,
        }
        bench.caller.expect("SIP/2.0 200").await;
        "200".to_owned()
    })
}

/// How long an agent rests after it has answered or refused a call.
fn rest_after_call(setting: &str, answers: bool) -> String {
    after_call(setting, answers, |status| {
        let rest = status.rests_until.zip(status.since);
        format!(
            "{:?}",
            rest.map(|(until, since)| until.since(since))
                .expect("it rests")
        )
    })
}

/// Describes an agent that has answered or refused a call.
fn after_call(setting: &str, answers: bool, describe: fn(&MemberStatus) -> String) -> String {
    let text = file(&format!("{ALL}{setting}agent = true\n"));
    play(&text, async |bench, peer| {
        let cluster = bench.node.cluster();
        let ready = SetPresence {
            member: name("a"),
            presence: Presence::Ready,
        };
        cluster
            .set_presence(ready)
            .await
            .expect("not fenced")
            .expect("a known member");
        call(bench, "one").await;
        let invite = peer.expect("INVITE ").await;
        if answers {
            peer.answer(bench.sip, &invite, "200 OK", SDP).await;
            let ok = bench.caller.expect("SIP/2.0 200").await;
            for (method, cseq) in [("ACK", 1), ("BYE", 2)] {
                let next = request(method, "one", cseq, bench.caller.at, header(&ok, "To"), "");
                bench.caller.send(bench.sip, &next).await;
            }
        } else {
            peer.refuse(bench.sip, &invite, "486 Busy Here", "").await;
        }
        let resting = || {
            let status = cluster.read(|state| state.member_status(&name("a")));
            status.filter(|status| status.rests_until.is_some())
        };
        bench.until("the agent rests", || resting().is_some()).await;
        describe(&resting().expect("it rests for seconds"))
    })
}
