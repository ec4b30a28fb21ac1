//! Recordings as people manage them: lists, checksums, downloads, deletions, and the rights for them.

use std::fs;
use std::path::Path;
use std::process::Command;

use serde_json::{Value, json};
use tempfile::TempDir;
use tests::node::Node;
use tests::{http, wait};

use crate::scenarios::centre::services::Desk;

const CALL: &str = "00000000000000a1";
const LATE: &str = "00000000000000a1.late-000000016000.opus";

fn start(storage: &TempDir) -> Node {
    let mut node = Node::new();
    let section = format!(
        "[recording]\ndirectory = '{}'\nplayback = ['token:listed']\n",
        storage.path().display()
    );
    node.write_node_file(&(node.default_node_file() + &section));
    node.start();
    node.await_version(cluster::APPLY_VERSION);
    node
}

/// A node with two tenants. One call of an older release is recorded for both, and has a late file. Each file holds its name.
fn start_with_files(storage: &TempDir) -> Node {
    let shop = [
        format!("2026-03-01/shop/{CALL}.opus"),
        format!("2026-03-01/shop/{LATE}"),
    ];
    let others = [
        format!("2026-03-01/bank/{CALL}.wav"),
        "2026-02-01/bank/00000000000000a2.wav".to_owned(),
    ];
    for name in shop.iter().chain(&others) {
        let path = storage.path().join(name);
        fs::create_dir_all(path.parent().expect("a folder")).expect("a folder");
        fs::write(path, name).expect("a file");
    }
    let node = start(storage);
    node.apply("[[tenant]]\nname = 'shop'\n[[tenant]]\nname = 'bank'\n");
    node
}

/// The exit code, and the output of both streams.
fn run(node: &Node, line: &str) -> (i32, String) {
    let output = node.banyan(line.split(' '));
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    (output.status.code().expect("an exit code"), text)
}

fn create_token(node: &Node, arguments: &str) -> String {
    let output = node.banyan(format!("token create {arguments} -o json").split(' '));
    let token: Value = serde_json::from_slice(&output.stdout).expect("a token");
    token["secret"].as_str().expect("a secret").to_owned()
}

fn send(node: &Node, token: &str, request: &str, body: &Value) -> http::Response {
    let (method, path) = request.split_once(' ').expect("a method and a path");
    let field = format!("Authorization: Bearer {token}\r\n");
    let body = if body.is_null() {
        String::new()
    } else {
        body.to_string()
    };
    http::request_with(node.http(), method, path, &field, &body).expect("an answer")
}

/// `TENANT/FILE` of each listed file, sorted.
fn listed(node: &Node, options: &[&str]) -> Vec<String> {
    let text = |file: &Value, key: &str| file[key].as_str().unwrap_or_default().to_owned();
    let files = node.get("recordings", options);
    let mut names: Vec<_> = files
        .iter()
        .map(|file| text(file, "tenant") + "/" + &text(file, "file"))
        .collect();
    names.sort();
    names
}

fn sha256sum(file: &Path) -> String {
    let output = Command::new("sha256sum")
        .arg(file)
        .output()
        .expect("coreutils");
    String::from_utf8_lossy(&output.stdout[..64]).into_owned()
}

/// `WHO WHAT` of each audit entry about a recording.
fn audited(node: &Node) -> Vec<String> {
    let entries = node
        .get("audit", &[])
        .into_iter()
        .filter(|entry| entry["kind"] == "recording");
    entries
        .map(|entry| format!("{} {}", entry["who"], entry["what"]).replace('"', ""))
        .collect()
}

#[test]
fn a_recorded_call_is_listed_verified_downloaded_and_deleted() {
    let storage = TempDir::new().expect("a directory");
    let mut desk = Desk::new(start(&storage), "recording.file = 'wav'", &[]);
    desk.call();
    desk.assert_connected();
    let id = desk.hang_up().text("id").to_owned();
    let node = &desk.node;
    let file = wait::for_some(|| {
        node.get("recordings", &[])
            .pop()
            .filter(|file| file["sha256"].is_string())
    });
    let file = file.expect("the call is listed with its checksum");
    let path = storage.path().join(format!(
        "{}/_provider/{id}.wav",
        file["day"].as_str().expect("a day")
    ));
    let checksum = sha256sum(&path);
    let mut bytes = fs::read(&path).expect("the file");
    assert_eq!(
        [&file["id"], &file["sha256"], &file["bytes"]],
        [&json!(id), &json!(checksum), &json!(bytes.len())]
    );
    assert_eq!(node.get("recordings", &[&id]), [file]);

    assert_eq!(
        run(node, &format!("recording verify {id}")),
        (0, format!("{checksum}  {id}.wav\n"))
    );
    assert_eq!(
        run(node, &format!("recording download {id} copy.wav")),
        (0, format!("{checksum}  copy.wav\n"))
    );
    assert_eq!(sha256sum(&node.dir().join("copy.wav")), checksum);

    bytes[1_000] ^= 1;
    fs::write(&path, bytes).expect("a file");
    for line in [
        format!("recording verify {id}"),
        format!("recording download {id} copy.wav"),
    ] {
        let (code, text) = run(node, &line);
        assert!(
            code == 1 && text.starts_with(&sha256sum(&path)) && text.contains(&checksum),
            "{text}"
        );
    }

    assert_eq!(run(node, &format!("delete recording {id}")).0, 0);
    assert!(!path.exists() && listed(node, &[]).is_empty());
    assert_eq!(run(node, &format!("recording download {id} gone.wav")).0, 1);
    assert!(!node.dir().join("gone.wav").exists());
    assert_eq!(
        audited(node),
        ["local played", "local played", "local deleted"]
    );
}

#[test]
fn a_tenant_gets_its_own_files_and_each_recording_of_a_call_is_deleted_alone() {
    let storage = TempDir::new().expect("a directory");
    let node = start_with_files(&storage);
    let all = [
        format!("bank/{CALL}.wav"),
        format!("shop/{LATE}"),
        format!("shop/{CALL}.opus"),
    ];
    assert_eq!(listed(&node, &["--since", "2026-03"]), all);
    assert_eq!(listed(&node, &[CALL]), all);
    assert_eq!(
        listed(&node, &["--tenant", "bank", "--until", "2026-03-01"]),
        ["bank/00000000000000a2.wav"]
    );
    let shop = create_token(
        &node,
        "shop --tenant shop --play-recordings --delete-recordings",
    );
    assert_eq!(listed(&node, &["--token", &shop]), all[1..]);

    let ask = |request: &str| send(&node, &shop, request, &Value::Null);
    assert_eq!(
        ask(&format!("GET /v1/recordings/{LATE}")).body,
        format!("2026-03-01/shop/{LATE}")
    );
    for (request, status) in [
        (format!("GET /v1/recordings/{CALL}.wav"), 404),
        (
            format!("GET /v1/recordings/{CALL}?tenant=bank&day=2026-03-01"),
            403,
        ),
        (format!("GET /v1/recordings/..%2Fbank%2F{CALL}.wav"), 404),
        (
            "GET /v1/recordings/00000000000000a2/checksum".to_owned(),
            404,
        ),
        ("DELETE /v1/recordings/00000000000000a2".to_owned(), 404),
        (format!("DELETE /v1/recordings/{LATE}"), 400),
        ("GET /v1/recordings?tenant=bank".to_owned(), 403),
        ("GET /v1/recordings?after=x".to_owned(), 400),
        ("GET /v1/recordings?since=soon".to_owned(), 400),
    ] {
        assert_eq!(ask(&request).status, status, "{request}");
    }
    assert_eq!(run(&node, "get recordings --tenant ../shop").0, 2);
    let old = sha256sum(&storage.path().join("2026-02-01/bank/00000000000000a2.wav"));
    let (code, text) = run(&node, "recording verify 00000000000000a2");
    assert!(
        code == 0 && text.starts_with(&old) && text.contains("no SHA-256 was stored"),
        "{text}"
    );

    let (code, text) = run(&node, &format!("recording delete {CALL}"));
    assert!(
        code == 1 && text.contains("recorded for bank and shop"),
        "{text}"
    );
    let trunk =
        "[[trunk]]\nname = 'pbx'\ntenant = 'shop'\nrecording.file = 'opus'\nrecording.required = ";
    for (is_required, status) in [(true, 403), (false, 200)] {
        node.apply(&format!("{trunk}{is_required}"));
        assert_eq!(ask(&format!("DELETE /v1/recordings/{CALL}")).status, status);
    }
    assert_eq!(listed(&node, &[CALL]), all[..1]);
}

#[test]
fn a_player_that_seeks_is_audited_once() {
    let storage = TempDir::new().expect("a directory");
    let node = start_with_files(&storage);
    for name in ["listed", "other"] {
        let token = create_token(&node, &format!("{name} --play-recordings"));
        for range in ["5-9", "0-", "20-"] {
            let fields = format!("Authorization: Bearer {token}\r\nRange: bytes={range}\r\n");
            let answer = http::request_with(
                node.http(),
                "GET",
                &format!("/v1/recordings/{CALL}"),
                &fields,
                "",
            );
            assert_eq!(answer.expect("an answer").status, 206);
        }
    }
    assert_eq!(audited(&node), ["listed played", "other played"]);
}

#[test]
fn rights_are_granted_by_those_who_have_them_and_survive_a_restore() {
    let storage = TempDir::new().expect("a directory");
    let node = start_with_files(&storage);
    let admin = create_token(&node, "admin --role admin");
    let by_file = create_token(&node, "listed --role admin");
    let tenant = create_token(&node, "tenant --role admin --tenant shop --play-recordings");
    assert_eq!(run(&node, "user create anna --play-recordings").0, 0);
    assert_rights_are_granted_only_by_holders(&node, [&admin, &by_file, &tenant]);
    assert_eq!(run(&node, "token set tenant").0, 2);
    assert_eq!(run(&node, "token set tenant --delete-recordings").0, 0);
    assert_eq!(
        run(
            &node,
            "user set anna --play-recordings=false --delete-recordings"
        )
        .0,
        0
    );

    let backup = node.dir().join("backup").display().to_string();
    assert_eq!(run(&node, &format!("backup {backup}")).0, 0);
    let restored = start(&storage);
    assert_eq!(run(&restored, &format!("restore {backup}")).0, 0);
    assert_eq!(listed(&restored, &["--token", &admin]).len(), 4);
    assert_eq!(
        send(
            &restored,
            &tenant,
            &format!("DELETE /v1/recordings/{CALL}"),
            &Value::Null
        )
        .status,
        200
    );
    assert!(
        run(&restored, "user list -o csv")
            .1
            .ends_with(",false,true,,,,\n")
    );

    assert_eq!(run(&restored, "token revoke admin").0, 0);
    let successor = create_token(&restored, "admin");
    assert_eq!(
        send(&restored, &successor, "GET /v1/recordings", &Value::Null).status,
        403
    );
}

/// Tries to grant and use the recording rights with each token. Leaves `admin` with the right to
/// play, and `tenant` without it.
fn assert_rights_are_granted_only_by_holders(node: &Node, [admin, by_file, tenant]: [&str; 3]) {
    let play = json!({"play_recordings": true});
    for (token, request, body, status) in [
        (admin, "GET /v1/recordings", Value::Null, 403),
        (
            admin,
            "GET /v1/recordings/00000000000000a2/checksum",
            Value::Null,
            403,
        ),
        (admin, "PATCH /v1/tokens/admin", play.clone(), 403),
        (
            admin,
            "POST /v1/tokens",
            json!({"name": "new", "role": "read", "play_recordings": true}),
            403,
        ),
        (
            admin,
            "POST /v1/users",
            json!({"name": "new", "role": "read", "delete_recordings": true}),
            403,
        ),
        (
            admin,
            "PATCH /v1/users/anna",
            json!({"reset_password": true}),
            403,
        ),
        (tenant, "PATCH /v1/tokens/admin", play.clone(), 403),
        (
            by_file,
            "DELETE /v1/recordings/00000000000000a2",
            Value::Null,
            403,
        ),
        (
            by_file,
            "PATCH /v1/tokens/admin",
            json!({"delete_recordings": true}),
            403,
        ),
        (
            admin,
            "PATCH /v1/tokens/tenant",
            json!({"play_recordings": false}),
            200,
        ),
        (tenant, "GET /v1/recordings", Value::Null, 403),
        (by_file, "PATCH /v1/tokens/admin", play, 200),
        (
            admin,
            "GET /v1/recordings/00000000000000a2",
            Value::Null,
            200,
        ),
    ] {
        let answer = send(node, token, request, &body);
        assert_eq!(answer.status, status, "{request} {body}: {}", answer.body);
    }
}

#[test]
fn a_storage_that_hangs_gets_503_and_delays_no_other_request() {
    let storage = TempDir::new().expect("a directory");
    let node = start_with_files(&storage);
    // To open a FIFO blocks forever, as a hard NFS mount does.
    let folder = storage.path().join(".banyan/files/2026-03-01/bank");
    fs::create_dir_all(&folder).expect("a folder");
    let fifo = Command::new("mkfifo")
        .arg(folder.join(format!("{CALL}.wav.sha256")))
        .status();
    assert!(fifo.expect("coreutils").success());
    let address = node.http();
    let list = move || {
        http::get(address, "/v1/recordings")
            .expect("an answer")
            .status
    };
    let clients: Vec<_> = (0..8).map(|_| std::thread::spawn(list)).collect();
    for client in clients {
        assert_eq!(client.join().expect("a status"), 503);
    }
    assert!(node.cdrs().is_empty());
    assert_eq!(listed(&node, &["--tenant", "shop"]).len(), 2);
}
