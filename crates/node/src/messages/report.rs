//! The status report that each node sends to the others every second, so that any node can show the status of all.
//!
//! The body is `count(1) number(8)… lights(1) [node(8) light(1)]… version`. Numbers may be appended; a node reads
//! those that it knows.

use std::collections::BTreeMap;
use std::time::Duration;

use call::NodeId;
use cluster::Mark;
use cluster::detector::Liveness;
use machine::{ClusterTime, WallTime};

/// The status report of a node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Report {
    /// The release of its program.
    pub version: String,
    /// The uptime of its process, in seconds.
    pub up_s: u64,
    /// Whether it takes new calls.
    pub ready: bool,
    /// Whether it has the lease to send from its homes.
    pub lease: bool,
    /// The index of the last batch that it has applied.
    pub applied: u64,
    /// The median of its recent commit times in microseconds; 0 if there were no commits.
    pub commit_p50_us: u64,
    /// The 99th percentile of the same.
    pub commit_p99_us: u64,
    /// Commands that wait for their commit.
    pub waiting: u64,
    /// Its view of the other nodes' liveness. Only the leader has contact with all of them.
    pub lights: Vec<(NodeId, Liveness)>,
    /// The digests of its state at some log indexes.
    pub marks: Vec<Mark>,
    /// Its wall clock. Releases up to 0.3 do not report it.
    pub wall: Option<WallTime>,
    /// The cluster's elapsed time with outages, by its monotonic clock. `None` if it has not known that since its start.
    pub counted: Option<ClusterTime>,
    /// The further calls that it could take now, at any of its homes: 0 while it sheds calls or is not ready. Releases up
    /// to 0.6 do not report it.
    pub room: Option<u64>,
}

/// The newest reports, and how long ago each came.
pub type Reports = BTreeMap<NodeId, (Report, Duration)>;

/// The maximum number of indexes that are compared: one of each kind.
const MARKS_MAX: usize = 5;

pub(super) fn write(report: &Report) -> Vec<u8> {
    let numbers = [
        report.up_s,
        u64::from(report.ready),
        u64::from(report.lease),
        report.applied,
        report.commit_p50_us,
        report.commit_p99_us,
        report.waiting,
    ];
    let marks = report
        .marks
        .iter()
        .take(MARKS_MAX)
        .flat_map(|mark| [mark.index, mark.digest]);
    let marks = marks.chain(std::iter::repeat(0)).take(2 * MARKS_MAX);
    let wall = report.wall.map(|wall| wall.0.cast_unsigned());
    let counted = wall.map(|_| report.counted.map_or(0, |time| time.0));
    // A number's place is its meaning, so none is written after a missing one.
    let room = counted.and(report.room);
    let numbers: Vec<u64> = numbers
        .into_iter()
        .chain(marks)
        .chain(wall)
        .chain(counted)
        .chain(room)
        .collect();
    let mut out = vec![numbers.len() as u8];
    for number in &numbers {
        out.extend(number.to_be_bytes());
    }
    let lights = &report.lights[..report.lights.len().min(usize::from(u8::MAX))];
    out.push(lights.len() as u8);
    for (node, light) in lights {
        out.extend(node.0.to_be_bytes());
        out.push(*light as u8);
    }
    out.extend(report.version.as_bytes());
    out
}

pub(super) fn read(bytes: &[u8]) -> Option<Report> {
    let (count, rest) = bytes.split_first()?;
    let (numbers, rest) = rest.split_at_checked(usize::from(*count) * 8)?;
    let mut numbers = numbers
        .chunks_exact(8)
        .filter_map(|chunk| Some(u64::from_be_bytes(chunk.try_into().ok()?)));
    let mut number = || numbers.next().unwrap_or(0);
    let (count, rest) = rest.split_first()?;
    let (lights, version) = rest.split_at_checked(usize::from(*count) * 9)?;
    let light = |chunk: &[u8]| {
        let (node, light) = chunk.split_first_chunk::<8>()?;
        let light = match light {
            [0] => Liveness::Alive,
            [1] => Liveness::Suspect,
            _ => Liveness::Dead,
        };
        Some((NodeId(u64::from_be_bytes(*node)), light))
    };
    let up_s = number();
    let ready = number() != 0;
    let lease = number() != 0;
    let applied = number();
    let commit_p50_us = number();
    let commit_p99_us = number();
    let waiting = number();
    // An index is never 0, so a shorter report from an older release yields no marks.
    let marks = std::iter::repeat_with(|| Mark {
        index: number(),
        digest: number(),
    });
    let marks = marks
        .take(MARKS_MAX)
        .filter(|mark| mark.index > 0)
        .collect();
    let wall = numbers.next().map(|wall| WallTime(wall.cast_signed()));
    let counted = numbers.next().filter(|ms| *ms > 0).map(ClusterTime);
    let room = numbers.next();
    Some(Report {
        counted,
        room,
        up_s,
        ready,
        lease,
        applied,
        commit_p50_us,
        commit_p99_us,
        waiting,
        marks,
        wall,
        lights: lights.chunks_exact(9).filter_map(light).collect(),
        version: String::from_utf8(version.to_vec()).ok()?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn report() -> Report {
        Report {
            version: "1.2.3".to_owned(),
            up_s: 7,
            ready: true,
            lease: false,
            applied: 1 << 40,
            commit_p50_us: 300,
            commit_p99_us: 4_000,
            waiting: 3,
            lights: vec![(NodeId(1), Liveness::Alive), (NodeId(3), Liveness::Dead)],
            marks: (1..=5)
                .map(|step| Mark {
                    index: step * 16,
                    digest: u64::MAX - step,
                })
                .collect(),
            wall: Some(WallTime(1_767_225_600_000)),
            counted: Some(ClusterTime(9_000)),
            room: Some(120),
        }
    }

    #[test]
    fn a_report_round_trips_and_a_truncated_one_is_rejected() {
        let bytes = write(&report());
        assert_eq!(read(&bytes), Some(report()));
        let fixed = bytes.len() - "1.2.3".len();
        assert!((0..fixed).all(|len| read(&bytes[..len]).is_none()));
    }

    #[test]
    fn the_clock_is_optional_and_follows_any_number_of_marks() {
        for report in [
            Report {
                wall: None,
                counted: None,
                room: None,
                ..report()
            },
            Report {
                counted: None,
                ..report()
            },
            Report {
                marks: Vec::new(),
                ..report()
            },
        ] {
            assert_eq!(read(&write(&report)), Some(report));
        }
    }

    #[test]
    fn a_full_node_differs_from_one_that_reports_no_room() {
        for room in [Some(0), None] {
            let report = Report { room, ..report() };
            assert_eq!(read(&write(&report)), Some(report));
        }
    }

    #[test]
    fn extra_numbers_of_a_newer_release_are_ignored() {
        let mut bytes = write(&report());
        bytes[0] += 1;
        let after_numbers = 1 + 20 * 8;
        bytes.splice(after_numbers..after_numbers, [9; 8]);
        assert_eq!(read(&bytes), Some(report()));
    }
}
