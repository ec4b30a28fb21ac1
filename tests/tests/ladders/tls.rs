//! Client certificates of single trunks and gateways. Every certificate here is for `serverAuth` alone.

use tests::ladder::{Ca, Ladder};

const OURS: &str = "+31201234567";
const FAR: &str = "+493012345678";
const PARTIES: &str = "
[[trunk]]
name = 'pbx'
default_caller_id = '+31201234567'
access.networks = ['192.0.2.0/24']
access.auth = ['address']
delivery.targets = ['sip:192.0.2.40:5060']
[[number]]
e164 = '+31201234567'
trunk = 'pbx'
[[gateway]]
name = 'carrier'
targets = ['sip:198.51.100.10:5061;transport=tls']
networks = ['198.51.100.0/24']
probe.interval = '0s'
";

#[test]
fn a_gateway_that_demands_a_certificate_admits_only_a_peer_with_its_name() {
    let ladder = Ladder::new(1, PARTIES);
    ladder.set("gateway carrier", "tls.peer_names = ['carrier.example']");
    let pbx = ladder.udp("192.0.2.40");
    for other in [
        ladder.udp("198.51.100.11"),
        ladder.tls_as("198.51.100.12:5061", &["other.example"], None),
    ] {
        other.calls(OURS).receives(403).with("tls.peer_names");
    }
    let a = ladder
        .tls_as("198.51.100.13:5061", &["carrier.example"], None)
        .calls(OURS);
    pbx.answers(a).hangs_up_on(a);
}

#[test]
fn a_certificate_adds_to_a_password_and_other_trunks_need_none() {
    let trunk = |name: &str, more: &str| {
        format!(
            "[[trunk]]\nname = '{name}'\naccount = [{{ username = '{name}', password = 'long enough' }}]\n{more}\n"
        )
    };
    let ladder = Ladder::new(
        1,
        &(trunk("any", "") + &trunk("strict", "tls.peer_names = ['strict.example']")),
    );
    let peer = |at, name, user| {
        ladder
            .tls_as(at, &[name], None)
            .account(user, "long enough")
    };
    peer("192.0.2.1:5061", "other.example", "any").registered();
    peer("192.0.2.2:5061", "other.example", "strict")
        .register(600)
        .send()
        .receives(403)
        .with("tls.peer_names");
    peer("192.0.2.3:5061", "strict.example", "strict").registered();
}

#[test]
fn a_carrier_that_insists_on_a_certificate_gets_the_nodes() {
    let ladder = Ladder::new(1, PARTIES);
    let carrier = ladder.tls_as("198.51.100.10:5061", &["198.51.100.10"], Some(Ca::Public));
    let a = ladder.udp("192.0.2.40").calls(FAR);
    carrier.answers(a).hangs_up_on(a);
}

#[test]
fn two_gateways_at_one_host_each_present_their_own_certificate() {
    let ladder = Ladder::new(1, PARTIES);
    ladder.add(
        "[[gateway]]\nname = 'partner'\ntargets = ['sip:198.51.100.10:5061;transport=tls']\nprefixes = ['+44']\n\
         priority = 1\nprobe.interval = '0s'\ntls = { client_certificate = 'partner', contact_name = 'uk.example.net' }",
    );
    let pbx = ladder.udp("192.0.2.40");
    let carrier = ladder.tls_as("198.51.100.10:5061", &["198.51.100.10"], Some(Ca::Private));
    let a = pbx.calls("+442071234567");
    let b = carrier.answers(a);
    // The other gateway must not use the open connection. Its refusal is known at once, and not after `timers.no_response`.
    pbx.calls(FAR).receives(480);
    carrier.is_not_called();
    ladder.take_over();
    a.hangs_up_on(b);
}
