//! The headroom of system resources: disk space, file descriptors and memory. A warning comes long before one runs out.
//! When one is nearly exhausted, new calls are rejected so that established calls can continue.

use std::sync::atomic::{AtomicU8, AtomicU64, Ordering};

use crate::observe::encoder::{Encoder, encode};
use crate::observe::shed_reason::ShedReason;

/// A system resource that can run out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SystemResource {
    /// Bytes of the file system that has the data directory.
    Disk,
    /// Descriptors of this process.
    Files,
    /// Bytes of memory: the machine's, or what its control group or its own limit allows.
    Memory,
}

/// The headroom of a resource.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Headroom {
    /// The free amount.
    pub(crate) free: u64,
    /// The total amount; 0 if unknown.
    pub(crate) size: u64,
}

/// The status of a resource, from good to bad.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Level {
    /// No action is needed.
    #[default]
    Good,
    /// An operator should act.
    Low,
    /// New calls are rejected.
    Out,
}

impl SystemResource {
    /// All of them, in the order of their numbers.
    pub(crate) const ALL: [SystemResource; 3] = [
        SystemResource::Disk,
        SystemResource::Files,
        SystemResource::Memory,
    ];

    /// Its label in the metrics and the log.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            SystemResource::Disk => "disk",
            SystemResource::Files => "files",
            SystemResource::Memory => "memory",
        }
    }

    /// The thresholds for `Low` and `Out`. A large disk or memory need not be a tenth empty, and status queries to a
    /// node that is short of descriptors need a few themselves.
    fn bounds(self, size: u64) -> (u64, u64) {
        let tenth = size / 10;
        let part = size / 32;
        match self {
            SystemResource::Disk => (tenth.min(10 * GIB), part.min(GIB / 4)),
            SystemResource::Files => (tenth.max(96), part.clamp(32, 256)),
            SystemResource::Memory => (tenth.min(GIB), part.min(GIB / 8)),
        }
    }

    /// The least free amount that is `Good`, whatever the level was before.
    pub(crate) fn good_from(self, size: u64) -> u64 {
        let (low, _) = self.bounds(size);
        low + low / 8
    }

    /// The current level. It improves only with an eighth more than the threshold, so that a node near a threshold does
    /// not flap.
    pub(crate) fn level(self, left: Headroom, before: Level) -> Level {
        let (low, out) = self.bounds(left.size);
        let is_below = |bound: u64, level: Level| {
            let margin = if before >= level { bound / 8 } else { 0 };
            left.size > 0 && left.free < bound + margin
        };
        if is_below(out, Level::Out) {
            Level::Out
        } else if is_below(low, Level::Low) {
            Level::Low
        } else {
            Level::Good
        }
    }
}

/// The latest measurements. Written twice a second, read for each new call.
#[derive(Debug, Default)]
pub(crate) struct SystemResources {
    rows: [Row; SystemResource::ALL.len()],
    /// The number of process stalls of several seconds.
    pub(crate) stalls: AtomicU64,
    /// The number of wall-clock jumps.
    pub(crate) clock_jumps: AtomicU64,
    /// Bytes of the disk that call detail records take.
    pub(crate) records: AtomicU64,
}

#[derive(Debug, Default)]
struct Row {
    free: AtomicU64,
    size: AtomicU64,
    level: AtomicU8,
}

impl SystemResources {
    /// Stores a measurement. Returns the previous and the new level.
    pub(crate) fn note(&self, resource: SystemResource, left: Headroom) -> (Level, Level) {
        let Some(row) = self.rows.get(resource as usize) else {
            return Default::default();
        };
        row.free.store(left.free, Ordering::Relaxed);
        row.size.store(left.size, Ordering::Relaxed);
        let before = row.level();
        let now = resource.level(left, before);
        row.level.store(now as u8, Ordering::Relaxed);
        (before, now)
    }

    /// The level of a resource at the last check.
    pub(crate) fn level(&self, resource: SystemResource) -> Level {
        self.rows
            .get(resource as usize)
            .map(Row::level)
            .unwrap_or_default()
    }

    /// The reason to shed new calls, if a resource is nearly exhausted.
    pub(crate) fn out(&self) -> Option<ShedReason> {
        let mut rows = SystemResource::ALL.into_iter().zip(&self.rows);
        let (resource, _) = rows.find(|(_, row)| row.level() == Level::Out)?;
        Some(match resource {
            SystemResource::Disk => ShedReason::Disk,
            SystemResource::Files => ShedReason::Files,
            SystemResource::Memory => ShedReason::Memory,
        })
    }

    /// Appends the metrics of each resource.
    pub(crate) fn write(&self, out: &mut Encoder) {
        let names = SystemResource::ALL.map(SystemResource::name);
        let help = "bytes of disk and memory, and open files, that this node can still take";
        let mut family = out.gauge("supply_free", help);
        for (name, row) in names.iter().zip(&self.rows) {
            family.sample(&[("of", name)], &row.free);
        }
        let help = "total bytes of disk and memory, and the open file limit";
        let mut family = out.gauge("supply_size", help);
        for (name, row) in names.iter().zip(&self.rows) {
            family.sample(&[("of", name)], &row.size);
        }
        let help = "0: enough is left; 1: little is left; 2: no new calls are taken";
        let mut family = out.gauge("supply_level", help);
        for (name, row) in names.iter().zip(&self.rows) {
            family.sample(&[("of", name)], row.level() as u8);
        }
        encode! { out;
            /// times this process did not run for seconds
            counter stood_still_total = &self.stalls;
            /// times the machine's clock was set by seconds
            counter clock_jumps_total = &self.clock_jumps;
        }
    }
}

impl Row {
    fn level(&self) -> Level {
        match self.level.load(Ordering::Relaxed) {
            0 => Level::Good,
            1 => Level::Low,
            _ => Level::Out,
        }
    }
}

const GIB: u64 = 1 << 30;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn resource_levels_have_hysteresis() {
        let level =
            |free, before| SystemResource::Files.level(Headroom { free, size: 3_200 }, before);
        // By hand: low below a tenth, 320, and out below a 32nd, 100.
        assert_eq!(
            (level(320, Level::Good), level(319, Level::Good)),
            (Level::Good, Level::Low)
        );
        assert_eq!(
            (level(100, Level::Low), level(99, Level::Low)),
            (Level::Low, Level::Out)
        );
        assert_eq!(
            (level(111, Level::Out), level(112, Level::Out)),
            (Level::Out, Level::Low)
        );
        assert_eq!(
            (level(359, Level::Low), level(360, Level::Low)),
            (Level::Low, Level::Good)
        );
    }

    #[test]
    fn a_large_disk_need_not_be_a_tenth_empty() {
        let level = |free| {
            SystemResource::Disk.level(
                Headroom {
                    free,
                    size: 4_096 * GIB,
                },
                Level::Good,
            )
        };
        assert_eq!(
            (level(10 * GIB), level(10 * GIB - 1)),
            (Level::Good, Level::Low)
        );
        assert_eq!(
            (level(GIB / 4), level(GIB / 4 - 1)),
            (Level::Low, Level::Out)
        );
    }

    #[test]
    fn an_unknown_size_is_never_exhausted() {
        let system = SystemResources::default();
        assert_eq!(
            system.note(SystemResource::Memory, Headroom::default()),
            (Level::Good, Level::Good)
        );
        assert_eq!(system.out(), None);
        system.note(
            SystemResource::Files,
            Headroom {
                free: 1,
                size: 1_000,
            },
        );
        assert_eq!(system.out(), Some(ShedReason::Files));
        let mut out = Encoder::default();
        system.write(&mut out);
        let text = out.finish();
        assert!(
            text.contains("banyan_supply_level{of=\"files\"} 2\n"),
            "{text}"
        );
    }
}
