//! Routing by a web service that is slow, fails or hangs.

use super::*;

#[test]
fn a_lookup_routes_the_call_only_if_it_answers_within_its_timeout() {
    for (health, waited_s, is_routed) in [
        (Health::Good, 0, true),
        (Health::Slow(seconds(1)), 1, true),
        (Health::Slow(seconds(3)), 2, false),
        (Health::Failing, 0, false),
        (Health::Hanging, 2, false),
    ] {
        let ladder = cluster("");
        deliver_to(&ladder, &["lookup:https://crm.example/route", AGENT]);
        ladder.services().put_page(
            "https://crm.example/route",
            r#"{"targets":["sip:vip@192.0.2.20"]}"#,
        );
        ladder.services().set_health(Service::Lookups, health);
        let [carrier, desk] = peers(&ladder);
        let began = ladder.elapsed();
        let caller = carrier.calls(NUMBER);
        let agent = desk.within(3).answers(caller);
        assert_eq!((ladder.elapsed() - began).as_secs(), waited_s, "{health:?}");
        assert_eq!(
            agent.first().user(),
            if is_routed { "vip" } else { "agent" },
            "{health:?}"
        );
        caller.receives_nothing(2).hangs_up_on(agent);
        desk.is_not_called();
        assert_eq!(ladder.services().take_posted().len(), 1);
        assert_eq!(
            events(&ladder, "lookup-failed").is_empty(),
            is_routed,
            "{health:?}"
        );
    }
}
