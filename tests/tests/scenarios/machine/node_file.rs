//! The effect of node file keys: nodes whose files differ in many keys are probed in the same way, and each probe
//! observes something that only one key changes.

use std::collections::BTreeSet;
use std::fs;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use config::Key;
use tests::ladder::Message;
use tests::loopback::LoopbackBlock;
use tests::node::Node;
use tests::peers::{Peers, options, refuse};
use tests::resources::{FAR_NUMBER, callee, caller, office_and_carrier};
use tests::sipp::Transport;
use tests::trio::items;
use tests::{http, wait};

/// Keys whose two values another test has, by its name.
const ELSEWHERE: &[(&str, &[&str], &str)] = &[
    (
        "[node]",
        &["zone"],
        "nine_nodes_in_three_zones_lose_the_leaders_zone_without_losing_a_call",
    ),
    (
        "[node]",
        &["weight"],
        "a_larger_node_joins_and_a_smaller_one_leaves_while_calls_are_up",
    ),
    (
        "[node]",
        &["witness"],
        "a_witness_passes_the_lead_on_under_a_call",
    ),
    (
        "[node]",
        &["threads"],
        "calls_are_shared_among_the_configured_number_of_threads",
    ),
    (
        "[node]",
        &["region"],
        "a_home_goes_to_the_node_of_its_region",
    ),
    (
        "[sip.tls]",
        &["certificate", "key"],
        "two_telephones_register_and_call_over_tls_while_the_certificate_is_replaced",
    ),
    (
        "[sip.tls]",
        &["ca"],
        "a_carrier_is_called_over_tls_if_its_certificate_is_valid",
    ),
    (
        "[sip.tls]",
        &["client_ca"],
        "a_peer_without_a_certificate_is_refused_where_one_is_demanded",
    ),
    (
        "[sip.tls.acme]",
        &["directory", "names", "contact", "listen", "ca"],
        "a_failed_order_reports_its_cause_and_succeeds_once_that_is_fixed",
    ),
    (
        "[sip.tls.acme]",
        &["hook"],
        "a_program_proves_names_in_dns_and_the_api_shows_the_certificate",
    ),
    (
        "[sip.tls.acme]",
        &["eab_id", "eab_key_file"],
        "a_program_proves_names_in_dns_and_the_api_shows_the_certificate",
    ),
    (
        "[sip.tls]",
        &["require_client_certificate"],
        "a_client_that_is_only_asked_connects_without_a_valid_certificate_and_is_not_certified",
    ),
    (
        "[[sip.tls.client]]",
        &["name", "certificate", "key"],
        "two_gateways_at_one_host_each_present_their_own_certificate",
    ),
    (
        "[sip.stir]",
        &["authorities"],
        "fr13_a_signed_caller_is_checked_and_named_by_the_next_node",
    ),
    (
        "[sip.stir]",
        &["crl_authorities"],
        "a_crl_authority_is_trusted_for_lists_and_not_for_signers",
    ),
    (
        "[sip.stir]",
        &["hosts"],
        "a_caller_can_not_send_the_node_to_a_private_address",
    ),
    (
        "[cluster]",
        &["listen", "peers"],
        "a_node_joins_takes_its_share_and_is_removed_completely",
    ),
    (
        "[cluster]",
        &["secret_file"],
        "a_foreign_node_and_an_id_in_use_get_different_errors",
    ),
    (
        "[cluster]",
        &["secondary_secret_file"],
        "the_secret_is_replaced_under_load",
    ),
    (
        "[cluster]",
        &["certificate", "key", "ca", "detect"],
        "nodes_authenticate_each_other_by_certificates",
    ),
    (
        "[cluster]",
        &["shard_size"],
        "calls_of_a_shard_are_counted_and_listed_everywhere_and_outlive_their_node",
    ),
    (
        "[cluster]",
        &["on_quorum_loss"],
        "without_a_majority_kept_calls_of_a_nodes_own_address_continue",
    ),
    (
        "[cluster]",
        &["keep_floating_for"],
        "a_kept_ipv6_address_is_released_at_an_advertisement_or_at_its_limit",
    ),
    (
        "[[home]]",
        &["name", "address", "hook", "sip", "media_ports", "nodes"],
        "each_key_of_a_home_has_an_effect",
    ),
    (
        "[cluster]",
        &["invite"],
        "the_steps_after_a_leak_lock_out_a_token_and_a_node",
    ),
    (
        "[[home]]",
        &["spread"],
        "no_call_is_lost_while_nodes_join_drain_and_die",
    ),
    (
        "[[home]]",
        &["defend"],
        "a_holder_wins_its_address_back_only_if_it_is_defended",
    ),
    (
        "[[home]]",
        &["hook_timeout"],
        "slow_hooks_run_side_by_side_within_their_time_limits",
    ),
    (
        "[[home]]",
        &["interface"],
        "a_killed_holders_calls_continue_without_signalling",
    ),
    (
        "[sip]",
        &["place_calls_here"],
        "a_node_can_keep_the_calls_that_it_places_at_its_own_address",
    ),
    (
        "[sip]",
        &["local_networks"],
        "behind_nat_audio_is_back_long_before_a_slow_hook_ends",
    ),
    (
        "[[home]]",
        &["advertise", "local_networks"],
        "behind_nat_audio_is_back_long_before_a_slow_hook_ends",
    ),
    (
        "[[home]]",
        &["media_advertise"],
        "only_peers_outside_the_local_networks_get_the_advertised_address",
    ),
    (
        "[[interface]]",
        &["name", "listen", "home"],
        "behind_nat_audio_is_back_long_before_a_slow_hook_ends",
    ),
    (
        "[[interface]]",
        &[
            "media",
            "advertise",
            "media_advertise",
            "local_networks",
            "device",
        ],
        "an_interface_of_a_home_has_its_own_device_and_addresses",
    ),
    (
        "[[home]]",
        &["tls_name"],
        "check_warns_of_a_home_without_tls_and_of_a_contact_outside_the_certificate",
    ),
    (
        "[sip]",
        &["tls_name"],
        "requests_over_tls_have_the_tls_name_of_the_node_or_of_their_interface",
    ),
    (
        "[[interface]]",
        &["tls_name"],
        "requests_over_tls_have_the_tls_name_of_the_node_or_of_their_interface",
    ),
    (
        "[media]",
        &["kernel"],
        "without_the_kernel_path_the_process_relays_and_reports_the_reason",
    ),
    ("[media]", &["dscp"], "media_has_its_dscp_on_both_paths"),
    ("[sip]", &["dscp"], "sip_has_its_dscp_over_udp_tcp_and_tls"),
    (
        "[[home]]",
        &["region"],
        "a_home_goes_to_the_node_of_its_region",
    ),
    (
        "[media]",
        &["transcoded_calls", "tenant_networks"],
        "the_node_file_limits_transcoding_private_addresses_playback_and_retention",
    ),
    (
        "[recording]",
        &["directory", "keep_days", "playback"],
        "the_node_file_limits_transcoding_private_addresses_playback_and_retention",
    ),
    (
        "[recording]",
        &["s3", "s3_key_file"],
        "a_recording_in_s3_is_one_file_after_a_restart",
    ),
    (
        "[recording]",
        &[
            "s3_region",
            "s3_role",
            "s3_prefix",
            "s3_encryption",
            "s3_checksum",
            "spool_mib",
        ],
        "the_node_file_sets_the_region_role_prefix_encryption_checksum_and_spool_of_recordings",
    ),
    (
        "[overload]",
        &["calls", "unanswered_calls"],
        "a_node_sheds_calls_above_the_thresholds_of_its_file",
    ),
    (
        "[overload]",
        &[
            "queue_delay",
            "scheduling_delay",
            "commit_delay",
            "pending_commands",
        ],
        "configured_thresholds_replace_the_defaults",
    ),
    (
        "[overload]",
        &["relay_percent"],
        "with_a_threshold_of_zero_a_full_relay_refuses_no_call",
    ),
    (
        "[records]",
        &["keep_days", "max_gib"],
        "old_files_are_removed_whole_once_unneeded_and_leave_no_gap",
    ),
    (
        "[http]",
        &["tls"],
        "the_api_is_served_over_https_with_the_nodes_certificate",
    ),
    ("[trace]", &["bytes"], "each_key_of_a_home_has_an_effect"),
    (
        "[trace]",
        &["disk_days"],
        "the_oldest_files_are_deleted_at_the_age_or_size_limit",
    ),
];

/// The keys whose effect was observed.
#[derive(Default)]
struct Seen(BTreeSet<Key>);

impl Seen {
    /// The files of two nodes have different values of a key, and so something is different.
    fn differs(
        &mut self,
        (table, name): (&str, &'static str),
        nodes: [&Node; 2],
        expected: [&str; 2],
        look: impl Fn(&Node) -> String,
    ) {
        let came = nodes.map(look);
        assert!(
            came == expected && came[0] != came[1],
            "{table} {name}: {expected:?} expected, {came:?} came"
        );
        self.0.insert(Key {
            table: table.to_owned(),
            name,
        });
    }
}

/// Servers that a node may contact: two of each kind, of which its file names one.
struct Listeners {
    names: [UdpSocket; 2],
    messages: [UdpSocket; 2],
    traces: [TcpListener; 2],
}

impl Listeners {
    fn of(node: &Node) -> Listeners {
        let silent = |last: u8| {
            let socket =
                UdpSocket::bind((node.loopback().address(last), PORT)).expect("the port is free");
            socket.set_nonblocking(true).expect("a socket can do so");
            socket
        };
        let listener = |last: u8| {
            let listener =
                TcpListener::bind((node.loopback().address(last), PORT)).expect("the port is free");
            listener.set_nonblocking(true).expect("a socket can do so");
            listener
        };
        Listeners {
            names: [silent(51), silent(52)],
            messages: [silent(53), silent(54)],
            traces: [listener(55), listener(56)],
        }
    }
}

/// The first of the two servers to receive something.
fn first<T>(of: &[T; 2], has_received: impl Fn(&T) -> bool) -> String {
    let found = wait::for_some(|| of.iter().position(&has_received));
    ["the first", "the second"][found.expect("one of them receives a message")].to_owned()
}

fn has_received(socket: &UdpSocket) -> bool {
    socket.recv(&mut [0; 8_192]).is_ok()
}

/// The file of the first node, or of the second.
fn file(node: &Node, second: bool) -> String {
    let pick = |one: &str, other: &str| {
        if second {
            other.to_owned()
        } else {
            one.to_owned()
        }
    };
    let at = |one: u8, other: u8| node.loopback().address(if second { other } else { one });
    let sip = node.sip();
    let ip = node.sip().ip();
    let changes = [
        ("/data\"\n".to_owned(), pick("/data\"\n", "/elsewhere\"\n")),
        (
            format!("\"tcp://{sip}\"]"),
            pick("", &format!("\"tcp://{sip}\", \"udp://{ip}:5062\"]")),
        ),
        (
            "domain = \"banyan.test\"\n".to_owned(),
            format!(
                "domain = \"{}\"\nadvertise = \"{}\"\nunknown_sources = \"{}\"\ndns = [\"{}:{PORT}\"]\n",
                pick("one.test", "two.test"),
                pick("one.example", "two.example"),
                pick("reject", "drop"),
                at(51, 52)
            ),
        ),
        (
            format!("address = \"{ip}\"\nports = \"20000-29999\"\n"),
            format!(
                "address = \"{}\"\nadvertise = \"{}\"\nports = \"{}\"\nprompts = \"{}\"\n",
                at(61, 62),
                at(71, 72),
                pick("21000-21999", "22000-22999"),
                pick("here", "there")
            ),
        ),
    ];
    let file = changes.iter().filter(|(_, to)| !to.is_empty()).fold(
        node.default_node_file(),
        |file, change| {
            assert!(file.contains(&change.0), "{file}");
            file.replacen(&change.0, &change.1, 1)
        },
    );
    let kept = pick(
        &format!("file = \"{}\"\nsound_bytes = 1000000\n", memory()),
        "disk_mib = 0\n",
    );
    format!(
        "{file}\n[trace]\nbytes = 4000000\nhep = \"{}:{PORT}\"\notlp = \"http://{}:{PORT}\"\n{kept}\n\
         [log]\nformat = \"{}\"\n",
        at(53, 54),
        at(55, 56),
        pick("text", "json")
    )
}

fn memory() -> String {
    format!("/dev/shm/banyan-test-{}-keys", std::process::id())
}

/// A call of the office's, refused by its carrier: the INVITE that the carrier got, and at which address its audio was awaited.
fn refused(node: &Node) -> (Message, String) {
    let peers = Peers::default();
    let carrier = peers.at(callee(node));
    let call = peers.at(caller(node)).to(node.sip()).calls(FAR_NUMBER);
    let called = carrier.is_called();
    let invite = called.first();
    let port = invite.media().port();
    let is_taken = |last: &u8| UdpSocket::bind((node.loopback().address(*last), port)).is_err();
    let taken = [61, 62]
        .into_iter()
        .find(is_taken)
        .map_or("nowhere".to_owned(), |last| last.to_string());
    refuse(call, called);
    (invite, taken)
}

fn part(text: &str, after: &str, until: &[char]) -> String {
    text.split(after)
        .nth(1)
        .and_then(|rest| rest.split(until).next())
        .unwrap_or_default()
        .to_owned()
}

/// Whether the node's second port responds to OPTIONS.
fn second_port(node: &Node) -> String {
    let socket = UdpSocket::bind((caller(node).ip(), 0)).expect("a port is free");
    socket
        .set_read_timeout(Some(wait::DEADLINE))
        .expect("a socket has a timeout");
    let from = socket.local_addr().expect("it is bound");
    let to = SocketAddr::new(node.sip().ip(), 5062);
    socket.connect(to).expect("loopback leads there");
    socket
        .send(options("UDP", from, to).as_bytes())
        .expect("loopback takes a datagram");
    // A closed port causes an ICMP error.
    if socket.recv(&mut [0; 2_048]).is_ok() {
        "answers"
    } else {
        "nobody"
    }
    .to_owned()
}

/// The response to an INVITE from a source that matches no trunk.
fn stranger(node: &Node) -> String {
    let peers = Peers::default();
    let stranger = peers.at((node.loopback().address(9), 5080));
    let call = stranger.to(node.sip()).calls(FAR_NUMBER);
    let outcome = wait::for_some(|| match call.first_status(Duration::from_millis(500)) {
        Some(status) => Some(status.to_string()),
        None => (node.metric("banyan_drops_total") > Some(0.0)).then(|| "nothing".to_owned()),
    });
    outcome.expect("it is answered or counted")
}

#[test]
fn each_key_of_the_node_file_has_an_effect() {
    let mut nodes = [
        Node::new(),
        Node::member(Arc::new(LoopbackBlock::take().expect("a block")), 2),
    ];
    let ears = [Listeners::of(&nodes[0]), Listeners::of(&nodes[1])];
    for (node, second) in nodes.iter_mut().zip([false, true]) {
        node.write_node_file(&file(node, second));
        node.start();
        let resources = office_and_carrier(node, Transport::Udp, 10);
        node.apply(&format!(
            "{}\n[[trunk]]\nname = \"named\"\n[trunk.access]\nhosts = [\"pbx.test\"]\n",
            resources.replace(
                "name = \"office\"\n",
                "name = \"office\"\ntrace = \"disk\"\n"
            )
        ));
    }
    let mut seen = Seen::default();
    let both = [&nodes[0], &nodes[1]];
    of_node(&mut seen, both);
    of_sip(&mut seen, both, &ears);
    of_calls(&mut seen, both);
    of_traces(&mut seen, both, &ears);
    of_http(&mut seen, &nodes[0]);

    let tests = tests();
    let missing: Vec<_> = ELSEWHERE
        .iter()
        .filter(|(.., test)| !tests.contains(&format!("fn {test}()")))
        .collect();
    assert!(missing.is_empty(), "no such test: {missing:#?}");
    let elsewhere = ELSEWHERE.iter().flat_map(|(table, names, _)| {
        names.iter().copied().map(move |name| Key {
            table: (*table).to_owned(),
            name,
        })
    });
    // No test has this key: Debian's Pebble has no certificate profiles.
    let untested = Key {
        table: "[sip.tls.acme]".to_owned(),
        name: "profile",
    };
    let all: BTreeSet<Key> = seen
        .0
        .into_iter()
        .chain(elsewhere)
        .chain([untested])
        .collect();
    let known: BTreeSet<Key> = config::node_keys().into_iter().collect();
    let differing: Vec<&Key> = known.symmetric_difference(&all).collect();
    assert!(
        differing.is_empty(),
        "keys that nobody looks at, or that are none: {differing:#?}"
    );
}

/// The texts of all places where tests are.
fn tests() -> String {
    fn read(directory: &Path, into: &mut String) {
        for entry in fs::read_dir(directory)
            .expect("it is there")
            .map_while(Result::ok)
        {
            let path = entry.path();
            if path.is_dir() {
                read(&path, into);
            } else if path.extension().is_some_and(|extension| extension == "rs") {
                *into += &fs::read_to_string(path).expect("it is text");
            }
        }
    }
    let mut all = String::new();
    for directory in ["tests/tests", "crates", "cluster"] {
        read(
            &Path::new(env!("CARGO_MANIFEST_DIR"))
                .join("..")
                .join(directory),
            &mut all,
        );
    }
    all
}

fn has(node: &Node, path: &str) -> bool {
    node.dir().join(path).exists()
}

fn of_node(seen: &mut Seen, both: [&Node; 2]) {
    let own = |node: &Node, field: &str| items(node, "nodes")[0][field].to_string();
    seen.differs(("[node]", "id"), both, ["1", "2"], |node| own(node, "id"));
    seen.differs(("[node]", "name"), both, ["\"a\"", "\"b\""], |node| {
        own(node, "name")
    });
    seen.differs(
        ("[node]", "data_dir"),
        both,
        ["data", "elsewhere"],
        |node| {
            if has(node, "data") {
                "data"
            } else {
                "elsewhere"
            }
            .to_owned()
        },
    );
    seen.differs(("[log]", "format"), both, ["text", "json"], |node| {
        if node.log().contains("{\"timestamp\"") {
            "json"
        } else {
            "text"
        }
        .to_owned()
    });
}

fn of_sip(seen: &mut Seen, both: [&Node; 2], ears: &[Listeners; 2]) {
    seen.differs(
        ("[sip]", "listen"),
        both,
        ["nobody", "answers"],
        second_port,
    );
    seen.differs(
        ("[sip]", "unknown_sources"),
        both,
        ["403", "nothing"],
        stranger,
    );
    seen.differs(
        ("[sip]", "dns"),
        both,
        ["the first", "the second"],
        |node| first(&ears[place(node)].names, has_received),
    );
}

/// The place of a node among the two.
fn place(node: &Node) -> usize {
    usize::from(node.id()) - 1
}

fn of_calls(seen: &mut Seen, both: [&Node; 2]) {
    let asked = both.map(refused);
    let invite = |node: &Node| asked[place(node)].0.clone();
    seen.differs(
        ("[sip]", "advertise"),
        both,
        ["one.example", "two.example"],
        |node| part(invite(node).text(), "Via: SIP/2.0/UDP ", &[':', ';']),
    );
    seen.differs(
        ("[sip]", "domain"),
        both,
        ["one.test", "two.test"],
        |node| part(invite(node).header("From"), "@", &['>', ';']),
    );
    seen.differs(("[media]", "address"), both, ["61", "62"], |node| {
        asked[place(node)].1.clone()
    });
    seen.differs(("[media]", "advertise"), both, ["71", "72"], |node| {
        invite(node)
            .sdp_line("c=IN IP4")
            .rsplit('.')
            .next()
            .unwrap_or_default()
            .to_owned()
    });
    seen.differs(("[media]", "ports"), both, ["21", "22"], |node| {
        invite(node).sdp_line("m=audio ")[..2].to_owned()
    });
    seen.differs(("[media]", "prompts"), both, ["found", "missing"], prompt);
}

fn of_traces(seen: &mut Seen, both: [&Node; 2], ears: &[Listeners; 2]) {
    let _memory = Gone(memory());
    seen.differs(("[trace]", "file"), both, ["there", "none"], |node| {
        let is_named = fs::read_to_string(node.dir().join("node.toml"))
            .is_ok_and(|text| text.contains(&memory()));
        if is_named && fs::metadata(memory()).is_ok() {
            "there"
        } else {
            "none"
        }
        .to_owned()
    });
    seen.differs(
        ("[trace]", "hep"),
        both,
        ["the first", "the second"],
        |node| first(&ears[place(node)].messages, has_received),
    );
    seen.differs(
        ("[trace]", "otlp"),
        both,
        ["the first", "the second"],
        |node| {
            first(&ears[place(node)].traces, |listener| {
                listener.accept().is_ok()
            })
        },
    );
    seen.differs(
        ("[trace]", "disk_mib"),
        both,
        ["written", "not written"],
        |node| {
            // A thread of its own writes them.
            let limit = if place(node) == 0 {
                wait::DEADLINE
            } else {
                Duration::ZERO
            };
            let is_written = wait::within(limit, || {
                (has(node, "data/traces") || has(node, "elsewhere/traces")).then_some(())
            })
            .is_some();
            if is_written { "written" } else { "not written" }.to_owned()
        },
    );
    seen.differs(
        ("[trace]", "sound_bytes"),
        both,
        ["kept", "not kept"],
        |node| {
            let record = node.settle(1).remove(0);
            let output = node.banyan([
                "trace",
                record.text("id"),
                "--sound",
                "--file",
                "sound.pcapng",
            ]);
            let words = String::from_utf8_lossy(&output.stderr).into_owned();
            if words.contains("set `sound_bytes`") {
                "not kept"
            } else {
                "kept"
            }
            .to_owned()
        },
    );
}

/// Removed when the test is over.
struct Gone(String);

impl Drop for Gone {
    fn drop(&mut self) {
        // It may never have been there.
        let _ = fs::remove_file(&self.0);
    }
}

/// Whether `banyan check` finds the sound file of a flow, which lies in the folder `here`.
fn prompt(node: &Node) -> String {
    let here = node.dir().join("here");
    fs::create_dir_all(&here).expect("a folder");
    tests::tone::write(&here.join("menu.wav"), 440.0, 1).expect("a tone");
    fs::write(
        node.dir().join("flow.toml"),
        "[[flow]]\nname = \"menu\"\nsteps = [{ play = \"menu.wav\" }]\n",
    )
    .expect("a flow");
    let output = node.banyan(["check", "node.toml", "flow.toml"]);
    let words = [output.stdout, output.stderr].concat();
    if String::from_utf8_lossy(&words).contains("menu.wav") {
        "missing"
    } else {
        "found"
    }
    .to_owned()
}

/// `[http]` and the log level.
fn of_http(seen: &mut Seen, usual: &Node) {
    let mut other = Node::new();
    let at = SocketAddr::new(other.http().ip(), 8081);
    fs::write(other.dir().join("token"), "canary\n").expect("a token");
    let mut start = |rate: u32| {
        let listen = format!("listen = \"{}\"\n", other.http());
        let file = other.default_node_file().replace(
            &listen,
            &format!("listen = \"{at}\"\ntoken_file = \"token\"\nrate_per_minute = {rate}\ntrusted_proxies = [\"127.0.0.0/8\"]\nurl = \"https://n1.example.com\"\n"),
        );
        other.kill();
        other.write_node_file(&(file + "\n[log]\nfilter = \"warn\"\n"));
        other.spawn();
        wait::until("it serves", || {
            http::get(at, "/readyz").is_ok_and(|response| response.status == 200)
        });
        allowed(at)
    };
    let rates = [start(7), start(1_000)];
    assert_eq!(rates, ["7", "1000"]);
    seen.0.insert(Key {
        table: "[http]".to_owned(),
        name: "rate_per_minute",
    });
    let nodes = [usual, &other];
    let address_of = |node: &Node| {
        if node.http().ip() == at.ip() {
            at
        } else {
            node.http()
        }
    };
    seen.differs(("[http]", "url"), nodes, ["http", "https"], |node| {
        let token = "Authorization: Bearer canary\r\n";
        let response = http::request_with(address_of(node), "GET", "/v1/nodes", token, "");
        part(&response.expect("it answers").body, r#""url":""#, &[':'])
    });
    seen.differs(("[http]", "listen"), nodes, ["200", "nobody"], |node| {
        http::get(node.http(), "/livez")
            .map_or("nobody".to_owned(), |answer| answer.status.to_string())
    });
    seen.differs(("[http]", "token_file"), nodes, ["200", "401"], |node| {
        let at = address_of(node);
        http::get(at, "/v1/nodes")
            .expect("it answers")
            .status
            .to_string()
    });
    seen.differs(
        ("[http]", "trusted_proxies"),
        nodes,
        ["the peer", "the client"],
        |node| {
            let at = address_of(node);
            let lines = "Authorization: Bearer canary\r\nX-Forwarded-For: 192.0.2.77\r\n";
            let ask =
                |method, path| http::request_with(at, method, path, lines, "").expect("it answers");
            assert_eq!(
                ask("PUT", "/v1/blocklists/callers/+31612345678").status,
                200
            );
            if ask("GET", "/v1/audit").body.contains("192.0.2.77") {
                "the client"
            } else {
                "the peer"
            }
            .to_owned()
        },
    );
    seen.differs(
        ("[log]", "filter"),
        nodes,
        ["says much", "says little"],
        |node| {
            if node.log().contains("is ready") {
                "says much"
            } else {
                "says little"
            }
            .to_owned()
        },
    );
}

/// The rate limit per minute, which the node reports in each response.
fn allowed(at: SocketAddr) -> String {
    let mut stream = TcpStream::connect(at).expect("it listens");
    let request = format!(
        "GET /v1/nodes HTTP/1.1\r\nHost: {at}\r\nAuthorization: Bearer canary\r\nConnection: close\r\n\r\n"
    );
    stream.write_all(request.as_bytes()).expect("it reads");
    let mut answer = String::new();
    stream.read_to_string(&mut answer).expect("it answers");
    part(&answer, "x-ratelimit-limit: ", &['\r'])
}

const PORT: u16 = 5353;
