//! Checks the alerts and the dashboard of `deploy/` with promtool, and tests the alerts.

use std::fs;
use std::path::PathBuf;

use crate::shell::{self, Failure, Run};

/// Syntax of rules and queries, and `tests/monitoring/alerts.yml`. A scenario checks that their metrics exist.
pub fn check() -> Result<(), Failure> {
    let promtool = promtool()?;
    Run::new(&promtool)
        .args(["check", "rules", "deploy/alerts.yml"])
        .run()?;
    Run::new(&promtool)
        .args(["test", "rules", "tests/monitoring/alerts.yml"])
        .run()?;
    let from = shell::root().join("deploy/grafana.json");
    let to = shell::target().join("tools/dashboard.yml");
    let dashboard = fs::read_to_string(&from).map_err(Failure::file(&from))?;
    fs::write(&to, as_rules(&dashboard)).map_err(Failure::file(&to))?;
    Run::new(&promtool)
        .args(["check", "rules"])
        .args([to])
        .run()
}

/// The queries of a dashboard as rules, since the tool reads no others. A JSON string is valid YAML.
fn as_rules(dashboard: &str) -> String {
    let mut rules = String::from("groups:\n- name: dashboard\n  rules:\n");
    let queries = dashboard
        .lines()
        .filter_map(|line| line.trim().strip_prefix("\"expr\": "));
    for (number, query) in queries.enumerate() {
        let query = query
            .trim_end_matches(',')
            .replace("$__rate_interval", "5m");
        let query = query.replace("$trunk", ".*").replace("$gateway", ".*");
        rules += &format!("  - record: query_{number}\n    expr: {query}\n");
    }
    rules
}

/// The tool: the system's, or one out of Debian's package. Installed, that would start a server.
fn promtool() -> Result<PathBuf, Failure> {
    if shell::exists("promtool") {
        return Ok("promtool".into());
    }
    let tools = shell::target().join("tools");
    let program = tools.join("promtool");
    if program.is_file() {
        return Ok(program);
    }
    if !shell::exists("apt-get") {
        let remedy = "Install Prometheus, which includes promtool, then try again.".to_owned();
        return Err(Failure::Missing {
            programs: vec!["promtool"],
            remedy,
        });
    }
    fs::create_dir_all(&tools).map_err(Failure::file(&tools))?;
    Run::new("sh")
        .args(["-c", FETCH, "sh"])
        .args([tools])
        .run()?;
    Ok(program)
}

const FETCH: &str = "cd \"$1\" && apt-get download --quiet=2 prometheus && \
                     dpkg-deb --fsys-tarfile prometheus_*.deb | tar x --strip-components=3 ./usr/bin/promtool && \
                     rm prometheus_*.deb";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_query_of_a_dashboard_becomes_a_rule() {
        let dashboard = "{\n \"expr\": \"rate(a{trunk=~\\\"$trunk\\\"}[$__rate_interval])\",\n \"expr\": \"b\"\n}";
        let rules = as_rules(dashboard);
        assert!(
            rules.contains("query_0\n    expr: \"rate(a{trunk=~\\\".*\\\"}[5m])\"\n"),
            "{rules}"
        );
        assert!(rules.ends_with("query_1\n    expr: \"b\"\n"), "{rules}");
    }
}
