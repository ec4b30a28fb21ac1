//! The console in Chromium. The tests themselves are in `tests/browser`.

use std::process::Command;

use tests::loopback::LoopbackBlock;
use tests::{lane, length, node, source, wait};

/// Runs one file of tests on a block of loopback addresses of its own.
pub(crate) fn run(file: &str) {
    let loopback = LoopbackBlock::take().expect("a block of loopback addresses is free");
    let [a, b, c, _] = loopback.address(1).octets();
    let status = Command::new("node")
        .arg(source::root().join("tests/browser").join(file))
        .env("BANYAN_BIN", node::binary())
        .env("BANYAN_NET", format!("{a}.{b}.{c}"))
        .env("BANYAN_OVERLOAD", lane::overload_table())
        // `prove` runs it alone, and limits the time until a node's death is shown.
        .env(
            "BANYAN_DETECT_MS",
            length(lane::DETECT.as_millis(), 1_500).to_string(),
        )
        .env("BANYAN_DEADLINE_MS", wait::DEADLINE.as_millis().to_string())
        .env("NODE_PATH", source::tools("browser").join("node_modules"))
        .status()
        .expect("`cargo xtask test` installs Node.js");
    assert!(
        status.success(),
        "the output above names the step that failed"
    );
}

#[test]
fn a_provider_and_a_customer_work_in_the_console() {
    run("console.test.mjs");
}

#[test]
fn recordings_are_managed_in_the_console() {
    run("recordings.test.mjs");
}

#[test]
fn a_customer_manages_its_users_and_flows_in_the_console() {
    run("self-service.test.mjs");
}

#[test]
fn a_menu_is_built_and_a_number_forwarded_in_the_console() {
    run("flows.test.mjs");
}

#[test]
fn a_call_with_bad_audio_is_found_in_the_console() {
    run("audio.test.mjs");
}

#[test]
fn the_figures_of_a_queue_are_drawn_in_the_console() {
    run("queues.test.mjs");
}

#[test]
fn agents_are_added_watched_and_paused_in_the_console() {
    run("agents.test.mjs");
}

#[test]
fn a_customer_imports_agents_and_one_works_at_its_desk() {
    run("desk.test.mjs");
}

#[test]
fn a_month_is_closed_in_the_console() {
    run("statements.test.mjs");
}

#[test]
fn a_caller_who_gave_up_is_found_in_the_console() {
    run("call-steps.test.mjs");
}

#[test]
fn an_invited_user_signs_in_with_a_second_factor() {
    run("sign-in.test.mjs");
}

#[test]
fn the_portal_has_the_brand_of_its_provider() {
    run("brand.test.mjs");
}

#[test]
fn the_overview_agrees_with_the_queues_and_the_cluster() {
    run("overview.test.mjs");
}
