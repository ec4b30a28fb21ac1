//! The Helm chart and the compose file of `deploy/`: Helm renders each manifest, Kubernetes' own schemas take it, and
//! `banyan check` the node files in it.

use std::fs;
use std::io::Write;
use std::process::{Command, Output, Stdio};

use serde_json::Value;
use tempfile::TempDir;
use tests::certificate::Authority;
use tests::node::binary;
use tests::source;

/// Three machines, two floating addresses.
#[test]
fn each_manifest_of_the_chart_matches_the_kubernetes_schemas() {
    let manifests = rendered(&["--values", "deploy/chart/example.yaml"]);
    let kinds: Vec<_> = manifests
        .iter()
        .map(|manifest| (text(manifest, "/kind"), text(manifest, "/metadata/name")))
        .collect();
    let expected = [
        ("PodDisruptionBudget", "try"),
        ("ConfigMap", "try-files"),
        ("Service", "try"),
        ("StatefulSet", "try-1"),
        ("StatefulSet", "try-2"),
        ("StatefulSet", "try-3"),
    ];
    assert_eq!(kinds, expected);
    for (at, machine) in ["worker-a", "worker-b", "worker-c"].into_iter().enumerate() {
        let pod = manifests[3 + at]
            .pointer("/spec/template/spec")
            .expect("a pod");
        assert_eq!(
            pod["hostNetwork"], true,
            "SIP and RTP need the machine's own addresses"
        );
        assert_eq!(pod["nodeSelector"]["kubernetes.io/hostname"], machine);
        let container = &pod["containers"][0];
        let version = env!("CARGO_PKG_VERSION");
        assert_eq!(container["image"], format!("banyan:{version}"));
        // Addresses are set by root alone, and it may do nothing else.
        let rights = &container["securityContext"];
        assert_eq!(
            (&rights["runAsUser"], &rights["readOnlyRootFilesystem"]),
            (&0.into(), &true.into())
        );
        assert_eq!(
            rights["capabilities"]["add"],
            serde_json::json!(["NET_ADMIN", "NET_RAW", "NET_BIND_SERVICE", "BPF"])
        );
        // A drain may take an hour, but the restart of a hung node must not.
        assert_eq!(pod["terminationGracePeriodSeconds"], 3_600);
        assert_eq!(
            container["livenessProbe"]["terminationGracePeriodSeconds"],
            10
        );
        assert_eq!(
            container["volumeMounts"][1]["subPath"],
            format!("node-{}.toml", at + 1)
        );
    }
    let files = manifests[1]["data"].as_object().expect("files");
    assert_eq!(
        files.keys().collect::<Vec<_>>(),
        ["node-1.toml", "node-2.toml", "node-3.toml"]
    );
    let texts: Vec<_> = files
        .values()
        .map(|file| file.as_str().expect("a text").to_owned())
        .collect();
    assert!(
        texts[2].contains("id = 3\n") && texts[2].contains("[records]\nkeep_days = 90"),
        "{}",
        texts[2]
    );
    accepted(&texts);
}

#[test]
fn a_pod_that_becomes_root_may_open_its_earlier_files() {
    let example = "deploy/chart/example.yaml";
    let manifests = rendered(&["--values", example, "--set", "ranWithoutRoot=true"]);
    let first = "/spec/template/spec/containers/0/securityContext/capabilities/add/0";
    assert_eq!(text(&manifests[3], first), "DAC_OVERRIDE");
}

#[test]
fn without_floating_addresses_no_pod_is_root() {
    let one = [
        "--set",
        "nodes[0].id=1,nodes[0].machine=a,nodes[0].address=198.51.100.11",
    ];
    let manifests = rendered(&one);
    let rights = manifests[3]
        .pointer("/spec/template/spec/containers/0/securityContext")
        .expect("rights");
    assert_eq!(
        (&rights["runAsNonRoot"], &rights["runAsUser"]),
        (&true.into(), &10_001.into())
    );
    assert!(rights["capabilities"].get("add").is_none(), "{rights}");
}

#[test]
fn the_chart_has_tls_nat_ipv6_mounts_and_metrics() {
    let manifests = rendered(&["--values", "tests/install/chart.yaml"]);
    let files = ["/data/node-1.toml", "/data/node-2.toml"].map(|path| text(&manifests[1], path));
    let has = |at: usize, lines: &[&str]| {
        for line in lines {
            assert!(
                files[at].lines().any(|rendered| rendered == *line),
                "{line}\n{}",
                files[at]
            );
        }
    };
    // A node's own `settings` replace the common ones, which replace the chart's.
    has(
        0,
        &[
            "advertise = \"sip-1.example.net\"",
            "advertise = \"203.0.113.1\"",
            "bytes = 0",
            "listen = \"0.0.0.0:8080\"",
        ],
    );
    has(
        1,
        &[
            "advertise = \"[2001:db8:1::2]\"",
            "advertise = \"2001:db8:1::2\"",
            "bytes = 67108864",
            "listen = \"[::]:8080\"",
        ],
    );
    has(
        1,
        &[
            r#"listen = ["udp://[2001:db8::2]:5060","tcp://[2001:db8::2]:5060","tls://[2001:db8::2]:5061"]"#,
            r#"sip = ["udp:5060","tcp:5060","tls:5061"]"#,
            "unknown_sources = \"reject\"",
        ],
    );
    let pod = manifests[4].pointer("/spec/template/spec").expect("a pod");
    let volume = |folder: &str| {
        let find = |list: &Value, key: &str, value: &Value| {
            list.as_array()?
                .iter()
                .find(|item| item[key] == *value)
                .cloned()
        };
        let mount = find(
            &pod["containers"][0]["volumeMounts"],
            "mountPath",
            &folder.into(),
        )
        .expect(folder);
        find(&pod["volumes"], "name", &mount["name"]).expect(folder)
    };
    for (name, secret) in [
        ("tls", "sip-certificate"),
        ("api", "api-token"),
        ("stir", "stir-key"),
    ] {
        assert_eq!(
            volume(&format!("/etc/banyan/{name}"))["secret"]["secretName"],
            secret
        );
    }
    assert_eq!(
        volume("/etc/banyan/hooks")["configMap"]["defaultMode"],
        0o550
    );
    assert_eq!(
        volume("/srv/recordings")["persistentVolumeClaim"]["claimName"],
        "calls"
    );
    let scrape = manifests[5]
        .pointer("/spec/podMetricsEndpoints/0")
        .expect("a PodMonitor");
    assert_eq!(scrape["port"], pod["containers"][0]["ports"][0]["name"]);
    assert_eq!(scrape["authorization"]["credentials"]["name"], "read-token");
    assert_eq!(
        pod["containers"][0]["readinessProbe"]["httpGet"]["host"],
        "::1"
    );
    // `check` reads the certificate.
    let dir = TempDir::new().expect("a directory");
    let pem = Authority::new(dir.path())
        .issue("tls.pem", &["sip-1.example.net"])
        .display()
        .to_string();
    accepted(&files.map(|file| {
        file.replace("/etc/banyan/tls/tls.crt", &pem)
            .replace("/etc/banyan/tls/tls.key", &pem)
    }));
}

#[test]
fn a_pod_with_a_hook_has_its_settings_a_writable_home_and_an_image_with_a_shell() {
    let shipped = [
        "--values",
        "tests/install/chart.yaml",
        "--set",
        "homes[0].hook=/usr/lib/banyan/hooks/aws-route",
    ];
    let refused = helm(&[&["template", "try", "deploy/chart"], &shipped[..]].concat());
    let error = String::from_utf8_lossy(&refused.stderr);
    assert!(
        !refused.status.success() && error.contains("build deploy/hooks.Containerfile"),
        "{error}"
    );

    let manifests = rendered(&[&shipped[..], &["--set", "image.repository=banyan-hooks"]].concat());
    let expected = [
        "AWS_REGION=eu-west-1\n\nAWS_ENI=eni-1\n",
        "AWS_REGION=eu-west-1\n",
    ];
    for (manifest, expected) in manifests[3..5].iter().zip(expected) {
        let pod = manifest.pointer("/spec/template/spec").expect("a pod");
        let container = &pod["containers"][0];
        let find = |list: &Value, key: &str, value: &str| {
            list.as_array()
                .into_iter()
                .flatten()
                .find(|item| item[key] == value)
                .cloned()
                .expect(value)
        };
        let settings = find(
            &container["volumeMounts"],
            "mountPath",
            "/etc/banyan/hooks.conf",
        );
        assert_eq!(manifests[1]["data"][text(&settings, "/subPath")], expected);
        let home = find(&container["env"], "name", "HOME");
        let mount = find(
            &container["volumeMounts"],
            "mountPath",
            text(&home, "/value"),
        );
        assert!(find(&pod["volumes"], "name", text(&mount, "/name"))["emptyDir"].is_object());
        // Only as the first process does `banyan server` wait for its guard.
        assert!(pod["shareProcessNamespace"].is_null());
    }
}

#[test]
fn a_home_of_the_chart_spreads_its_calls_only_on_request() {
    let files = |more: &[&str]| -> Vec<String> {
        let manifests = rendered(&[&["--values", "deploy/chart/example.yaml"], more].concat());
        let files = manifests[1]["data"].as_object().expect("files").values();
        files
            .map(|file| file.as_str().expect("a text").to_owned())
            .collect()
    };
    assert!(files(&[]).iter().all(|file| !file.contains("spread")));

    // A bare `off` in a values file is false.
    let spread = files(&["--set", "homes[0].spread=nodes,homes[1].spread=false"]);
    for file in &spread {
        let lines: Vec<_> = file
            .lines()
            .filter(|line| line.contains("spread"))
            .collect();
        assert_eq!(lines, ["spread = \"nodes\"", "spread = \"off\""]);
    }
    accepted(&spread);
}

#[test]
fn a_chart_without_machines_reports_what_is_missing() {
    let output = helm(&["template", "try", "deploy/chart"]);
    let printed = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(
        !output.status.success() && printed.contains("`nodes` is empty: name the machines"),
        "{printed}"
    );
}

#[test]
fn the_node_files_of_the_compose_file_are_consistent() {
    let file =
        |id| fs::read_to_string(source::root().join(format!("deploy/compose/node-{id}.toml")));
    accepted(&[1, 2, 3].map(|id| file(id).expect("a node file")));
}

#[test]
fn nine_nodes_of_a_contact_centre_have_consistent_files() {
    let first =
        fs::read_to_string(source::root().join("deploy/contact-centre.toml")).expect("a node file");
    let of = |id: u8| {
        let own = |line: &str| line.replace("192.0.2.11", &format!("192.0.2.1{id}"));
        let line = |line: &str| match line {
            "id = 1" => format!("id = {id}"),
            _ if line.ends_with("# own") => own(line),
            _ => line.to_owned(),
        };
        first.lines().map(line).collect::<Vec<_>>().join("\n")
    };
    accepted(&[1, 2, 3, 4, 5, 6, 7, 8, 9].map(of));
    assert_eq!(first.matches("[[home]]").count(), 1);
    assert!(first.ends_with("spread = \"nodes\"\n"));
}

/// The node files of one cluster, alone and side by side.
fn accepted(files: &[String]) {
    let dir = TempDir::new().expect("a directory");
    let names: Vec<String> = (1..=files.len())
        .map(|at| format!("node-{at}.toml"))
        .collect();
    for (name, file) in names.iter().zip(files) {
        fs::write(dir.path().join(name), file).expect("written");
    }
    let output = Command::new(binary())
        .arg("check")
        .args(&names)
        .current_dir(dir.path())
        .output();
    let output = output.expect("banyan runs");
    let printed = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert!(
        output.status.success() && printed.contains("\nok: "),
        "{printed}"
    );
}

/// The manifests for these values, each held against Kubernetes' schemas.
fn rendered(values: &[&str]) -> Vec<Value> {
    let strict = helm(&[&["lint", "--strict", "deploy/chart"], values].concat());
    assert!(
        strict.status.success(),
        "{}",
        String::from_utf8_lossy(&strict.stdout)
    );
    let output = helm(&[&["template", "try", "deploy/chart"], values].concat());
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    let dir = TempDir::new().expect("a directory");
    let file = dir.path().join("all.yaml");
    fs::write(&file, &output.stdout).expect("written");
    python(
        &[
            "-m",
            "kubernetes_validate",
            "--strict",
            &file.to_string_lossy(),
        ],
        b"",
    );
    let json = "import json, sys, yaml; json.dump([it for it in yaml.safe_load_all(sys.stdin) if it], sys.stdout)";
    serde_json::from_slice(&python(&["-c", json], &output.stdout)).expect("a list")
}

fn helm(words: &[&str]) -> Output {
    let mut command = Command::new(source::tools("charts/helm"));
    command.args(words).current_dir(source::root());
    command
        .output()
        .expect("helm runs; `cargo xtask test --only packages` fetches it")
}

fn python(words: &[&str], input: &[u8]) -> Vec<u8> {
    let mut command = Command::new("python3");
    command
        .args(words)
        .env("PYTHONPATH", source::tools("charts/python"));
    let process = command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn();
    let mut process = process.expect("python3 runs");
    process
        .stdin
        .take()
        .expect("a pipe")
        .write_all(input)
        .expect("it reads");
    let output = process.wait_with_output().expect("it ends");
    let printed = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(
        output.status.success(),
        "{printed}{}",
        String::from_utf8_lossy(&output.stdout)
    );
    output.stdout
}

fn text<'a>(manifest: &'a Value, path: &str) -> &'a str {
    manifest
        .pointer(path)
        .and_then(Value::as_str)
        .unwrap_or_default()
}
