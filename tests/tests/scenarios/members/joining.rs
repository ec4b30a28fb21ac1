//! The mistakes and interruptions that `banyan cluster init` and `join` must withstand (docs/internals/joining.md).

use std::net::UdpSocket;

use api::Invitation;
use tests::machines::{MACHINES, Machines, join_token};
use tests::wait;

const INIT: &str = "banyan cluster init --vip 192.0.2.10";
/// An installation whose node has never run.
const INSTALL: &str = "NO_SYSTEMD=1 apt install || true";

#[track_caller]
fn check_refused(machines: &Machines, host: &str, command: &str, cause: &str) {
    let printed = machines.sh(host, &format!("! {command}"));
    assert!(printed.contains(cause), "{command}: {printed}");
}

/// The command that `init` or `invite` has printed.
fn join_line(printed: &str) -> String {
    format!(
        "banyan cluster join {}",
        join_token(printed).expect("a token")
    )
}

#[test]
fn a_refused_or_interrupted_join_loses_nothing() {
    let machines = Machines::new(false);
    let [first, second, third] = MACHINES;
    let refused =
        |host: &str, command: &str, cause: &str| check_refused(&machines, host, command, cause);
    machines.sh(first, INSTALL);
    machines.sh(second, "apt install");
    machines.sh(third, INSTALL);
    refused(
        first,
        "banyan cluster init --vip 192.0.2.13",
        "in use by another machine",
    );
    refused(
        first,
        &format!("NO_SYSTEMD=1 {INIT}"),
        "repeat this command",
    );
    let join = join_line(&machines.sh(first, INIT));
    machines.sh(first, "! grep peers /etc/banyan/node.toml");
    refused(
        first,
        "banyan get nodes --endpoint http://192.0.2.11:8080",
        "requires a token",
    );
    machines.sh(first, "ALL_PROXY=http://127.0.0.1:1 banyan get nodes");

    let brief = join_line(&machines.sh(first, "banyan cluster invite --expires 1ms"));
    refused(third, &brief, "has expired");
    let invite = "banyan cluster invite -o json --token-file ../token 2>/dev/null";
    let made = machines.sh(first, invite);
    let made: serde_json::Value = serde_json::from_str(&made).unwrap();
    machines.sh(first, &format!("banyan cluster revoke {}", made["name"]));
    refused(
        third,
        "banyan cluster join --token-file ../token",
        "was revoked",
    );
    refused(third, &join[..join.len() - 1], "mistyped");
    let port = machines
        .net
        .on(third, || UdpSocket::bind("192.0.2.13:5060").unwrap());
    refused(third, &join, "cannot listen on 192.0.2.13:5060");
    drop(port);
    machines.sh(third, "sed -i s/localhost/edited/ /etc/banyan/node.toml");
    refused(third, &join, "was edited");
    machines.sh(
        third,
        "grep edited /etc/banyan/node.toml; rm /etc/banyan/node.toml",
    );

    machines.sh(
        second,
        "until banyan apply -f $DEPLOY/resources.toml; do sleep 0.2; done",
    );
    refused(second, &join, "has resources or records");
    machines.sh(
        second,
        "banyan get trunk easycall-ams; systemctl stop banyan; rm /etc/banyan/node.toml",
    );

    // Two machines claim ids at once. One attempt ends before it has written its node file, and one after.
    let interrupted = format!("NO_SYSTEMD=1 {join}");
    std::thread::scope(|scope| {
        scope.spawn(|| refused(second, &interrupted, "repeat this command"));
        refused(third, &interrupted, "repeat this command");
    });
    machines.sh(second, "rm /etc/banyan/node.toml");
    refused(second, &interrupted, "repeat this command");
    std::thread::scope(|scope| {
        scope.spawn(|| machines.sh(second, &join));
        machines.sh(third, &join);
    });
    wait::until("all vote", || machines.voters() == 3);
    assert!(machines.sh(second, &join).contains("is a member already"));
    machines.sh(second, "ls /var/lib/banyan/banyan-data/log-*");
    machines.sh("pbx", INSTALL);
    refused("pbx", &join, "used up");
}

#[test]
fn a_join_needs_the_cluster_of_its_token_and_a_certificate_of_its_ca() {
    let machines = Machines::new(false);
    let [first, second, third] = MACHINES;
    machines.sh(first, INSTALL);
    machines.sh(second, INSTALL);
    let foreign = join_line(&machines.sh(first, INIT));
    machines.sh(
        first,
        "systemctl kill banyan; rm -r /etc/banyan/node.toml /var/lib/banyan/*
        while ss -Hlntu | grep -q . || ip address | grep -q 192.0.2.10/; do sleep 0.1; done
        cd ..
        new='openssl req -x509 -newkey ed25519 -noenc'
        for ca in ca other; do
            $new -subj /CN=$ca -keyout $ca.key -out $ca.pem
            for id in 1 7; do
                $new -CA $ca.pem -CAkey $ca.key -addext basicConstraints=CA:FALSE -subj /CN=node \
                    -addext subjectAltName=DNS:node-$id -keyout $ca-$id.key -out $ca-$id.pem
            done
        done",
    );
    let with = |command: &str, name: &str| {
        format!("{command} --ca ../ca.pem --certificate ../{name}.pem --key ../{name}.key")
    };
    let join = join_line(&machines.sh(first, &with(INIT, "ca-1")));
    machines.sh(first, "test -s /etc/banyan/cluster.key.old-1");

    check_refused(&machines, second, &foreign, "of another cluster");
    check_refused(&machines, second, &join, "a token is not enough");
    check_refused(&machines, second, &with(&join, "other-7"), "--certificate");
    check_refused(&machines, second, &with(&join, "ca-1"), "was used before");
    machines.sh(second, "test ! -e /etc/banyan/cluster.key");
    let printed = machines.sh(second, &with(&join, "ca-7"));
    assert!(
        printed.contains("Node 7 has joined as a learner"),
        "{printed}"
    );

    // The first node keeps its majority.
    machines.sh(second, "systemctl kill banyan");
    machines.sh(first, "banyan apply -f $DEPLOY/resources.toml");
    assert_eq!(machines.voters(), 1);

    // It restarts without `peers`. Under a new key, it no longer knows the earlier token, even with the new pin.
    let printed = machines.sh(first, "openssl rand -hex 32 > /etc/banyan/cluster.key; systemctl kill banyan; systemctl restart banyan; banyan cluster invite");
    let read = |text: &str| Invitation::decode(join_token(text).unwrap()).unwrap();
    let mut old = read(&join);
    old.pin = read(&printed).pin;
    machines.sh(third, INSTALL);
    check_refused(
        &machines,
        third,
        &join_line(&old.encode()),
        "does not know this join token",
    );
}

#[test]
fn init_writes_two_sites_and_a_join_names_what_is_wrong_with_its_machine() {
    let machines = Machines::new(false);
    let [first, second, _] = MACHINES;
    for host in [first, second] {
        machines.sh(host, INSTALL);
    }
    let page = std::fs::read_to_string(tests::source::root().join("docs/operate/two-sites.md"));
    let page = page.expect("the page is there");
    let (_, rest) = page.split_once("# on machine 1\n").expect("a block");
    let (init, _) = rest.split_once("```").expect("its end");
    let join = join_line(&machines.sh(first, init)) + " --region east";
    let holders: Vec<_> = machines
        .items(first, "homes")
        .iter()
        .filter(|home| home["kind"] == "floating")
        .map(|home| format!("{} {} {}", home["name"], home["address"], home["holder"]))
        .collect();
    assert_eq!(
        holders,
        [r#""sip" "192.0.2.10" 1"#, r#""west" "203.0.113.10" null"#]
    );
    assert!(machines.sh(first, "banyan node status").contains("REGION"));

    // A file that the node file names was copied as root.
    let ca = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=a \
              -keyout /dev/null -out /etc/banyan/stir.pem";
    machines.sh(first, ca);
    let stir = "printf '[sip.stir]\\nauthorities = \"/etc/banyan/../../../shared.pem\"\\n'";
    let shared = "/etc/banyan/../../../shared.pem";
    machines.sh(
        first,
        &format!("cp /etc/banyan/stir.pem {shared}; {stir} >> /etc/banyan/node.toml; systemctl restart banyan"),
    );
    machines.sh(first, &format!("chmod 600 {shared}"));
    check_refused(&machines, second, &join, "the server's user can't read");
    machines.sh(first, &format!("chmod 644 {shared}"));
    machines.sh(second, &join);

    machines.sh(first, "banyan node drain 2 && banyan node remove 2");
    check_refused(&machines, second, &join, "mv --backup=numbered");
}

#[test]
fn only_the_option_spreads_calls_and_a_join_without_it_names_the_standby() {
    let machines = Machines::new(false);
    let [first, second, third] = MACHINES;
    for host in MACHINES {
        machines.sh(host, INSTALL);
    }
    let init = format!("{INIT} --nodes 9 --second-vip 192.0.2.9");
    let join = join_line(&machines.sh(first, &init));
    machines.sh(first, "! grep spread /etc/banyan/node.toml");
    // One of the two virtual IPs moves to the second node, and none is left for the third.
    let printed = machines.sh(second, &join);
    assert!(!printed.contains("standby"), "{printed}");
    let printed = machines.sh(third, &join);
    assert!(
        printed.contains("node 3 is a standby") && printed.contains("set spread = \"nodes\""),
        "{printed}"
    );

    let printed = machines.sh(first, &format!("{INIT} --spread"));
    assert!(
        printed.contains("--spread does not change an existing node file"),
        "{printed}"
    );
    let printed = machines.sh(first, "banyan doctor || true");
    assert!(!printed.contains("spread"), "{printed}");
}
