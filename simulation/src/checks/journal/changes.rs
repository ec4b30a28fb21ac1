//! The fields in which two values differ. They are read from the `Debug` text, so a new field of a record shows by itself.

use std::fmt::Debug;
use std::str::Lines;

/// A line `path = new value` for each changed field.
pub(super) fn changes<T: Debug>(before: &T, after: &T) -> Vec<String> {
    let texts = [before, after].map(|value| format!("{value:#?}"));
    let [before, after] = texts.each_ref().map(|text| read_fields(&mut text.lines()));
    let mut lines = Vec::new();
    for (before, after) in before.iter().zip(&after) {
        compare("", Some(before), after, &mut lines);
    }
    lines
}

/// The changes in one line. A long one is reduced to its outermost field, with the variant if all of that is new.
pub(super) fn outline(changes: &[String]) -> String {
    let mut parts = Vec::new();
    for change in changes {
        let end = match change.find(['.', '[', '{', '(']) {
            Some(end) if change.len() > SHORT_BYTES_MAX => end,
            _ => change.len(),
        };
        parts.push(change[..end].trim_end_matches([' ', '=']));
    }
    parts.dedup();
    parts.join(", ")
}

/// A field of a struct, or an element of a tuple or list.
#[derive(PartialEq)]
struct Field<'a> {
    name: Option<&'a str>,
    /// The value, or what precedes its fields, such as `Some(`.
    head: &'a str,
    fields: Vec<Field<'a>>,
}

impl Field<'_> {
    /// The value in one line, without empty fields.
    fn value(&self) -> String {
        let (open, close) = match self.head.chars().last() {
            Some('(') if self.head == "Some(" => ("", ""),
            Some('(') => (self.head, ")"),
            Some('[') => (self.head, "]"),
            Some('{') => (self.head, "}"),
            _ => return self.head.to_owned(),
        };
        let mut parts = Vec::new();
        for field in &self.fields {
            match field.name {
                Some(_) if matches!(field.head, "None" | "[]") => {}
                Some(name) => parts.push(format!("{name}: {}", field.value())),
                None => parts.push(field.value()),
            }
        }
        format!("{open}{}{close}", parts.join(", "))
    }
}

/// Reads fields up to the bracket that closes them.
fn read_fields<'a>(lines: &mut Lines<'a>) -> Vec<Field<'a>> {
    let mut fields = Vec::new();
    while let Some(line) = lines.next() {
        let line = line.trim().trim_end_matches(',');
        if matches!(line, ")" | "]" | "}") {
            break;
        }
        let (name, head) = match line.split_once(": ") {
            Some((name, head)) if !name.contains('"') => (Some(name), head),
            _ => (None, line),
        };
        let inner = if head.ends_with(['(', '[', '{']) {
            read_fields(lines)
        } else {
            Vec::new()
        };
        fields.push(Field {
            name,
            head,
            fields: inner,
        });
    }
    fields
}

fn compare(path: &str, before: Option<&Field<'_>>, after: &Field<'_>, lines: &mut Vec<String>) {
    let before = match before {
        Some(before) if before == after => return,
        Some(before) if before.head == after.head && before.fields.len() <= after.fields.len() => {
            before
        }
        _ => {
            let mut value = after.value();
            if let Some((end, _)) = value.char_indices().nth(VALUE_CHARS_MAX) {
                value.replace_range(end.., "…");
            }
            lines.push(format!("{} = {value}", path.trim_start_matches('.')));
            return;
        }
    };
    for (index, field) in after.fields.iter().enumerate() {
        let path = match field.name {
            Some(name) => format!("{path}.{name}"),
            None if after.head != "[" && after.fields.len() == 1 => path.to_owned(),
            None => format!("{path}[{index}]"),
        };
        compare(&path, before.fields.get(index), field, lines);
    }
}

const SHORT_BYTES_MAX: usize = 26;
const VALUE_CHARS_MAX: usize = 110;

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug)]
    #[expect(dead_code, reason = "only its Debug text is read")]
    struct Leg {
        cseq: Option<u32>,
        events: Vec<&'static str>,
        next: Option<Box<Leg>>,
    }

    fn leg(cseq: Option<u32>, events: &[&'static str], next: Option<Leg>) -> Leg {
        Leg {
            cseq,
            events: events.to_vec(),
            next: next.map(Box::new),
        }
    }

    #[test]
    fn only_changed_fields_are_listed_with_their_paths() {
        let before = leg(Some(1), &["a: {"], Some(leg(Some(2), &[], None)));
        let third = leg(Some(7), &[], None);
        let after = leg(
            Some(1),
            &["a: {", "held"],
            Some(leg(Some(66), &[], Some(third))),
        );
        assert_eq!(
            changes(&before, &after),
            [
                "events[1] = \"held\"",
                "next.cseq = 66",
                "next.next = Leg {cseq: 7}"
            ]
        );
        assert_eq!(
            changes(&after, &before),
            ["events = [\"a: {\"]", "next.cseq = 2", "next.next = None"]
        );
    }
}
