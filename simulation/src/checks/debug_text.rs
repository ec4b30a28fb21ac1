//! The fields in which two values differ. They are read from the `Debug` text, so a new field shows by itself.

/// Calls `visit` with the path of each field that differs, and its two values. While `visit` returns `true`, the fields
/// within them follow, if both have the same variant.
pub(super) fn compare<'a>(
    path: &mut String,
    [first, second]: [&'a str; 2],
    visit: &mut impl FnMut(&str, [&'a str; 2], bool) -> bool,
) {
    if first == second {
        return;
    }
    let (head, fields) = split(first);
    let (other_head, other_fields) = split(second);
    let is_leaf = head != other_head || fields.is_empty() && other_fields.is_empty();
    if !visit(path, [first, second], is_leaf) || is_leaf {
        return;
    }
    let length = path.len();
    for index in 0..fields.len().max(other_fields.len()) {
        let [(name, value), (other_name, other_value)] =
            [&fields, &other_fields].map(|all| named(all.get(index).unwrap_or(&ABSENT)));
        match name.or(other_name) {
            Some(name) => path.extend([".", name]),
            None if head.ends_with('(') && fields.len() == 1 => {}
            None => path.push_str(&format!("[{index}]")),
        }
        compare(path, [value, other_value], visit);
        path.truncate(length);
    }
}

/// Each innermost field that differs, with its path and both values.
pub(super) fn differences(values: [&str; 2]) -> Vec<String> {
    let mut lines = Vec::new();
    compare(&mut String::new(), values, &mut |path, values, is_leaf| {
        let [first, second] = values.map(shortened);
        lines.extend(is_leaf.then(|| format!("{path}: {first} or {second}")));
        true
    });
    lines
}

/// What precedes the fields of a value, such as `Some(`, and those fields.
pub(super) fn split(value: &str) -> (&str, Vec<&str>) {
    let is_closed = value.ends_with([')', ']', '}']);
    let (Some(open), true) = (value.find(['(', '[', '{', '"']), is_closed) else {
        return (value, Vec::new());
    };
    let inner = &value[open + 1..value.len() - 1];
    let mut fields = Vec::new();
    let (mut start, mut depth, mut is_quoted) = (0, 0, false);
    let mut bytes = inner.bytes().enumerate();
    while let Some((at, byte)) = bytes.next() {
        match byte {
            b'\\' => drop(bytes.next()),
            b'"' => is_quoted = !is_quoted,
            _ if is_quoted => {}
            b'(' | b'[' | b'{' => depth += 1,
            b')' | b']' | b'}' => depth -= 1,
            b',' if depth == 0 => {
                fields.push(inner[start..at].trim());
                start = at + 1;
            }
            _ => {}
        }
    }
    fields.extend(Some(inner[start..].trim()).filter(|last| !last.is_empty()));
    (&value[..=open], fields)
}

/// The name of a field, if it has one, and its value.
fn named(field: &str) -> (Option<&str>, &str) {
    let end = field.find(|next: char| !next.is_ascii_alphanumeric() && next != '_');
    let (name, rest) = field.split_at(end.unwrap_or(0));
    match rest.strip_prefix(": ") {
        Some(value) => (Some(name), value),
        None => (None, field),
    }
}

/// The beginning of a value, for a report.
pub(super) fn shortened(value: &str) -> String {
    match value.char_indices().nth(110) {
        Some((end, _)) => format!("{}…", &value[..end]),
        None => value.to_owned(),
    }
}

/// The value of an element that only the other list has.
const ABSENT: &str = "nothing";

#[cfg(test)]
mod tests {
    #[test]
    fn only_changed_fields_are_listed_with_their_paths() {
        let texts = [
            r#"Leg { at: [::1]:5, events: ["a: \"{,"], next: Some(Leg { cseq: Some(2), next: None }) }"#,
            r#"Leg { at: [::1]:6, events: ["a: \"{,", "held"], next: Some(Leg { cseq: Some(66), next: Some(7) }) }"#,
        ];
        let expected = [
            ".at: [::1]:5 or [::1]:6",
            ".events[1]: nothing or \"held\"",
            ".next.cseq: 2 or 66",
            ".next.next: None or Some(7)",
        ];
        assert_eq!(super::differences(texts), expected);
    }
}
