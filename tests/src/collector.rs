//! A collector of OpenTelemetry, which reads what it gets by the published schema.

use serde_json::Value;
use tempfile::TempDir;

use crate::console::Console;
use crate::stack::python;
use crate::{source, wait};

/// The collector. It ends when this is dropped.
#[derive(Debug)]
pub struct Collector {
    console: Console,
    port: u16,
    /// The directory of its output file.
    _dir: TempDir,
}

impl Collector {
    /// Starts one at a free port of 127.0.0.1.
    ///
    /// # Panics
    /// When the schema is not installed (`cargo xtask test` installs it).
    pub fn start() -> Self {
        crate::loopback::isolate_for_kernel();
        let dir = TempDir::with_prefix("banyan-otlp-").expect("a temporary directory");
        let mut command = python();
        command.arg(source::root().join("tests/peers/otlp.py"));
        let mut console = Console::start(&mut command, dir.path().join("words"), "python3 starts");
        console.expect_output("ready ");
        console.expect_output("\n");
        let output = console.output();
        let port = output
            .lines()
            .find_map(|line| line.strip_prefix("ready ")?.parse().ok());
        Self {
            console,
            port: port.expect("it prints its port"),
            _dir: dir,
        }
    }

    /// The node file section that exports traces to this collector.
    pub fn section(&self) -> String {
        format!("\n[trace]\notlp = \"{}\"\n", self.endpoint())
    }

    /// Its address.
    pub fn endpoint(&self) -> String {
        format!("http://127.0.0.1:{}", self.port)
    }

    /// Its output so far.
    pub fn output(&self) -> String {
        self.console.output()
    }

    /// Waits for the traces of `calls` calls; returns all spans.
    ///
    /// # Panics
    /// When they do not arrive, or violate the schema.
    pub fn spans(&self, calls: usize) -> Vec<Value> {
        let mut spans: Vec<Value> = Vec::new();
        let enough = wait::for_some(|| {
            let output = self.output();
            assert!(!output.contains("wrong: "), "{output}");
            spans = output
                .lines()
                .filter_map(|line| serde_json::from_str(line).ok())
                .collect();
            (spans.iter().filter(|span| span["name"] == "call").count() >= calls).then_some(())
        });
        assert!(
            enough.is_some(),
            "the collector has received:\n{}",
            self.output()
        );
        spans
    }
}
