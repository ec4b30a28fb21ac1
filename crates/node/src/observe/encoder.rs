//! The encoder of Prometheus' text format, version 0.0.4. D-027 says why it is not a library's.

use std::fmt::{self, Display, Write as _};
use std::sync::atomic::{AtomicU64, Ordering};

/// Appends metrics without labels. Each is written as `gauge name = value;` or `counter name = value;` below its help text.
macro_rules! encode {
    ($out:expr; $(#[doc = $help:literal] $kind:ident $name:ident = $value:expr;)+) => {
        $($out.$kind(stringify!($name), $help.trim_ascii()).sample(&[], $value);)+
    };
}

pub(crate) use encode;

/// The text of one scrape. Each name gets the prefix `banyan_`, and a metric is listed even if it has no series.
#[derive(Debug, Default)]
pub(crate) struct Encoder {
    text: String,
}

impl Encoder {
    pub(crate) fn gauge(&mut self, name: &'static str, help: &str) -> Family<'_> {
        self.family("gauge", name, help)
    }

    pub(crate) fn counter(&mut self, name: &'static str, help: &str) -> Family<'_> {
        self.family("counter", name, help)
    }

    pub(crate) fn histogram(&mut self, name: &'static str, help: &str) -> Family<'_> {
        self.family("histogram", name, help)
    }

    pub(crate) fn summary(&mut self, name: &'static str, help: &str) -> Family<'_> {
        self.family("summary", name, help)
    }

    pub(crate) fn finish(self) -> String {
        self.text
    }

    fn family(&mut self, kind: &str, name: &'static str, help: &str) -> Family<'_> {
        let text = &mut self.text;
        let _ = writeln!(text, "# HELP banyan_{name} {help}");
        let _ = writeln!(text, "# TYPE banyan_{name} {kind}");
        Family { text, name }
    }
}

/// A label's name and value.
pub(crate) type Label<'a> = (&'a str, &'a dyn Display);

/// The series of one metric. It borrows the encoder, because the format requires them to be adjacent.
pub(crate) struct Family<'a> {
    text: &'a mut String,
    name: &'static str,
}

impl Family<'_> {
    /// Appends one series of a gauge or counter.
    pub(crate) fn sample(&mut self, labels: &[Label<'_>], value: impl Value) {
        self.line("", labels, &value.number());
    }

    /// Appends one series of a histogram. Each bucket has its upper bound, and a count that is not cumulative.
    pub(crate) fn buckets(
        &mut self,
        labels: &[Label<'_>],
        buckets: impl Iterator<Item = (f64, u64)>,
        sum: f64,
        count: u64,
    ) {
        let mut below = 0;
        for (bound, within) in buckets {
            below += within;
            self.bucket(labels, &bound, below);
        }
        self.bucket(labels, &"+Inf", count);
        self.totals(labels, sum, count);
    }

    /// Appends one series of a summary without quantiles.
    pub(crate) fn totals(&mut self, labels: &[Label<'_>], sum: f64, count: u64) {
        self.line("_sum", labels, &sum);
        self.line("_count", labels, &count);
    }

    fn bucket(&mut self, labels: &[Label<'_>], bound: &dyn Display, count: u64) {
        self.line("_bucket", &[labels, &[("le", bound)]].concat(), &count);
    }

    fn line(&mut self, suffix: &str, labels: &[Label<'_>], number: &dyn Display) {
        let _ = write!(self.text, "banyan_{}{suffix}", self.name);
        for (index, (name, value)) in labels.iter().enumerate() {
            let separator = if index == 0 { '{' } else { ',' };
            let _ = write!(self.text, "{separator}{name}=\"");
            let _ = write!(Escaped(self.text), "{value}");
            self.text.push('"');
        }
        let end = if labels.is_empty() { "" } else { "}" };
        let _ = writeln!(self.text, "{end} {number}");
    }
}

/// Writes the value of a label.
struct Escaped<'a>(&'a mut String);

impl fmt::Write for Escaped<'_> {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        for character in text.chars() {
            match character {
                '\n' => self.0.push_str("\\n"),
                '"' | '\\' => self.0.extend(['\\', character]),
                _ => self.0.push(character),
            }
        }
        Ok(())
    }
}

/// The value of a gauge or counter.
pub(crate) trait Value {
    fn number(self) -> impl Display;
}

impl Value for bool {
    fn number(self) -> impl Display {
        u8::from(self)
    }
}

impl Value for &AtomicU64 {
    fn number(self) -> impl Display {
        self.load(Ordering::Relaxed)
    }
}

macro_rules! numbers {
    ($($type:ty),+) => {
        $(impl Value for $type {
            fn number(self) -> impl Display {
                self
            }
        })+
    };
}

numbers!(u8, u32, u64, u128, usize, i64, f64, fmt::Arguments<'_>);

#[cfg(test)]
mod tests {
    use super::*;

    /// The labels are the example of escaping in Prometheus' "Exposition formats".
    #[test]
    fn label_values_are_escaped_and_a_metric_without_series_is_listed() {
        let mut out = Encoder::default();
        let path = r"C:\DIR\FILE.TXT";
        let error = "Cannot find file:\n\"FILE.TXT\"";
        out.gauge("access", "first")
            .sample(&[("path", &path), ("error", &error)], true);
        out.summary("idle", "second");
        encode! { out;
            /// third
            counter calls_total = &AtomicU64::new(7);
        }
        let expected = r#"# HELP banyan_access first
# TYPE banyan_access gauge
banyan_access{path="C:\\DIR\\FILE.TXT",error="Cannot find file:\n\"FILE.TXT\""} 1
# HELP banyan_idle second
# TYPE banyan_idle summary
# HELP banyan_calls_total third
# TYPE banyan_calls_total counter
banyan_calls_total 7
"#;
        assert_eq!(out.finish(), expected);
    }
}
