//! Reads and checks `[[schedule]]` and `[gateway.quality]`.

use std::time::Duration;

use trunk::{Holiday, Hours, Quality, Schedule, ScheduleError, Zone};

use crate::schema::consistency::Consistent;
use crate::schema::field::clip;
use crate::schema::textual::Textual;
use crate::schema::visit::{Diagnostic, Visit};

/// Implements [`Textual`] by a type's own `parse` and `Display`.
macro_rules! textual_by_parse {
    ($($type:ty: $what:literal),+) => {$(
        impl Textual for $type {
            const WHAT: &'static str = $what;

            fn parse(text: &str) -> Result<Self, Diagnostic> {
                <$type>::parse(text).map_err(|error| not_valid(text, $what, error))
            }

            fn print(&self) -> String {
                self.to_string()
            }
        }
    )+};
}

textual_by_parse!(Zone: "a time zone", Hours: "a range of days and times", Holiday: "a holiday");

fn not_valid(text: &str, what: &str, error: ScheduleError) -> Diagnostic {
    Diagnostic::new(
        format!("`{}` is not {what}", clip(text)),
        &error.to_string(),
    )
}

impl Consistent for Schedule {
    fn validate(&self, v: &mut impl Visit) {
        for (key, count) in [
            ("hours", self.hours.len()),
            ("holidays", self.holidays.len()),
        ] {
            if count > ENTRIES_MAX {
                v.report(
                    key,
                    Diagnostic::new(format!("more than {ENTRIES_MAX} entries"), "use ranges"),
                );
            }
        }
    }
}

impl Consistent for Quality {
    fn validate(&self, v: &mut impl Visit) {
        if self.retry_after < Duration::from_secs(1) {
            v.report(
                "retry_after",
                Diagnostic::new("a demotion must last at least 1s", "such as 5m"),
            );
        }
        if self.pdd_max.is_some_and(|pdd_max| pdd_max.is_zero()) {
            v.report(
                "pdd_max",
                Diagnostic::new("every call has a PDD above 0s", "leave it out for no limit"),
            );
        }
    }
}

/// Each call that depends on a schedule reads all its entries.
const ENTRIES_MAX: usize = 500;
