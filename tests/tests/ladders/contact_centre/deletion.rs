//! The deletion of recordings, and the rights that it takes.

use super::*;

#[test]
fn a_deleted_recording_does_not_come_back_with_a_node_that_has_its_audio() {
    for format in ["wav", "opus"] {
        let ladder = cluster(&format!("recording.file = '{format}'"));
        ladder
            .services()
            .set_health(Service::Storage, Health::Failing);
        let [caller, agent] = connect(&ladder);
        caller.sends_tone(FIRST_HERTZ, 1_000).receives_nothing(3);
        let first = ladder.holder();
        ladder.take_over();
        ladder.services().set_health(Service::Storage, Health::Good);
        let path = format!("/v1/recordings/{}", ladder.api().only_call());
        let refused = ladder.api().request("DELETE", &path, "");
        assert!(
            refused.status == 409 && refused.body.contains("in progress"),
            "{}",
            refused.body
        );
        caller
            .sends_tone(SECOND_HERTZ, 1_000)
            .receives_nothing(6)
            .hangs_up_on(agent);
        ladder.wait(seconds(15));
        let deleted = ladder.api().request("DELETE", &path, "");
        assert_eq!(deleted.status, 200, "{}", deleted.body);

        ladder.restart(first);
        ladder.wait(seconds(90));
        assert_eq!(ladder.services().stored_names(), Vec::<String>::new());
        let spooled = ladder.at(first, |node| {
            node.config()
                .recordings
                .as_ref()
                .map(|all| all.status().spool_bytes)
        });
        assert_eq!(spooled, Some(0));
    }
}

#[test]
fn a_permission_applies_on_every_node_once_all_are_upgraded() {
    let ladder = Ladder::with_versions(
        1,
        &format!("{RESOURCES}\n[[tenant]]\nname = 'shop'"),
        [15; 3],
    );
    let shop = ladder.api().at(1).for_tenant("shop");
    let grant = || {
        ladder
            .api()
            .at(1)
            .request("PATCH", "/v1/tokens/shop", r#"{"play_recordings": true}"#)
    };
    for node in 1..=3 {
        let refused = grant();
        assert!(
            refused.status == 409 && refused.body.contains("upgrade all nodes"),
            "{}",
            refused.body
        );
        ladder.kill(node);
        ladder.restart_with_version(node, 16);
        ladder.wait(seconds(15));
    }
    let lists = || [1, 2, 3].map(|node| shop.at(node).request("GET", "/v1/recordings", "").status);
    assert_eq!(lists(), [403; 3]);
    assert_eq!(grant().status, 200);
    ladder.wait(Duration::from_millis(100));
    assert_eq!(lists(), [200; 3]);
}
