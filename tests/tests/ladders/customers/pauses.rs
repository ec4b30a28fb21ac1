//! Each tenant of a call pauses its own recordings.

use super::*;

/// A cluster in which both trunks record.
fn cluster(versions: [u32; 3]) -> Ladder {
    let ladder = traced_cluster(versions);
    for trunk in ["trunk shop-pbx", "trunk bank-pbx"] {
        ladder.set(trunk, "recording.file = 'wav'");
    }
    ladder
}

fn order(client: &Client<'_>, id: &str, action: &str) {
    client.order(id, "recording", &json!({ "action": action }));
}

/// Which of these tones are in a tenant's only file.
fn recorded(ladder: &Ladder, tenant: &str, tones: &[f64]) -> Vec<bool> {
    let tracks = ladder.recording(&format!("/{tenant}/"));
    tones
        .iter()
        .map(|hertz| tracks.iter().any(|track| track.tone_ms(*hertz) > 0))
        .collect()
}

#[test]
fn a_pause_spares_the_other_tenant_also_after_a_takeover() {
    let ladder = cluster(LATEST);
    let [shop, bank] = clients(&ladder);
    let [caller, callee] = connect(peers(&ladder));
    let id = shop.only_call();
    let states = || [&shop, &bank].map(|client| client.of_calls("recording").concat());
    let tones = [440.0, 700.0, 900.0, 1_100.0, 1_500.0];
    order(&bank, &id, "pause");
    assert_eq!(states(), ["on", "paused"]);
    caller.sends_tone(tones[0], 1_000);
    ladder.take_over();
    ladder.wait(Duration::from_secs(2));
    order(&shop, &id, "resume");
    caller.sends_tone(tones[1], 1_000);
    order(&shop, &id, "pause");
    caller.sends_tone(tones[2], 1_000);
    order(&bank, &id, "resume");
    assert_eq!(states(), ["paused", "on"]);
    caller.sends_tone(tones[3], 1_000);
    order(&shop, &id, "resume");
    caller.sends_tone(tones[4], 1_000);
    caller.hangs_up_on(callee);
    ladder.wait(Duration::from_secs(15));
    assert_eq!(
        recorded(&ladder, "shop", &tones),
        [true, true, false, false, true]
    );
    assert_eq!(
        recorded(&ladder, "bank", &tones),
        [false, false, false, true, true]
    );
}

#[test]
fn the_operator_pauses_all_and_a_tenant_resumes_only_its_own() {
    let ladder = cluster(LATEST);
    let [shop, _] = clients(&ladder);
    let [caller, callee] = connect(peers(&ladder));
    let id = shop.only_call();
    let tones = [440.0, 700.0, 900.0];
    for (client, action, hertz) in [
        (&ladder.api(), "pause", 440.0),
        (&shop, "resume", 700.0),
        (&ladder.api(), "resume", 900.0),
    ] {
        order(client, &id, action);
        caller.sends_tone(hertz, 1_000);
    }
    caller.hangs_up_on(callee);
    assert_eq!(recorded(&ladder, "shop", &tones), [false, true, true]);
    assert_eq!(recorded(&ladder, "bank", &tones), [false, false, true]);
}

#[test]
fn a_recording_that_begins_during_the_others_pause_runs_and_each_has_its_own_events() {
    let ladder = traced_cluster(LATEST);
    ladder.set("trunk bank-pbx", "recording.file = 'wav'");
    let [shop, bank] = clients(&ladder);
    let [caller, callee] = connect(peers(&ladder));
    let id = shop.only_call();
    assert!(shop.of_calls("recording").is_empty());
    order(&bank, &id, "pause");
    order(&shop, &id, "start");
    caller.sends_tone(440.0, 1_000);
    caller.hangs_up_on(callee);
    assert_eq!(
        [
            recorded(&ladder, "shop", &[440.0]),
            recorded(&ladder, "bank", &[440.0])
        ],
        [[true], [false]]
    );
    assert_eq!(only_record(&ladder, &shop)["events"], json!(["recorded"]));
    assert_eq!(
        only_record(&ladder, &bank)["events"],
        json!(["recorded", "recording-paused"])
    );
}

#[test]
fn beside_an_older_node_only_the_operator_pauses_a_call_that_two_tenants_record() {
    let ladder = cluster([15, 16, 16]);
    let [_, bank] = clients(&ladder);
    let [caller, callee] = connect(peers(&ladder));
    let id = bank.only_call();
    let pause = json!({ "action": "pause" }).to_string();
    assert_eq!(
        bank.request("POST", &format!("/v1/calls/{id}/recording"), &pause)
            .status,
        409
    );
    order(&ladder.api(), &id, "pause");
    caller.sends_tone(440.0, 1_000);
    caller.hangs_up_on(callee);
    assert_eq!(
        [
            recorded(&ladder, "shop", &[440.0]),
            recorded(&ladder, "bank", &[440.0])
        ],
        [[false], [false]]
    );
    assert!(ladder.record()["owners"].is_null());
}

#[test]
fn a_called_tenant_does_not_end_the_operators_pause_for_the_provider() {
    let ladder = traced_cluster(LATEST);
    ladder.set("trunk bank-pbx", "recording.file = 'wav'");
    let [_, bank] = clients(&ladder);
    connect(peers(&ladder));
    let id = bank.only_call();
    order(&ladder.api(), &id, "pause");
    order(&bank, &id, "resume");
    let is_paused = |state: &cluster::State| state.calls().all(|record| record.is_paused());
    assert!(ladder.node(ladder.holder()).cluster().read(is_paused));
    assert_eq!(bank.of_calls("recording"), ["on"]);
}
