//! `banyan doctor`: what people would check by hand when a trunk does not work, or before a cluster goes live.

use std::path::Path;

use api::response::{ClusterDiagnosis, Diagnosis, FindingRow, Rows};
use serde_json::json;

use super::backup_check;
use crate::cli::Format;
use crate::client::{Client, escape, typed};
use crate::failure::{Failure, Result};
use crate::output::{self, Column, column, print_text};

const FINDINGS: &[Column] = &[
    column("RESULT", "result"),
    column("CHECK", "check"),
    column("FOUND", "found"),
    column("ADVICE", "advice"),
];

/// Prints the findings. Fails if a check has failed.
pub fn doctor(
    client: &Client,
    trunk: Option<&str>,
    backup: Option<&Path>,
    format: Format,
) -> Result {
    let findings = match trunk {
        Some(trunk) => examine_trunk(client, trunk)?,
        None => examine_cluster(client, backup)?,
    };
    match format {
        Format::Table => print_text(&findings.iter().map(format_finding).collect::<String>()),
        other => output::list("doctor", &findings.sent, other, FINDINGS)?,
    }
    if findings.iter().any(|finding| finding.result == "failed") {
        return Err(Failure::Reported(1));
    }
    Ok(())
}

fn examine_trunk(client: &Client, trunk: &str) -> Result<Rows<FindingRow>> {
    let Some(response) = client.find(&format!("/v1/doctor/{}", escape(trunk)))? else {
        return Err(Failure::General(format!(
            "no trunk is called {trunk}; `banyan get trunks` lists them"
        )));
    };
    Ok(typed::<Diagnosis>(&response)?.findings)
}

fn examine_cluster(client: &Client, backup: Option<&Path>) -> Result<Rows<FindingRow>> {
    let response = client.find("/v1/doctor")?.unwrap_or_default();
    let mut diagnosis: ClusterDiagnosis = typed(&response)?;
    if diagnosis.findings.is_empty() {
        return Err(Failure::General(
            "this node's release can't check a whole cluster: upgrade it, or name a trunk"
                .to_owned(),
        ));
    }
    let now = env::Clock::wall(&node::SystemClock::start());
    let own = backup_check::finding(now, backup, &diagnosis.domain);
    diagnosis.findings.add_page(typed(&json!([own]))?);
    Ok(diagnosis.findings)
}

/// A finding, and what to do below it.
fn format_finding(finding: &FindingRow) -> String {
    let text = |text: &str| text.replace(char::is_control, " ");
    let advice = match text(finding.advice.as_deref().unwrap_or_default()) {
        advice if advice.is_empty() => advice,
        advice => format!("{:8}{:14}do: {advice}\n", "", ""),
    };
    format!(
        "{:8}{:14}{}\n{advice}",
        text(&finding.result),
        text(&finding.check),
        text(&finding.found)
    )
}

#[cfg(test)]
mod tests {

    use super::*;

    #[test]
    fn advice_is_printed_below_its_finding() {
        let finding = json!({"check": "options", "result": "failed", "found": "x\u{1b}[2J", "advice": "see y"});
        let lines = "failed  options       x [2J\n                      do: see y\n";
        assert_eq!(format_finding(&typed(&finding).unwrap()), lines);
        assert_eq!(
            format_finding(
                &typed(&json!({"check": "call", "result": "ok", "found": "z"})).unwrap()
            ),
            "ok      call          z\n"
        );
    }
}
