//! Calls are shared among the members of a group: PBXs, and the agents of queues.

use std::time::Duration;

use cluster::Presence;
use tests::ladder::{Ladder, Leg, Peer, node_sip};

/// It leads to the group `support` without a queue.
const DIRECT: &str = "+31201110000";
const SUPPORT: &str = "+31201110001";
const SALES: &str = "+31201110002";

const PARTIES: &str = "
    [[trunk]]
    name = 'desk'
    access.networks = ['192.0.2.0/24']
    access.methods = ['INVITE', 'BYE', 'OPTIONS', 'REFER', 'NOTIFY']
    [[gateway]]
    name = 'carrier'
    targets = ['sip:198.51.100.1:5060']
    networks = ['198.51.100.0/24']";

const GROUPS: &str = "
    group = [{ name = 'support' }, { name = 'sales' }]
    member = [
        { name = 'anna', trunk = 'desk', target = 'sip:192.0.2.1', groups = ['support', 'sales'], agent = true },
        { name = 'bert', trunk = 'desk', target = 'sip:192.0.2.2', groups = ['support'], agent = true },
    ]
    flow = [
        { name = 'support', steps = [{ queue = { targets = ['group:support'], ring = '15s' } }] },
        { name = 'sales', steps = [{ queue = { targets = ['group:sales'] } }] },
    ]
    number = [
        { e164 = '+31201110000', trunk = 'desk', delivery = ['group:support'] },
        { e164 = '+31201110001', trunk = 'desk', delivery = ['flow:support'] },
        { e164 = '+31201110002', trunk = 'desk', delivery = ['flow:sales'] },
    ]";

/// A cluster in which these agents are logged in.
fn with_agents(ready: &[&str]) -> Ladder {
    let ladder = Ladder::new(1, &format!("{GROUPS}{PARTIES}"));
    for agent in ready {
        ladder.set_presence(agent, Presence::Ready);
    }
    ladder
}

/// A cluster whose two members are PBXs with one channel each.
fn with_pbxs() -> Ladder {
    let groups = GROUPS.replace("agent = true", "concurrent = 1");
    Ladder::new(1, &format!("{groups}{PARTIES}"))
}

/// The carrier, anna and bert.
fn peers(ladder: &Ladder) -> [Peer<'_>; 3] {
    ["198.51.100.1", "192.0.2.1", "192.0.2.2"].map(|address| ladder.udp(address))
}

#[track_caller]
fn join<'a>(ladder: &Ladder, carrier: Peer<'a>, number: &str) -> Leg<'a> {
    let caller = carrier.calls(number).receives(200).sends("ACK");
    ladder.wait(Duration::from_millis(300));
    caller
}

/// The agent is called within a second, and talks with this caller of a queue.
#[track_caller]
fn serves<'a>(agent: Peer<'a>, caller: Leg<'_>) -> Leg<'a> {
    let leg = agent.within(1).is_called().responds(200).receives("ACK");
    caller.receives_nothing(1).packets();
    leg.talks_with(caller)
}

#[test]
fn a_call_fails_over_to_each_pbx_once_and_then_to_the_next_entry() {
    let ladder = with_pbxs();
    let [carrier, anna, bert] = peers(&ladder);
    let caller = carrier.calls(DIRECT);
    assert_eq!(anna.is_called().responds(503).first().user(), DIRECT);
    bert.is_called().responds(502);
    caller.receives(502);

    ladder.set("trunk desk", "delivery.failover = ['sip:192.0.2.3']");
    let spare = ladder.udp("192.0.2.3");
    let caller = carrier.calls(DIRECT);
    anna.is_called().responds(503);
    bert.is_called().responds(503);
    spare.answers(caller).hangs_up_on(caller);
    ladder.all_is_over_and_recorded(2);
}

#[test]
fn a_paused_pbx_keeps_its_call_and_gets_no_other() {
    let ladder = with_pbxs();
    ladder.set(&format!("number {SALES}"), "delivery = ['member:anna']");
    let [carrier, anna, bert] = peers(&ladder);
    let caller = carrier.calls(SALES);
    let callee = anna.answers(caller);
    bert.answers(carrier.calls(DIRECT));
    carrier.calls(DIRECT).receives(486);
    carrier.calls(SALES).receives(486);
    ladder.set_presence("anna", Presence::Paused);
    caller.talks_with(callee).hangs_up_on(callee);
    carrier.calls(DIRECT).receives(486);
    carrier.calls(SALES).receives(480).last().lacks("anna");
    ladder.set_presence("anna", Presence::Ready);
    anna.answers(carrier.calls(DIRECT));
}

#[test]
fn media_is_direct_only_while_all_members_are_on_the_direct_trunk() {
    let ladder = with_pbxs();
    ladder.set("trunk desk", "media.mode = 'direct'");
    let [carrier, anna, bert] = peers(&ladder);
    let callers_address = "c=IN IP4 198.51.100.1";
    anna.answers(carrier.calls(DIRECT))
        .first()
        .has(callers_address);
    ladder.add("trunk = [{ name = 'branch' }]");
    ladder.set("member bert", "trunk = 'branch'");
    bert.answers(carrier.calls(DIRECT))
        .first()
        .lacks(callers_address);
}

#[test]
fn a_pbx_that_ignores_its_probes_is_the_last_resort() {
    let ladder = with_pbxs();
    ladder.set("trunk desk", "probe.interval = '2s'");
    let [carrier, bert] = ["198.51.100.1", "192.0.2.2"].map(|address| ladder.udp(address));
    ladder.wait(Duration::from_secs(15));
    bert.within(1).answers(carrier.calls(DIRECT));
    let anna = ladder.udp("192.0.2.1");
    anna.within(1).answers(carrier.calls(DIRECT));
}

#[test]
fn a_queue_pauses_after_all_its_pbxs_have_refused() {
    let ladder = with_pbxs();
    let [carrier, anna, bert] = peers(&ladder);
    join(&ladder, carrier, SUPPORT);
    anna.is_called().responds(486);
    bert.is_called().responds(486);
    assert!(anna.within(4).next_call().is_none());
    anna.within(2).is_called();
}

#[test]
fn an_agent_serves_the_longest_wait_of_its_queues_after_each_wrap_up() {
    let ladder = with_agents(&[]);
    ladder.set("member anna", "wrap_up = '3s'");
    let [carrier, anna, bert] = peers(&ladder);
    let callers = [SUPPORT, SALES, SUPPORT].map(|number| join(&ladder, carrier, number));
    anna.is_not_called();
    ladder.set_presence("anna", Presence::Ready);
    for caller in callers {
        serves(anna, caller).hangs_up_on(caller);
        ladder.wait(Duration::from_millis(1_800));
        anna.is_not_called();
    }
    bert.is_not_called();
    ladder.all_is_over_and_recorded(3);
}

#[test]
fn an_agent_that_misses_a_call_rests_and_delays_nobody() {
    let ladder = with_agents(&["anna"]);
    let [carrier, anna, bert] = peers(&ladder);
    let first = join(&ladder, carrier, SUPPORT);
    join(&ladder, carrier, SALES);
    anna.is_called().responds(486);
    assert!(anna.within(9).next_call().is_none());
    anna.within(2)
        .is_called()
        .responds(180)
        .within(16)
        .receives("CANCEL");
    ladder.wait(Duration::from_millis(200));
    ladder.set_presence("bert", Presence::Ready);
    serves(bert, first);
    anna.is_not_called();
}

#[test]
fn a_menu_that_goes_on_frees_the_agent_that_has_missed_its_call() {
    let ladder = with_agents(&["anna"]);
    ladder.set("flow sales", "steps = [{ answer = {} }, { connect = ['group:sales'] }, { gather = { timeout = '30s' } }]");
    let [carrier, anna, _] = peers(&ladder);
    join(&ladder, carrier, SALES);
    anna.is_called().responds(486);
    join(&ladder, carrier, SUPPORT);
    anna.within(11).is_called();
}

#[test]
fn a_caller_that_pauses_after_another_target_keeps_no_agent() {
    let ladder = with_agents(&[]);
    ladder.set(
        "flow sales",
        "steps = [{ queue = { targets = ['group:sales', 'sip:192.0.2.2'], retry = '30s' } }]",
    );
    let [carrier, anna, other] = peers(&ladder);
    join(&ladder, carrier, SALES);
    other.is_called().responds(486);
    let later = join(&ladder, carrier, SUPPORT);
    ladder.set_presence("anna", Presence::Ready);
    serves(anna, later);
}

#[test]
fn a_waiting_caller_follows_the_schedules_of_its_groups() {
    let ladder = with_agents(&["bert"]);
    ladder.add("schedule = [{ name = 'day', time_zone = 'UTC' }]");
    ladder.set("flow sales", "steps = [{ queue = { targets = ['group:sales during day', 'group:support outside day'] } }]");
    let [carrier, _, bert] = peers(&ladder);
    join(&ladder, carrier, SALES);
    bert.is_not_called();
    let now = machine::WallTime(ladder.seconds() * 1_000).to_rfc3339();
    ladder.set("schedule day", &format!("holidays = ['{}']", &now[..10]));
    bert.within(2).is_called();
}

#[test]
fn an_agent_is_chosen_again_after_its_carrier_was_full() {
    let ladder = with_agents(&["anna"]);
    ladder.set("member anna", "target = 'number:+31612345678'");
    ladder.set("gateway carrier", "concurrent = 0");
    let [carrier, ..] = peers(&ladder);
    join(&ladder, carrier, SUPPORT);
    carrier.is_not_called();
    ladder.set("gateway carrier", "concurrent = 5");
    carrier.within(10).is_called();
}

#[test]
fn an_agent_on_another_trunk_is_called_once_it_registers() {
    let ladder = with_agents(&["anna", "bert"]);
    ladder
        .add("trunk = [{ name = 'home', account = [{ username = 'anna', password = 'canary' }] }]");
    ladder.set("member anna", "trunk = 'home'\ntarget = 'account:1'");
    let [carrier, _, bert] = peers(&ladder);
    let [first, second] = [SUPPORT; 2].map(|number| join(&ladder, carrier, number));
    serves(bert, first);
    serves(
        ladder
            .udp("192.0.3.1")
            .account("anna", "canary")
            .registered(),
        second,
    );
    assert_eq!(["desk", "home"].map(|trunk| ladder.channels(trunk)), [1, 1]);
}

#[test]
fn an_agent_can_be_a_number_at_a_carrier() {
    let ladder = with_agents(&["anna"]);
    ladder.set("member anna", "target = 'number:+31612345678'");
    let [carrier, ..] = peers(&ladder);
    let [first, second] = [SUPPORT; 2].map(|number| join(&ladder, carrier, number));
    let mobile = serves(carrier, first);
    assert_eq!(mobile.first().user(), "+31612345678");
    carrier.is_not_called();
    mobile.hangs_up_on(first);
    serves(carrier, second);
}

#[test]
fn an_agent_is_free_once_its_caller_is_transferred_or_picked_up() {
    let ladder = with_agents(&["anna"]);
    let [carrier, anna, colleague] = peers(&ladder);
    let [first, second, third] = [SUPPORT; 3].map(|number| join(&ladder, carrier, number));
    serves(anna, first)
        .request("REFER")
        .with("Refer-To: <sip:+493012345678@sip.example.net>")
        .send()
        .receives(202);
    let target = carrier.is_called().responds(180);
    anna.is_not_called();
    target.responds(200).receives("ACK");

    let replaces = format!("Replaces: {}", serves(anna, second).replaces());
    colleague
        .named(DIRECT)
        .invite(SUPPORT)
        .with(&replaces)
        .send()
        .receives(200)
        .sends("ACK");
    serves(anna, third);
}

#[test]
fn agents_stay_busy_and_callers_keep_their_order_over_a_takeover() {
    let ladder = with_agents(&["anna", "bert"]);
    let [carrier, anna, bert] = peers(&ladder);
    let [first, second, third, fourth] = [SUPPORT; 4].map(|number| join(&ladder, carrier, number));
    let ringing = bert.is_called().responds(180);
    let talking = serves(anna, first);
    ladder.take_over();
    anna.is_not_called();
    bert.is_not_called();
    ringing.responds(200).receives("ACK").hangs_up_on(second);
    serves(bert, third);
    talking.hangs_up_on(first);
    serves(anna, fourth);
}

#[test]
fn callers_that_wait_in_shards_share_one_agent() {
    let ladder = Ladder::with_nodes(1, &format!("{GROUPS}{PARTIES}"), 6, |mut config| {
        config.cluster.as_mut().expect("several nodes").shard_size = 3;
        config
    });
    let [carrier, anna, _] = peers(&ladder);
    ladder.wait(Duration::from_secs(10));
    let callers =
        [1, 2, 3, 4, 5, 6].map(|node| join(&ladder, carrier.to((node_sip(node), 5060)), SUPPORT));
    // The first call of each shard has no token yet.
    let in_main_group = ladder.node(1).cluster().read(|state| state.calls().len());
    assert!(in_main_group <= 3, "{in_main_group}");
    ladder.set_presence("anna", Presence::Ready);
    for caller in callers {
        let leg = serves(anna, caller);
        anna.is_not_called();
        leg.hangs_up_on(caller);
    }
    ladder.all_is_over_and_recorded(6);
}

#[test]
fn a_group_serves_only_its_own_tenant() {
    let ladder = with_pbxs();
    ladder.add("tenant = [{ name = 'other' }]\ntrunk = [{ name = 'branch' }]");
    ladder.set("member anna", "trunk = 'branch'");
    let apply = |text: &str| ladder.api().request("POST", "/v1/apply", text);
    for target in ["group:support", "member:bert"] {
        let response = apply(&format!(
            "trunk = [{{ name = 'x', tenant = 'other', delivery.targets = ['{target}'] }}]"
        ));
        assert!(
            response.status >= 400 && response.body.contains("the same tenant"),
            "{}",
            response.body
        );
    }
    for moved in [
        "trunk = [{ name = 'branch', tenant = 'other' }]",
        "group = [{ name = 'sales', tenant = 'other' }]",
    ] {
        let response = apply(moved);
        assert!(
            response.status >= 400 && response.body.contains("member `anna`"),
            "{}",
            response.body
        );
    }
}

#[test]
fn groups_are_refused_until_every_node_has_version_17() {
    let ladder = Ladder::with_versions(1, PARTIES, [16; 3]);
    let response = ladder.api().at(1).request("POST", "/v1/apply", GROUPS);
    assert!(
        response.status >= 400 && response.body.contains("upgrade"),
        "{}",
        response.body
    );
    for node in 1..=3 {
        ladder.kill(node);
        ladder.restart_with_version(node, 17);
        ladder.wait(Duration::from_secs(5));
    }
    assert_eq!(ladder.apply_version(), 17);
    ladder.add(GROUPS);
    ladder.set_presence("anna", Presence::Ready);
    let [carrier, anna, _] = peers(&ladder);
    serves(anna, join(&ladder, carrier, SUPPORT));
}
