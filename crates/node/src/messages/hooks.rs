//! The state of a node's hooks. For each address, the body has
//! `action(1) phase(1) began_ms(8) elapsed_ms(8) length(2) home length(2) address length(2) error`.

use std::net::IpAddr;
use std::time::Duration;

use env::{HookAction, HookPhase};
use machine::WallTime;

use super::take;

/// The last run of an address's hook on one node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HookReport {
    /// The name of the address's home.
    pub home: String,
    /// The address.
    pub address: IpAddr,
    /// What the hook was asked to do.
    pub action: HookAction,
    /// How far it is.
    pub phase: HookPhase,
    /// When it began, by its node's clock.
    pub began: WallTime,
    /// How long it has run.
    pub elapsed: Duration,
    /// Why this action last failed. It stays while the action is retried.
    pub error: Option<String>,
}

pub(super) fn write(reports: &[HookReport]) -> Vec<u8> {
    let mut out = Vec::new();
    for report in reports {
        out.extend([report.action as u8, report.phase as u8]);
        out.extend(report.began.0.to_be_bytes());
        out.extend(
            u64::try_from(report.elapsed.as_millis())
                .unwrap_or(u64::MAX)
                .to_be_bytes(),
        );
        for text in [
            &report.home,
            &report.address.to_string(),
            report.error.as_deref().unwrap_or_default(),
        ] {
            let bytes = text.as_bytes().iter().take(TEXT_BYTES_MAX);
            out.extend((bytes.len() as u16).to_be_bytes());
            out.extend(bytes);
        }
    }
    out
}

pub(super) fn read(bytes: &mut &[u8]) -> Option<HookReport> {
    let [action, phase] = take(bytes)?.map(usize::from);
    let began = i64::from_be_bytes(take(bytes)?);
    let elapsed = u64::from_be_bytes(take(bytes)?);
    let home = text(bytes)?;
    let address = text(bytes)?;
    let error = text(bytes)?;
    Some(HookReport {
        home,
        address: address.parse().ok()?,
        action: *[HookAction::Add, HookAction::Del].get(action)?,
        phase: *[
            HookPhase::Running,
            HookPhase::Done,
            HookPhase::Failed,
            HookPhase::Cancelled,
        ]
        .get(phase)?,
        began: WallTime(began),
        elapsed: Duration::from_millis(elapsed),
        error: Some(error).filter(|error| !error.is_empty()),
    })
}

fn text(bytes: &mut &[u8]) -> Option<String> {
    let length = usize::from(u16::from_be_bytes(take(bytes)?));
    Some(String::from_utf8_lossy(bytes.split_off(..length)?).into_owned())
}

const TEXT_BYTES_MAX: usize = 1_024;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_report_has_the_documented_bytes_and_a_truncated_one_is_rejected() {
        let report = HookReport {
            home: "h".to_owned(),
            address: IpAddr::from([0, 0, 0, 0, 0, 0, 0, 1_u16]),
            action: HookAction::Del,
            phase: HookPhase::Failed,
            began: WallTime(258),
            elapsed: Duration::from_millis(5),
            error: Some("no".to_owned()),
        };
        let bytes = b"\x01\x02\0\0\0\0\0\0\x01\x02\0\0\0\0\0\0\0\x05\0\x01h\0\x03::1\0\x02no";
        assert_eq!(write(std::slice::from_ref(&report)), bytes);
        assert_eq!(read(&mut &bytes[..]), Some(report));
        assert!((0..bytes.len()).all(|end| read(&mut &bytes[..end]).is_none()));
    }
}
