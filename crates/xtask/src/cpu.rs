//! The CPU time of stages that overlap.
//!
//! A background stage counts the commands that it waits for. All other time of this process and its children belongs
//! to the one stage in the foreground. The kernel does not count a process that outlives its parent.

use std::cell::Cell;
use std::process::{Child, ExitStatus};
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;
use std::{fs, io, thread};

/// The time of all background stages. It is locked while one of their commands is reaped.
static BACKGROUND: Mutex<Duration> = Mutex::new(Duration::ZERO);

thread_local! {
    /// This thread's part of it.
    static OWN: Cell<Duration> = const { Cell::new(Duration::ZERO) };
}

/// The time so far of this thread's background stage, or else of the foreground.
pub fn used(is_background: bool) -> Duration {
    if is_background {
        return OWN.get();
    }
    let background = lock();
    let all = Stat::read("self").map_or(Duration::ZERO, |stat| stat.cpu);
    all.saturating_sub(*background)
}

/// Waits for a command of this thread's background stage, and counts its time.
pub fn wait_in_background(mut child: Child) -> io::Result<ExitStatus> {
    // The kernel keeps the times of a process only until it is reaped.
    while let Some(stat) = Stat::read(&child.id().to_string()) {
        if stat.has_ended {
            let mut background = lock();
            *background += stat.cpu;
            OWN.set(OWN.get() + stat.cpu);
            return child.wait();
        }
        thread::sleep(POLL_INTERVAL);
    }
    child.wait()
}

fn lock() -> MutexGuard<'static, Duration> {
    BACKGROUND.lock().expect("no holder of this lock panics")
}

/// The status of a process (proc(5), stat).
struct Stat {
    has_ended: bool,
    /// Its own time, and that of the children that it has waited for.
    cpu: Duration,
}

impl Stat {
    fn read(process: &str) -> Option<Self> {
        let text = fs::read_to_string(format!("/proc/{process}/stat")).ok()?;
        // The name in brackets may hold spaces.
        let fields: Vec<&str> = text.rsplit_once(')')?.1.split_whitespace().collect();
        let mut cpu = Duration::ZERO;
        for ticks in fields.get(11..15)? {
            cpu += TICK * ticks.parse::<u32>().ok()?;
        }
        Some(Self {
            has_ended: fields.first() == Some(&"Z"),
            cpu,
        })
    }
}

const TICK: Duration = Duration::from_millis(10);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    #[test]
    fn a_background_command_counts_for_its_own_stage_only() {
        let stage = |script: &'static str| {
            thread::spawn(move || {
                let child = Command::new("sh").args(["-c", script]).spawn().unwrap();
                wait_in_background(child).unwrap();
                used(true).as_millis()
            })
        };
        let before = used(false);
        // The kernel ends the inner shell after one second of CPU time.
        let busy = stage("(ulimit -t 1; while :; do :; done); true");
        let idle = stage("sleep 1");
        assert!((800..1_500).contains(&busy.join().unwrap()));
        assert!(idle.join().unwrap() < 300);
        assert!(used(false).saturating_sub(before).as_millis() < 500);
    }
}
