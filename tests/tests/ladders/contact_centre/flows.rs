//! Menus and queues.

use super::*;

fn menu(second_s: u32) -> Ladder {
    let ladder = cluster("delivery.targets = ['sip:192.0.2.21:5060']");
    ladder
        .services()
        .put_prompt("menu.wav", prompt(5, second_s));
    ladder.add(&format!(
        "[[flow]]
        name = 'menu'
        fallout = 'MainQueue'
        steps = [{{ play = 'menu.wav' }}, {{ gather = {{ timeout = '2s', '1' = '{AGENT}' }} }}]"
    ));
    deliver_to(&ladder, &["flow:menu"]);
    ladder
}

#[test]
fn fl21_a_caller_that_presses_nothing_is_handed_back() {
    let ladder = menu(1);
    let [carrier, _] = peers(&ladder);
    let pbx = ladder.udp("192.0.2.21");
    let caller = carrier.calls(NUMBER).receives(200).sends("ACK");
    let queue = pbx.within(9).is_called().responds(200).receives("ACK");
    caller
        .received_audio()
        .has(FIRST_HERTZ, 4_900)
        .has(SECOND_HERTZ, 900);
    assert_two_way_audio(caller, queue);
    caller.hangs_up_on(queue);
    let record = ladder.record();
    let last = record["attempts"]
        .as_array()
        .and_then(|attempts| attempts.last())
        .expect("an attempt");
    assert_eq!(last["target"], "sip:MainQueue@192.0.2.21:5060");
}

#[test]
fn a_prompt_continues_when_its_node_dies() {
    let ladder = menu(20);
    let [carrier, desk] = peers(&ladder);
    let caller = carrier.calls(NUMBER).receives(200).sends("ACK");
    ladder.wait(seconds(3));
    ladder.take_over();
    ladder.wait(seconds(5));
    let first_ms = caller
        .received_audio()
        .has(SECOND_HERTZ, 1_000)
        .tone_ms(FIRST_HERTZ);
    assert!(
        (4_000..=6_000).contains(&first_ms),
        "{first_ms} ms of the first 5 s"
    );

    caller.sends_event(1);
    let agent = desk.is_called().responds(200).receives("ACK");
    assert_two_way_audio(caller, agent);
    caller.hangs_up_on(agent);
    let record = Record(ladder.record());
    assert!(record.answered());
    assert_ne!(record.0["node_start"], record.0["node_end"]);
    ladder.all_is_over_and_recorded(1);
}

#[test]
fn a_prompt_after_a_target_that_rings_through_a_takeover_is_played_whole() {
    let ladder = cluster("");
    ladder.services().put_prompt("end.wav", prompt(2, 0));
    ladder.add(&format!(
        "[[flow]]
        name = 'menu'
        steps = [{{ answer = {{}} }}, {{ connect = '{AGENT}' }}, {{ play = 'end.wav' }}, {{ hangup = {{}} }}]"
    ));
    deliver_to(&ladder, &["flow:menu"]);
    let [carrier, desk] = peers(&ladder);
    let caller = carrier.calls(NUMBER).receives(200).sends("ACK");
    let agent = desk.is_called().responds(180);
    ladder.wait(seconds(5));
    ladder.take_over();
    agent.responds(486);
    caller.within(4).receives("BYE").responds(200);
    caller.received_audio().has(FIRST_HERTZ, 1_900);
}

#[test]
fn a_queues_announcement_is_due_at_the_same_time_after_a_takeover() {
    let ladder = cluster("limits.concurrent = 1");
    ladder.services().put_prompt("hold.wav", prompt(5, 0));
    ladder.services().put_prompt("wait.wav", prompt(0, 1));
    let sounds = "music = 'hold.wav', announce = 'wait.wav', every = '12s'";
    ladder.add(&format!(
        "flow = [{{ name = 'line', steps = [{{ queue = {{ targets = ['{AGENT}'], {sounds} }} }}] }}]"
    ));
    deliver_to(&ladder, &["flow:line"]);
    let [carrier, desk] = peers(&ladder);
    let joins = || carrier.calls(NUMBER).receives(200).sends("ACK");
    joins();
    desk.is_called().responds(200).receives("ACK");
    let waiting = joins();
    ladder.wait(seconds(6));
    ladder.take_over();
    waiting.packets();
    // An interval that began with the takeover would end at 18 s.
    ladder.wait(seconds(5));
    waiting.received_audio().has(SECOND_HERTZ, 900);
}

/// One agent and two more callers: the second is served next, and the third overflows.
#[test]
fn a_queue_serves_in_order_and_overflows_although_its_trunk_is_full() {
    let ladder = cluster("limits.concurrent = 1");
    ladder.services().put_prompt("hold.wav", prompt(5, 0));
    ladder.services().put_prompt("wait.wav", prompt(0, 1));
    ladder.add(&format!(
        "[[flow]]
        name = 'line'
        [[flow.steps]]
        [flow.steps.queue]
        targets = ['{AGENT}']
        max_wait = '4s'
        music = 'hold.wav'
        announce = 'wait.wav'
        every = '2s'
        overflow = 'sip:192.0.2.21'"
    ));
    deliver_to(&ladder, &["flow:line"]);
    let [carrier, desk] = peers(&ladder);
    let overflow = ladder.udp("192.0.2.21");
    let [first, second, third] = [(); 3].map(|()| carrier.calls(NUMBER).receives(200).sends("ACK"));
    let agent = desk.is_called().responds(200).receives("ACK");
    desk.is_not_called();
    first.hangs_up_on(agent);

    let agent = desk.is_called().responds(200).receives("ACK");
    let other = overflow.within(4).is_called().responds(200).receives("ACK");
    third
        .received_audio()
        .has(FIRST_HERTZ, 1_500)
        .has(SECOND_HERTZ, 900);
    assert_two_way_audio(second, agent);
    assert_two_way_audio(third, other);
}
