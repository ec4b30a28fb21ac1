//! The reference pages for commands, routes and metrics must match the program's own output. `BANYAN_PAGES=write`
//! regenerates them.

use std::fmt::Write as _;
use std::fs;
use std::process::Command;

use serde_json::Value;
use tests::node::{Node, binary};
use tests::{http, source};

#[test]
fn the_manual_lists_the_commands_of_the_program() {
    let mut page = String::from(
        "# Commands\n\nAs `--help` prints them. Exit codes: 0 done, 1 no, 2 bad usage or bad file, 3 the cluster can't be \
         reached or has no majority.\n`-o json` is for scripts; tables are for people and may change.\n",
    );
    for command in commands(&[]) {
        describe(&[&command], &mut page);
        for below in commands(&[&command]) {
            describe(&[&command, &below], &mut page);
        }
    }
    compare("reference/commands.md", &page);
}

#[test]
fn the_manual_lists_the_routes_and_metrics_of_a_node() {
    let node = Node::with_resources(|_| "[[tenant]]\nname = \"a\"\n".to_owned());
    let mut page = String::from(
        "# HTTP and metrics\n\n`/openapi.json` describes the same for programs, with bodies and answers: clients can be generated from it. \
         With a `token_file` everything but `/livez`, `/readyz` and the console's files needs `Authorization: Bearer` or a [session](../operate/console.md#sign-in). \
         [Roles](../operate/access.md) include those before them: read, operate, admin. A tenant's token may ask where \
         *tenants* says so, and gets what is the tenant's. With [self-service](../operate/access.md#self-service), it also deletes its flows and schedules.\n\n\
         Lists take `limit`, and `after`, which is `next` of the page before; usage and queues have only one page. An unknown \
         parameter is an [error](#errors), except in a GET that has no parameters, in the lists of tokens, nodes, homes, \
         certificates, queues and refused sources, in `/v1/way`, the audio of a recording and Twilio's route. \
         Kinds of resources are those of `banyan get`.\n\n\
         | request | parameters | role | tenants | what it does |\n| --- | --- | --- | --- | --- |\n",
    );
    let document = http::get(node.http(), "/openapi.json").expect("the node answers");
    let document: Value = serde_json::from_str(&document.body).expect("it is JSON");
    for (path, methods) in document["paths"].as_object().expect("paths") {
        // Other kinds are asked for in the same way.
        let is_resource = methods["get"]["tags"][0] == "resources";
        if is_resource && !path.starts_with("/v1/trunks") {
            continue;
        }
        let path = if is_resource {
            path.replace("/v1/trunks", "/v1/{kind}")
        } else {
            path.clone()
        };
        for (method, operation) in methods.as_object().expect("methods") {
            let parameters = operation["parameters"].as_array().into_iter().flatten();
            let names: Vec<String> = parameters
                .filter(|parameter| parameter["in"] == "query")
                .filter_map(|parameter| Some(format!("`{}`", parameter["name"].as_str()?)))
                .collect();
            let summary = operation["summary"]
                .as_str()
                .expect("every operation has a summary");
            let role = operation["x-role"].as_str().unwrap_or("none");
            let tenants = if operation["x-tenants"] == true {
                "yes"
            } else if operation["x-self-service"] == true {
                "self-service"
            } else {
                ""
            };
            let method = method.to_uppercase();
            let names = names.join(", ");
            let _ = writeln!(
                page,
                "| `{method} {path}` | {names} | {role} | {tenants} | {summary} |"
            );
        }
    }
    list_errors(&document, &mut page);
    page.push_str(
        "\n## Metrics\n\n`/metrics`, for Prometheus.\n\n| name | type | meaning |\n| --- | --- | --- |\n",
    );
    let metrics = http::get(node.http(), "/metrics")
        .expect("the node answers")
        .body;
    for line in metrics
        .lines()
        .filter_map(|line| line.strip_prefix("# HELP "))
    {
        let (name, meaning) = line.split_once(' ').expect("a name and its meaning");
        let kind = metrics
            .lines()
            .find_map(|line| line.strip_prefix(&format!("# TYPE {name} ")[..]));
        let _ = writeln!(
            page,
            "| `{name}` | {} | {meaning} |",
            kind.expect("every metric has a type")
        );
    }
    compare("reference/http.md", &page);
}

fn list_errors(document: &Value, page: &mut String) {
    page.push_str(
        "\n## Errors\n\nErrors are `application/problem+json` (RFC 9457). `detail` says what to do, and its words may change. \
         `error_code` is for programs: a code keeps its meaning, and a later release may add codes. `fields` has the `path` and \
         `detail` of each wrong field or query parameter, where the error has one.\n\n\
         ```json\n{\"type\": \"about:blank\", \"title\": \"bad request\", \"status\": 400, \"detail\": \"a node id must be greater than 0\",\n \
         \"error_code\": \"invalid_field\", \"fields\": [{\"path\": \"id\", \"detail\": \"a node id must be greater than 0\"}]}\n```\n\n\
         | `error_code` | status | meaning |\n| --- | --- | --- |\n",
    );
    let codes = &document["components"]["schemas"]["ProblemDocument"]["properties"]["error_code"]["x-extensible-enum"];
    for code in codes.as_array().expect("the codes are listed") {
        let text = |name: &str| code[name].as_str().expect("text");
        let _ = writeln!(
            page,
            "| `{}` | {} | {} |",
            text("value"),
            code["status"],
            text("description")
        );
    }
}

/// The `--help` output of a subcommand.
fn help(words: &[&str]) -> String {
    let mut command = Command::new(binary());
    command.args(words).arg("--help");
    for name in [
        "BANYAN_ENDPOINT",
        "BANYAN_ENDPOINT_CA",
        "BANYAN_TOKEN",
        "COLUMNS",
    ] {
        command.env_remove(name);
    }
    let output = command.output().expect("the program runs");
    String::from_utf8(output.stdout).expect("text")
}

/// The commands below these words.
fn commands(words: &[&str]) -> Vec<String> {
    let text = help(words);
    let Some((_, list)) = text.split_once("Commands:\n") else {
        return Vec::new();
    };
    let names = list
        .lines()
        .take_while(|line| !line.is_empty())
        // The headings of groups are indented less, and the rest of a summary more.
        .filter(|line| line.starts_with("  ") && !line.starts_with("    "));
    names
        .filter_map(|line| line.split_whitespace().next())
        .filter(|name| *name != "help")
        .map(str::to_owned)
        .collect()
}

fn describe(words: &[&str], page: &mut String) {
    let depth = "#".repeat(words.len() + 1);
    let _ = write!(
        page,
        "\n{depth} banyan {}\n\n```text\n{}\n```\n",
        words.join(" "),
        help(words).trim_end()
    );
}

#[track_caller]
fn compare(name: &str, page: &str) {
    let path = source::root().join("docs").join(name);
    if std::env::var("BANYAN_PAGES").is_ok_and(|value| value == "write") {
        fs::write(&path, page).expect("the manual can be written");
    }
    let stands = fs::read_to_string(&path).unwrap_or_default();
    assert!(
        stands == page,
        "docs/{name} differs from the program: run this test with BANYAN_PAGES=write"
    );
}

/// `docs/reference/http.md` has the names that a node exposes, by the test above.
#[test]
fn alerts_and_dashboard_name_metrics_that_exist() {
    let page =
        fs::read_to_string(source::root().join("docs/reference/http.md")).expect("the manual");
    for file in ["alerts.yml", "grafana.json"] {
        let text =
            fs::read_to_string(source::root().join("deploy").join(file)).expect("it is there");
        let words = text.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
        let names: Vec<&str> = words.filter(|word| word.starts_with("banyan_")).collect();
        assert!(names.len() > 10, "{file}: {names:?}");
        for name in names {
            // Histograms and summaries have their parts under names of their own.
            let parts = ["_bucket", "_sum", "_count"];
            let whole = parts
                .iter()
                .find_map(|part| name.strip_suffix(part))
                .unwrap_or(name);
            let is_listed = [name, whole]
                .iter()
                .any(|name| page.contains(&format!("| `{name}` |")));
            assert!(
                is_listed,
                "deploy/{file}: {name} is no metric of docs/reference/http.md"
            );
        }
    }
}
