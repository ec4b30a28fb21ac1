//! The address of a target follows its DNS record when the TTL has passed.

use std::time::Duration;

use super::{NUMBER, cluster};

/// A ladder's records have a TTL of 2 s.
#[test]
fn fr30_a_name_is_resolved_again_after_its_ttl_and_kept_while_dns_is_down() {
    let ladder = cluster(1);
    let dns = ladder.outside();
    let [pbx, old, new] = ["192.0.2.1", "198.51.100.31", "198.51.100.32"].map(|at| ladder.udp(at));
    dns.host("carrier.example.com", "198.51.100.31");
    ladder.set("gateway first", "targets = ['sip:carrier.example.com:5060']");
    old.answers(pbx.calls(NUMBER));

    dns.host("carrier.example.com", "198.51.100.32");
    ladder.wait(Duration::from_millis(1_500));
    old.answers(pbx.calls(NUMBER));
    ladder.wait(Duration::from_millis(600));
    new.answers(pbx.calls(NUMBER));

    dns.stop_dns();
    ladder.wait(Duration::from_secs(10));
    new.answers(pbx.calls(NUMBER));
    old.is_not_called();
}
