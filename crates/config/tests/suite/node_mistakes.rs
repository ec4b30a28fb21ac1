//! Error messages for invalid node files. Expected locations and hints are written out literally.

use config::{Source, check, read_node};

#[track_caller]
fn assert_node_errors(text: &str, expected: &[&str]) {
    let source = Source {
        path: "n.toml".into(),
        text: text.into(),
    };
    let found = match read_node(&source) {
        Ok((_, warnings)) => warnings,
        Err(problems) => problems,
    };
    let found: Vec<String> = found.iter().map(ToString::to_string).collect();
    assert_eq!(found, expected, "\n{text}");
}

#[test]
fn a_collector_of_traces_is_an_address_without_secrets() {
    let trace = |key: &str| format!("[node]\nid = 1\n[trace]\n{key}\n");
    for good in [
        "http://127.0.0.1:4318",
        "https://otel.example.net/v1/traces",
        "http://[::1]:4318/",
    ] {
        assert_node_errors(&trace(&format!("otlp = \"{good}\"")), &[]);
    }
    assert_node_errors(
        &trace("otlp = \"127.0.0.1:4318\""),
        &[
            "n.toml:4:8: `127.0.0.1:4318` is not an http or https URL (such as http://127.0.0.1:4318)",
        ],
    );
    assert_node_errors(
        &trace("otlp = \"http://u:canary@h:4318\""),
        &[
            "n.toml:4:8: the collector's address has a user name in it (put its credentials into the \
           environment variable OTEL_EXPORTER_OTLP_HEADERS)",
        ],
    );
}

#[test]
fn node_file_mistakes_are_reported() {
    assert_node_errors("[node]\nid = 1\n", &[]);
    assert_node_errors("[node]\nname = \"a\"\n", &["n.toml:1:1: [node] needs `id`"]);
    assert_node_errors(
        "[[tenant]]\nname = \"a\"\n",
        &["n.toml:1:1: this is not a node file (a node file has [node] with an id)"],
    );
    assert_node_errors(
        "[node]\nid = 1\n[sip]\nlisten = [\"udp:127.0.0.1:5060\"]\n",
        &[
            "n.toml:4:11: `udp:127.0.0.1:5060` is not a valid listen address (such as udp://127.0.0.1:5060)",
        ],
    );
    assert_node_errors(
        "[node]\nid = 1\n[sip]\nlisten = [\"tls://127.0.0.1:5061\"]\n",
        &[
            "n.toml:4:11: a TLS listener needs a certificate (add [sip.tls] with certificate and key)",
        ],
    );
    assert_node_errors(
        "[node]\nid = 1\n[sip]\nlisten = [\"udp://127.0.0.1:5060\", \"udp://127.0.0.1:5060\"]\n",
        &["n.toml:4:35: udp://127.0.0.1:5060 appears twice"],
    );
    assert_node_errors(
        "[node]\nid = 1\n[http]\nlisten = \"0.0.0.0:8080\"\n",
        &["n.toml:4:10: the API may not listen beyond loopback without a token (set token_file)"],
    );
    assert_node_errors(
        "[node]\nid = 1\n[http]\nlisten = \"0.0.0.0:8080\"\ntoken_file = \"t\"\n",
        &[],
    );
    assert_node_errors(
        "[node]\nid = 1\n[sip]\nlisten = [\"udp://0.0.0.0:5060\"]\n",
        &["n.toml:4:11: 0.0.0.0 is a wildcard address, which peers can't send to (set advertise)"],
    );
    assert_node_errors(
        "[node]\nid = 4\n[cluster]\nlisten = \"127.0.0.1:7000\"\npeers = [\"1@127.0.0.1:7000\"]\nsecret_file = \"k\"\n",
        &[
            "n.toml:5:9: node 4 is not among its own peers (correct node.id, or add \"4@ADDRESS:PORT\" to cluster.peers; \
             to join a running cluster, leave peers out)",
        ],
    );
    assert_node_errors(
        "[node]\nid = 1\n[[home]]\nname = \"h\"\naddress = \"192.0.2.10/32\"\nnodes = [1]\n",
        &[
            "n.toml:3:1: warning: home `h` has only one eligible node, so it can't fail over (list at least two)",
        ],
    );
    assert_node_errors(
        "[node]\nid = 1\n[[home]]\nname = \"h\"\naddress = \"192.0.2.0/24\"\n",
        &["n.toml:3:1: home `h` must be one address (such as 192.0.2.0/32)"],
    );
    assert_node_errors(
        "[node]\nid = 1\n[log]\nformat = \"jason\"\n",
        &["n.toml:4:10: `jason` is not `text` or `json` (did you mean `json`?)"],
    );
    assert_node_errors(
        "[node]\nid = 1\n[[trunk]]\nname = \"x\"\n",
        &["n.toml:3:3: `trunk` belongs in a resource file (which has no [node])"],
    );
}

#[test]
fn invalid_cluster_members_are_refused() {
    let cluster = |lines: &str| {
        format!(
            "[node]\nid = 1\n[cluster]\nlisten = \"127.0.0.1:7000\"\nsecret_file = \"k\"\n{lines}\n"
        )
    };
    assert_node_errors(&cluster(""), &[]);
    assert_node_errors(
        &cluster("peers = [\"1@127.0.0.1:7000\", \"2@127.0.0.1:7001\", \"3@node-3.example:7002\"]"),
        &[],
    );
    assert_node_errors(
        &cluster("peers = [\"1@127.0.0.1:7000\", \"2@127.0.0.1\", \"3@:7\"]"),
        &[
            "n.toml:6:30: `2@127.0.0.1` is not ID@ADDRESS:PORT (such as 1@127.0.0.1:7000)",
            "n.toml:6:45: `3@:7` is not ID@ADDRESS:PORT (such as 1@127.0.0.1:7000)",
        ],
    );
    assert_node_errors(
        &cluster(
            "peers = [\"1@127.0.0.1:7000\", \"1@127.0.0.1:7001\", \"3@127.0.0.1:7000\", \"0@127.0.0.1:7003\"]",
        ),
        &[
            "n.toml:6:30: node 1 appears twice",
            "n.toml:6:50: nodes 1 and 3 have the same address (give each node its own address or port)",
            "n.toml:6:70: 0 is not a valid node id (1 or more)",
        ],
    );
    assert_node_errors(
        &cluster("peers = [\"1@127.0.0.1:7000\", \"2@127.0.0.1:7001\"]"),
        &[
            "n.toml:6:9: warning: a cluster of two nodes loses its quorum when either fails (three survive the loss of one)",
        ],
    );
    assert_node_errors(
        &cluster("peers = [\"1@127.0.0.1:7009\", \"2@127.0.0.1:7001\", \"3@127.0.0.1:7002\"]"),
        &[
            "n.toml:6:10: warning: node 1 listens on 127.0.0.1:7000, but `peers` has another address for it \
           (use the same address, unless there is NAT between the nodes)",
        ],
    );
    assert_node_errors(
        &cluster("detect = \"99ms\""),
        &["n.toml:6:10: detect is not from 100ms to 1m (500ms suits a stable network)"],
    );
    assert_node_errors(&cluster("shard_size = 5"), &[]);
    assert_node_errors(
        &cluster("shard_size = 2"),
        &[
            "n.toml:6:14: shard_size is not 0, 3 or 5 (3 survive the loss of one node, 5 of two; 0: no shards)",
        ],
    );
    assert_node_errors(
        &cluster("detect = \"100ms\"\non_quorum_loss = \"keep\""),
        &[],
    );
    assert_node_errors(
        &cluster("keep_floating_for = \"25h\"\non_quorum_loss = \"keep-floating\""),
        &[
            "n.toml:6:21: keep_floating_for is not from 1s to 24h",
            "n.toml:7:18: warning: no home has an interface (only a [[home]] with `interface` is kept; without one this is the same as \"keep\")",
        ],
    );
    assert_node_errors(
        &cluster("detect = 500\non_quorum_loss = \"deaf\"\nsecret_fle = \"k\""),
        &[
            "n.toml:6:10: expected a time span, found a number (in quotes)",
            "n.toml:7:18: `deaf` is not `mute`, `keep` or `keep-floating`",
            "n.toml:8:1: unknown key `secret_fle` in [cluster] (did you mean `secret_file`?)",
        ],
    );
    assert_node_errors(
        "[node]\nid = 1\n[cluster]\nlisten = \"127.0.0.1:0\"\nsecret_file = \"k\"\n",
        &["n.toml:4:10: 0 is not a valid port (1 to 65535)"],
    );
}

#[test]
fn nodes_share_a_secret_and_may_have_certificates() {
    let cluster = |lines: &str| format!("[node]\nid = 1\n[cluster]\n{lines}\n");
    assert_node_errors(&cluster("secret_file = \"k\""), &[]);
    assert_node_errors(
        &cluster("secret_file = \"k\"\ncertificate = \"c\"\nkey = \"k\"\nca = \"a\""),
        &[],
    );
    assert_node_errors(
        &cluster(""),
        &[
            "n.toml:3:1: the nodes need a shared secret to authenticate each other (set secret_file, the same on every node)",
        ],
    );
    assert_node_errors(
        &cluster("certificate = \"c\"\nkey = \"k\"\nca = \"a\""),
        &[
            "n.toml:4:15: certificate without secret_file (the secret also encrypts passwords and signs SIP tags)",
        ],
    );
    assert_node_errors(
        &cluster("secret_file = \"k\"\nkey = \"k\""),
        &["n.toml:5:7: key without certificate and ca (all three, or none)"],
    );
}

#[test]
fn invalid_homes_are_refused() {
    let home = |lines: &str| {
        format!("[node]\nid = 1\n[[home]]\nname = \"h\"\naddress = \"192.0.2.10/32\"\n{lines}\n")
    };
    assert_node_errors(
        &home("nodes = [1, 2]\nsip = [\"udp:5060\", \"tcp:5060\"]\nmedia_ports = \"10000-20000\""),
        &[],
    );
    assert_node_errors(
        &home("nodes = [1, 1]"),
        &[
            "n.toml:3:1: warning: home `h` has only one eligible node, so it can't fail over (list at least two)",
        ],
    );
    assert_node_errors(
        &home("nodes = [1, 0]"),
        &["n.toml:6:13: 0 is not a valid node id (1 or more)"],
    );
    assert_node_errors(
        &home("sip = []"),
        &["n.toml:6:7: home `h` has no port (udp:5060)"],
    );
    assert_node_errors(
        &home("sip = [\"udp:5060\", \"udp\", \"udp:0\"]"),
        &[
            "n.toml:6:20: `udp` is not TRANSPORT:PORT (such as udp:5060)",
            "n.toml:6:27: `udp:0` is not TRANSPORT:PORT (such as udp:5060)",
        ],
    );
    assert_node_errors(
        &home("sip = [\"udp:5060\", \"udp:5060\", \"tcp:5060\", \"tls:5060\"]"),
        &[
            "n.toml:6:20: udp:5060 appears twice",
            "n.toml:6:44: tcp and tls can't share port 5060",
            "n.toml:6:44: a TLS listener needs a certificate (add [sip.tls] with certificate and key)",
        ],
    );
    assert_node_errors(
        &home("hook_timeout = \"500ms\""),
        &["n.toml:6:16: hook_timeout is not from 1s to 1h (each shipped hook names its own)"],
    );
    assert_node_errors(
        &home("media_ports = \"10000-10002\""),
        &["n.toml:6:15: the port range is too small: a call needs four ports"],
    );
    assert_node_errors(
        &home("interface = \"eth0\"\nhook = \"move-it\""),
        &["n.toml:3:1: home `h` has both an interface and a hook"],
    );
    assert_node_errors(
        &home("[[home]]\nname = \"i\"\naddress = \"192.0.2.10/32\""),
        &["n.toml:6:1: home `i` and home `h` are the same"],
    );
    assert_node_errors(
        &home(
            "[cluster]\nsecret_file = \"k\"\npeers = [\"1@127.0.0.1:7000\"]\n[[home]]\nname = \"i\"\naddress = \"192.0.2.11\"\nnodes = [1, 2]",
        ),
        &["n.toml:12:13: warning: node 2 is not among the peers (fine if it joins later)"],
    );
    assert_node_errors(
        &home("[sip]\nlisten = [\"udp://192.0.2.10:5060\"]"),
        &[
            "n.toml:3:1: warning: udp://192.0.2.10:5060 is also in [sip] listen \
           (the node that holds a home opens its sockets; remove it from listen)",
        ],
    );
    assert_node_errors(
        "[node]\nid = 1\n[[home]]\nname = \"h\"\naddress = \"0.0.0.0/32\"\n",
        &["n.toml:5:11: 0.0.0.0 is a wildcard address, which peers can't send to"],
    );
    assert_node_errors(
        "[node]\nid = 1\n[[home]]\nname = \"h\"\n",
        &["n.toml:3:1: [home] needs `address`"],
    );
}

/// FL12: a trunk's ports lie within every home's too; the twin's do.
#[test]
fn fl12_ports_outside_a_homes_are_refused() {
    let set = |home: &str| {
        let node = format!(
            "[node]\nid = 1\n[media]\nports = \"10000-40000\"\n[[home]]\nname = \"h\"\naddress = \"192.0.2.10/32\"\n{home}\n"
        );
        let trunk = "[[trunk]]\nname = \"x\"\n[trunk.media]\nports = \"20000-30000\"\n";
        let files = [
            Source {
                path: "n.toml".into(),
                text: node,
            },
            Source {
                path: "t.toml".into(),
                text: trunk.into(),
            },
        ];
        check(&files)
            .problems
            .iter()
            .map(ToString::to_string)
            .collect::<Vec<_>>()
    };
    assert_eq!(
        set(""),
        [
            "t.toml:4:9: ports 20000-30000 are not within the 10000-20000 of home `h` (widen its media_ports in the node file)"
        ]
    );
    assert_eq!(set("media_ports = \"10000-40000\""), Vec::<String>::new());
}

#[test]
fn node_files_of_one_cluster_must_agree() {
    let file = |id: u64, detect: &str, peers: &str, home: &str| {
        format!(
            "[node]\nid = {id}\n[cluster]\nsecret_file = \"k\"\ndetect = \"{detect}\"\n\
             peers = [\"1@a.example:7000\", \"2@b.example:7000\", \"{peers}\"]\n\
             [[home]]\nname = \"h\"\naddress = \"{home}/32\"\n"
        )
    };
    let set = |second: String| {
        let first = file(1, "500ms", "3@c.example:7000", "192.0.2.10");
        let files = [
            Source {
                path: "a.toml".into(),
                text: first,
            },
            Source {
                path: "b.toml".into(),
                text: second,
            },
        ];
        check(&files)
            .problems
            .iter()
            .map(ToString::to_string)
            .collect::<Vec<_>>()
    };
    assert_eq!(
        set(file(2, "500ms", "3@c.example:7000", "192.0.2.10")),
        Vec::<String>::new()
    );
    assert_eq!(
        set(file(1, "500ms", "3@c.example:7000", "192.0.2.10")),
        ["b.toml:2:6: node 1 appears twice (first at a.toml:2:6)"]
    );
    assert_eq!(
        set(file(2, "1s", "4@d.example:7000", "192.0.2.11")),
        [
            "b.toml:5:10: its detect differs from that of node 1 (leases are safe only if all agree)",
            "b.toml:6:9: warning: its peers differ from those of node 1",
            "b.toml:7:3: its homes differ from those of node 1 (the same [[home]] list belongs in every node's file)",
        ]
    );
}

#[test]
fn a_certificate_comes_from_files_or_from_acme() {
    let tls = |keys: &str| format!("[node]\nid = 1\n[sip.tls]\n{keys}\n");
    assert_node_errors(&tls("certificate = \"c\"\nkey = \"k\""), &[]);
    let or = "(or [sip.tls.acme], to get both from a CA)";
    assert_node_errors(
        &tls("certificate = \"c\""),
        &[&format!("n.toml:3:1: [sip.tls] needs `key` {or}")],
    );

    let acme = |keys: &str| format!("[node]\nid = 1\n[sip.tls.acme]\n{keys}\n");
    let directory = "directory = \"https://ca.test/dir\"";
    assert_node_errors(
        &acme(&format!(
            "{directory}\nnames = [\"sip.test\"]\ncontact = \"mailto:ops@sip.test\""
        )),
        &[],
    );
    assert_node_errors(
        &acme("names = [\"sip.test\"]"),
        &["n.toml:3:1: [sip.tls.acme] needs `directory`"],
    );
    assert_node_errors(
        &acme(directory),
        &[
            "n.toml:3:1: [sip.tls.acme] needs `names` (the names by which peers and clients call the nodes)",
        ],
    );
    assert_node_errors(
        &acme("directory = \"http://ca.test/dir\"\nnames = [\"sip.test\"]"),
        &[
            "n.toml:4:13: `http://ca.test/dir` is not an ACME directory URL (the https:// URL that the CA publishes)",
        ],
    );
    assert_node_errors(
        &acme(&format!("{directory}\nnames = [\"*.test\"]")),
        &[
            "n.toml:5:10: the wildcard name *.test needs a DNS challenge (set hook, or name each host)",
        ],
    );
    assert_node_errors(
        &acme(&format!(
            "{directory}\nnames = [\"*.test\", \"a b\"]\nhook = \"h\"\ncontact = \"ops\""
        )),
        &[
            "n.toml:5:20: `a b` is not a DNS name",
            "n.toml:7:11: `ops` is not an email address (such as ops@example.net)",
        ],
    );
    let both = format!(
        "[node]\nid = 1\n[sip.tls]\ncertificate = \"c\"\n[sip.tls.acme]\n{directory}\nnames = [\"a.test\"]\n"
    );
    assert_node_errors(
        &both,
        &["n.toml:4:15: certificate can't be combined with [sip.tls.acme] (one or the other)"],
    );
}

#[test]
fn a_missing_value_is_one_error() {
    for text in [
        "[node]\nid = \n",
        "[node]\nid = \r\n",
        "[node]\nid = # one\n",
        "[node]\nid = ",
    ] {
        assert_node_errors(
            text,
            &["n.toml:2:6: `id` has no value (write one after `=`, or delete the key)"],
        );
    }
}

#[test]
fn a_missing_closing_quote_is_one_error() {
    for (written, place, quote) in [
        ("name = \"abc", "3:12", "\""),
        ("name = \"a =", "3:12", "\""),
        ("name = \"a\\\"b", "3:13", "\""),
        ("name = \"abc\r", "3:12", "\""),
        ("name = 'a#c", "3:12", "'"),
        ("name = \"\"\"abc", "4:1", "\"\"\""),
        ("[sip]\nlisten = [\"udp://192.0.2.1:5060]", "4:33", "\""),
    ] {
        assert_node_errors(
            &format!("[node]\nid = 1\n{written}\n"),
            &[&format!(
                "n.toml:{place}: the closing quote is missing (end the text with `{quote}`)"
            )],
        );
    }
}

#[test]
fn a_witness_has_a_cluster_and_no_settings_for_calls() {
    let alone = "[node]\nid = 1\nwitness = true\n";
    assert_node_errors(
        alone,
        &["n.toml:3:11: a witness needs a cluster (add [cluster])"],
    );
    let cluster = "[cluster]\nsecret_file = 's'\n";
    let home = "[[home]]\nname = 'h'\naddress = '192.0.2.1/32'\n";
    assert_node_errors(
        &format!("{alone}{cluster}{home}"),
        &["n.toml:6:3: a witness can't have `home` (remove it, or node.witness)"],
    );
    let files = [
        format!("{alone}{cluster}"),
        format!("[node]\nid = 2\n{cluster}{home}"),
    ];
    let sources = files.map(|text| Source {
        path: "n.toml".into(),
        text,
    });
    assert_eq!(check(&sources).problems, []);
}
