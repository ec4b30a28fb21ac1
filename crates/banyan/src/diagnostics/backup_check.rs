//! The finding of `banyan doctor` about backups. The cluster does not know of them, so the command reads the file.

use std::fs;
use std::path::Path;

use api::response::FindingRow;
use cluster::Restore;
use machine::WallTime;

/// Whether the file is a whole and recent backup of a cluster with this SIP domain.
pub(super) fn finding(now: WallTime, file: Option<&Path>, domain: &str) -> FindingRow {
    let Some(file) = file else {
        return row("todo", "no backup was checked", Some(ADVICE));
    };
    let name = file.display();
    let failed = |reason: String| row("failed", &format!("{name}: {reason}"), Some(ADVICE));
    let backup = match fs::read(file).map(|bytes| Restore::read(&bytes)) {
        Ok(Ok(backup)) => backup,
        Ok(Err(error)) => return failed(format!("not a whole backup: {error}")),
        Err(error) => return failed(error.to_string()),
    };
    if let Some(other) = backup.domain()
        && other != domain
    {
        return failed(format!("a backup of {other}, not of {domain}"));
    }
    let date = backup.made_at().to_rfc3339();
    if now.0.saturating_sub(backup.made_at().0) > AGE_MS_MAX {
        return failed(format!("its state of {date} is more than two days old"));
    }
    row("ok", &format!("{name} is a whole backup of {date}"), None)
}

fn row(result: &str, found: &str, advice: Option<&str>) -> FindingRow {
    FindingRow {
        check: "backup".to_owned(),
        result: result.to_owned(),
        found: found.to_owned(),
        advice: advice.map(str::to_owned),
    }
}

const ADVICE: &str =
    "run `banyan backup FILE --records FOLDER` daily, and name the newest file with --backup";
/// A daily backup may be late once.
const AGE_MS_MAX: i64 = 48 * 3_600_000;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_old_foreign_or_truncated_backup_fails() {
        let chunks = cluster::State::default().into_snapshot(b"backup a.example".to_vec());
        let bytes: Vec<u8> = chunks.flatten().collect();
        let made_at = Restore::read(&bytes).unwrap().made_at();
        let file = tempfile::NamedTempFile::new().unwrap();
        let check = |hours: i64, domain: &str| {
            let now = WallTime(made_at.0 + hours * 3_600_000);
            finding(now, Some(file.path()), domain).result
        };
        fs::write(file.path(), &bytes).unwrap();
        assert_eq!(check(47, "a.example"), "ok");
        assert_eq!(check(49, "a.example"), "failed");
        assert_eq!(check(1, "b.example"), "failed");
        fs::write(file.path(), &bytes[..bytes.len() - 1]).unwrap();
        assert_eq!(check(1, "a.example"), "failed");
    }
}
