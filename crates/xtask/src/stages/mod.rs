//! A list of stages: run in order or in the background, timed, ended at the first failure, summed up in a table.

use std::fs::{self, File};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use crate::junit;
use crate::shell::{Background, Failure};

/// One stage of a suite.
struct Stage {
    name: &'static str,
    mode: Mode,
    /// The number of joins before it.
    phase: usize,
    action: Box<dyn FnOnce() -> Result<(), Failure> + Send>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Mode {
    Foreground,
    /// Runs only if `--only` names it.
    OnRequest,
    Background,
    Idle,
}

/// The result and the duration of a stage.
type Ended = (Result<(), Failure>, Duration);

impl Stage {
    fn run(self) -> Ended {
        let begun = now();
        ((self.action)(), begun.elapsed())
    }

    /// Runs it in a thread. Its output goes to a file, which is printed if it fails.
    fn spawn(self) -> JoinHandle<Ended> {
        let (name, path) = (self.name, junit::folder().join(format!("{}.log", self.name)));
        println!("\n== {name}: in the background, see {}", path.display());
        thread::spawn(move || {
            match File::create(&path) {
                Ok(log) => Background { log, is_idle: self.mode == Mode::Idle }.enter(),
                Err(error) => return (Err(Failure::File { path, error }), Duration::ZERO),
            }
            let ended = self.run();
            if ended.0.is_err() {
                print!("\n== {name}\n{}", String::from_utf8_lossy(&fs::read(path).unwrap_or_default()));
            }
            announce(name, ended)
        })
    }
}

fn announce(name: &str, ended: Ended) -> Ended {
    println!("== {name}: {}, {}", verdict(&ended), seconds(ended.1));
    ended
}

fn verdict(ended: &Ended) -> &'static str {
    if ended.0.is_ok() { "ok" } else { "FAILED" }
}

/// The stages of a suite, in order.
pub struct Stages {
    suite: &'static str,
    stages: Vec<Stage>,
    phase: usize,
}

/// The work of a stage.
pub trait Action: FnOnce() -> Result<(), Failure> + Send + 'static {}

impl<F: FnOnce() -> Result<(), Failure> + Send + 'static> Action for F {}

impl Stages {
    /// An empty suite.
    pub fn new(suite: &'static str) -> Self {
        Self { suite, stages: Vec::new(), phase: 0 }
    }

    /// Appends a stage.
    pub fn stage(self, name: &'static str, action: impl Action) -> Self {
        self.push(name, Mode::Foreground, action)
    }

    /// Appends a stage that runs only if `--only` names it.
    pub fn on_request(self, name: &'static str, action: impl Action) -> Self {
        self.push(name, Mode::OnRequest, action)
    }

    /// Appends a stage that runs beside the following ones, until the next [`Stages::join`].
    pub fn background(self, name: &'static str, action: impl Action) -> Self {
        self.push(name, Mode::Background, action)
    }

    /// The same, with only the CPU time that nothing else wants.
    pub fn idle(self, name: &'static str, action: impl Action) -> Self {
        self.push(name, Mode::Idle, action)
    }

    /// The following stages wait for those in the background.
    pub fn join(self) -> Self {
        Self { phase: self.phase + 1, ..self }
    }

    fn push(mut self, name: &'static str, mode: Mode, action: impl Action) -> Self {
        self.stages.push(Stage { name, mode, phase: self.phase, action: Box::new(action) });
        self
    }

    /// Keeps the stages in `only` (all, if empty) that are not in `skip`.
    ///
    /// # Errors
    /// When a name is not one of ours.
    pub fn select(mut self, only: &[String], skip: &[String]) -> Result<Self, Failure> {
        for name in only.iter().chain(skip) {
            if !self.stages.iter().any(|stage| stage.name == name) {
                let known = self.stages.iter().map(|stage| stage.name.to_owned()).collect();
                return Err(Failure::Unknown { what: "stage", name: name.clone(), known });
            }
        }
        let wanted = |name: &str| {
            (only.is_empty() || only.iter().any(|o| o == name)) && !skip.iter().any(|s| s == name)
        };
        self.stages.retain(|stage| wanted(stage.name) && !(only.is_empty() && stage.mode == Mode::OnRequest));
        if let [single] = &mut self.stages[..] {
            single.mode = Mode::Foreground;
        }
        Ok(self)
    }

    /// Prints the names, one a line.
    pub fn print_names(&self) {
        for stage in &self.stages {
            println!("{}", stage.name);
        }
    }

    /// Runs the stages until one fails; prints the slowest tests and the table either way.
    ///
    /// # Errors
    /// The first failure, with its stage.
    pub fn run(self) -> Result<(), Failure> {
        junit::clear()?;
        let (suite, begun) = (self.suite, now());
        let mut lines: Vec<_> = self.stages.iter().map(|it| (it.name, "not run", Duration::ZERO)).collect();
        let mut failed = None;
        for (name, ended) in self.perform() {
            for line in lines.iter_mut().filter(|line| line.0 == name) {
                *line = (name, verdict(&ended), ended.1);
            }
            failed = failed.or(ended.0.err().map(|cause| (name, Box::new(cause))));
        }
        print!("{}{}", junit::slowest(junit::outcomes()), table(suite, &lines, begun.elapsed()));
        failed.map_or(Ok(()), |(stage, cause)| Err(Failure::Stage { suite, stage, cause }))
    }

    /// The stages that ran. One that was started is always waited for.
    fn perform(self) -> Vec<(&'static str, Ended)> {
        let wait = |(name, thread): (&'static str, JoinHandle<Ended>)| {
            (name, thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
        };
        let (mut ended, mut running, mut phase) = (Vec::new(), Vec::new(), 0);
        for stage in self.stages {
            if std::mem::replace(&mut phase, stage.phase) != stage.phase {
                ended.extend(running.drain(..).map(wait));
            }
            if ended.iter().any(|(_, (outcome, _))| outcome.is_err()) {
                break;
            }
            let name = stage.name;
            if matches!(stage.mode, Mode::Foreground | Mode::OnRequest) {
                println!("\n== {name}");
                ended.push((name, announce(name, stage.run())));
            } else {
                running.push((name, stage.spawn()));
            }
        }
        ended.extend(running.into_iter().map(wait));
        ended
    }
}

fn table(suite: &str, lines: &[(&str, &str, Duration)], total: Duration) -> String {
    let mut text = format!("\ncargo xtask {suite}\n");
    for (name, verdict, took) in lines {
        text.push_str(&format!("  {name:<14} {verdict:<8} {:>9}\n", seconds(*took)));
    }
    let verdict = if lines.iter().all(|(_, verdict, _)| *verdict == "ok") { "ok" } else { "FAILED" };
    text.push_str(&format!("  {:<14} {verdict:<8} {:>9}\n", "total", seconds(total)));
    text
}

fn seconds(duration: Duration) -> String {
    format!("{:.1} s", duration.as_secs_f64())
}

#[allow(clippy::disallowed_methods, reason = "a build tool measures real time")]
fn now() -> Instant {
    Instant::now()
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::channel;

    use super::*;
    use crate::shell::Run;

    fn verdicts(stages: Stages) -> Vec<(&'static str, &'static str)> {
        fs::create_dir_all(junit::folder()).expect("a folder for logs");
        stages.perform().iter().map(|(name, ended)| (*name, verdict(ended))).collect()
    }

    #[test]
    fn stages_after_a_failure_are_not_run() {
        let stages = Stages::new("test").stage("a", || Ok(())).stage("b", || Run::new("false").run());
        assert_eq!(verdicts(stages.stage("c", || Ok(()))), [("a", "ok"), ("b", "FAILED")]);
    }

    #[test]
    fn a_failure_names_its_stage_and_how_to_run_it_alone() {
        let cause = Box::new(Run::new("false").run().expect_err("false fails"));
        assert_eq!(
            Failure::Stage { suite: "test", stage: "b", cause }.to_string(),
            "test stopped at stage `b`: `false` ended with exit status: 1\nRun that stage alone: cargo xtask test --only b"
        );
    }

    #[test]
    fn a_stage_in_the_background_runs_beside_the_next_and_its_failure_ends_the_suite_at_the_join() {
        let (tell, told) = channel::<()>();
        let stages = Stages::new("test")
            .background("waits", move || told.recv().map_or(Ok(()), |()| Run::new("false").run()))
            .stage("tells", move || tell.send(()).or(Ok(())))
            .join()
            .stage("later", || Ok(()));
        assert_eq!(verdicts(stages), [("tells", "ok"), ("waits", "FAILED")]);
        fs::remove_file(junit::folder().join("waits.log")).expect("it wrote a log");
    }

    #[test]
    fn an_unknown_stage_is_refused_with_the_known_ones() {
        let stages = Stages::new("test").stage("lint", || Ok(()));
        let failure = stages.select(&["lnit".to_owned()], &[]).err().expect("no such stage");
        assert_eq!(failure.to_string(), "there is no stage `lnit`; known are: lint");
    }

    #[test]
    fn a_stage_on_request_runs_only_if_it_is_named() {
        let chosen = |only: &[String]| {
            let stages = Stages::new("test").stage("a", || Ok(())).on_request("b", || Ok(()));
            verdicts(stages.select(only, &[]).expect("it is known"))
        };
        assert_eq!(chosen(&[]), [("a", "ok")]);
        assert_eq!(chosen(&["b".to_owned()]), [("b", "ok")]);
    }

    #[test]
    fn only_and_skip_choose_together() {
        let stages = Stages::new("test").stage("a", || Ok(())).stage("b", || Ok(())).stage("c", || Ok(()));
        let both = ["a".to_owned(), "b".to_owned()];
        assert_eq!(verdicts(stages.select(&both, &["b".to_owned()]).expect("both are known")), [("a", "ok")]);
    }

    #[test]
    fn the_table_shows_each_stage_and_the_total() {
        let lines =
            [("lint", "ok", Duration::from_millis(1_500)), ("unit", "FAILED", Duration::from_secs(2))];
        let text = table("test", &lines, Duration::from_millis(3_500));
        assert!(text.contains("  lint           ok           1.5 s\n"), "{text}");
        assert!(text.contains("  total          FAILED       3.5 s\n"), "{text}");
    }
}
