//! Reads nextest's JUnit reports: the result and duration of each test, and why it failed.

/// One test of a report.
#[derive(Debug, Default, PartialEq)]
pub struct Outcome {
    /// With its modules.
    pub name: String,
    /// Its duration.
    pub seconds: f64,
    /// If it failed: the location and message of its panics, or else nextest's description.
    pub failure: Option<String>,
    /// The environment variables that reproduce this run of it.
    pub variables: Vec<(&'static str, String)>,
}

/// The tests of a report. Their output is escaped there, so a `<` always begins a tag.
pub fn parse(report: &str) -> Vec<Outcome> {
    report
        .split("<testcase")
        .skip(1)
        .filter_map(parse_case)
        .collect()
}

fn parse_case(case: &str) -> Option<Outcome> {
    let mut variables = Vec::new();
    if let Some((_, rest)) = case.split_once("BANYAN_SEED=") {
        variables.push((
            "BANYAN_SEED",
            rest.chars().take_while(char::is_ascii_digit).collect(),
        ));
    }
    Some(Outcome {
        name: attribute(case, "name")?,
        seconds: attribute(case, "time")?.parse().ok()?,
        failure: failure(case),
        variables,
    })
}

fn failure(case: &str) -> Option<String> {
    let (_, element) = case
        .split_once("<failure")
        .or_else(|| case.split_once("<error"))?;
    // nextest describes only the last panic, but the cause is often an earlier one in another thread.
    let stderr = case
        .split_once("<system-err")
        .map(|(_, element)| text(element))
        .unwrap_or_default();
    let panics = panics(&stderr);
    if !panics.is_empty() {
        return Some(panics.join("\n"));
    }
    let kind = attribute(element, "type").unwrap_or_else(|| "test failure".to_owned());
    let description = format!("{kind}\n{}", text(element).trim());
    Some(shorten(&description.lines().collect::<Vec<_>>()))
}

/// Each panic in a test's standard error, without its backtrace.
fn panics(stderr: &str) -> Vec<String> {
    let begins_panic = |line: &str| line.starts_with("thread '") && line.contains(" panicked at ");
    let begins_backtrace = |line: &str| {
        line.starts_with("note: run with `RUST_BACKTRACE") || line == "stack backtrace:"
    };
    let mut panics = Vec::new();
    let mut lines = stderr.lines().peekable();
    while let Some(first) = lines.find(|line| begins_panic(line)) {
        let mut message = vec![&first[first.find("panicked at ").unwrap_or(0)..]];
        while let Some(line) = lines.next_if(|line| !begins_panic(line) && !begins_backtrace(line))
        {
            message.push(line);
        }
        panics.push(shorten(&message));
    }
    // A property test panics at each step of shrinking. The first and the last panic are the useful ones.
    if panics.len() > 2 {
        let omitted = format!("({} more panics)", panics.len() - 2);
        panics.splice(1..panics.len() - 1, [omitted]);
    }
    panics
}

/// Messages may contain whole logs, which nextest has already printed.
fn shorten(lines: &[&str]) -> String {
    if lines.len() <= MESSAGE_LINES_MAX {
        return lines.join("\n").trim_end().to_owned();
    }
    let (shown, omitted) = lines.split_at(MESSAGE_LINES_MAX);
    format!("{}\n({} more lines)", shown.join("\n"), omitted.len())
}

/// An attribute of the tag in which `element` begins.
fn attribute(element: &str, name: &str) -> Option<String> {
    let (tag, _) = element.split_once('>')?;
    let (_, rest) = tag.split_once(&format!(" {name}=\""))?;
    rest.split('"').next().map(unescape)
}

/// The text that follows the tag in which `element` begins.
fn text(element: &str) -> String {
    let (_, content) = element.split_once('>').unwrap_or_default();
    unescape(content.split('<').next().unwrap_or_default())
}

fn unescape(xml: &str) -> String {
    xml.replace("&lt;", "<")
        .replace("&gt;", ">")
        .replace("&quot;", "\"")
        .replace("&apos;", "'")
        .replace("&amp;", "&")
}

const MESSAGE_LINES_MAX: usize = 20;

#[cfg(test)]
mod tests {
    use super::*;

    const REPORT: &str = r#"<testsuites name="nextest-run" tests="3" time="9.0"><testsuite name="sip::suite">
        <testcase name="a::quick" classname="sip::suite" timestamp="2026-01-01T00:00:00Z" time="0.004"/>
        <testcase name="b::slow" classname="sip::suite" time="8.250">
            <failure type="test failure">&lt;testcase name="no"</failure>
            <system-out>BANYAN_SEED=42 replays this</system-out>
            <system-err>
thread &apos;&lt;unnamed&gt;&apos; (7) panicked at src/peer.rs:3:5:
no &quot;ACK&quot; &amp;lt;
note: run with `RUST_BACKTRACE=1` environment variable to display a backtrace

thread &apos;b::slow&apos; (6) panicked at tests/b.rs:9:1:
the peer ends
stack backtrace:
   0: main
</system-err>
        </testcase>
        <testcase name="c::hangs" time="600.0">
            <failure type="test timeout"/>
        </testcase></testsuite></testsuites>"#;

    #[test]
    fn a_report_gives_each_test_with_its_time_and_result() {
        let outcomes = parse(REPORT);
        let results: Vec<_> = outcomes
            .iter()
            .map(|test| (&*test.name, test.seconds, test.failure.is_none()))
            .collect();
        assert_eq!(
            results,
            [
                ("a::quick", 0.004, true),
                ("b::slow", 8.25, false),
                ("c::hangs", 600.0, false)
            ]
        );
    }

    #[test]
    fn a_failure_has_the_panics_of_all_threads_and_the_seed() {
        let test = &parse(REPORT)[1];
        let expected = "panicked at src/peer.rs:3:5:\nno \"ACK\" &lt;\npanicked at tests/b.rs:9:1:\nthe peer ends";
        assert_eq!(test.failure.as_deref(), Some(expected));
        assert_eq!(test.variables, [("BANYAN_SEED", "42".to_owned())]);
    }

    #[test]
    fn a_failure_without_a_panic_is_described_by_its_type() {
        assert_eq!(parse(REPORT)[2].failure.as_deref(), Some("test timeout"));
    }

    #[test]
    fn long_messages_and_repeated_panics_are_shortened() {
        assert_eq!(shorten(&["x"; 25]), "x\n".repeat(20) + "(5 more lines)");
        let stderr =
            "thread 'a' panicked at a.rs:1:1:\n".repeat(4) + "thread 'a' panicked at b.rs:2:2:\n";
        assert_eq!(
            panics(&stderr),
            [
                "panicked at a.rs:1:1:",
                "(3 more panics)",
                "panicked at b.rs:2:2:"
            ]
        );
    }
}
