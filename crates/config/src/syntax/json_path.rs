//! The path of the field at a place in a JSON text, for clients that have no lines to show.

/// An object or array that is open at some place.
enum Open<'a> {
    /// With the key of the current member, as it is written.
    Object(Option<&'a str>),
    /// With the position of the current item.
    Array(usize),
}

/// The path of the key or value that begins at an offset, such as `trunk[0].delivery.targets[1]`.
pub(crate) fn at(text: &str, offset: usize) -> String {
    let mut open = Vec::new();
    let mut bytes = text.bytes().enumerate();
    while let Some((start, byte)) = bytes.next()
        && start <= offset
    {
        match (byte, open.last_mut()) {
            (b'"', innermost) => {
                let end = closing_quote(&mut bytes).unwrap_or(text.len());
                if let Some(Open::Object(key @ None)) = innermost {
                    *key = text.get(start + 1..end);
                }
            }
            _ if start == offset => break,
            (b'{', _) => open.push(Open::Object(None)),
            (b'[', _) => open.push(Open::Array(0)),
            (b'}' | b']', _) => {
                open.pop();
            }
            (b',', Some(Open::Object(key))) => *key = None,
            (b',', Some(Open::Array(position))) => *position += 1,
            _ => {}
        }
    }
    let mut path = String::new();
    for level in open.iter().take(DEPTH_MAX) {
        match level {
            Open::Object(None) => {}
            Open::Object(Some(key)) if path.is_empty() => path = trunk::clipped(key),
            Open::Object(Some(key)) => path = format!("{path}.{}", trunk::clipped(key)),
            Open::Array(position) => path = format!("{path}[{position}]"),
        }
    }
    path
}

/// Consumes the rest of a string.
fn closing_quote(bytes: &mut impl Iterator<Item = (usize, u8)>) -> Option<usize> {
    loop {
        match bytes.next()? {
            (end, b'"') => return Some(end),
            (_, b'\\') => {
                bytes.next();
            }
            _ => {}
        }
    }
}

/// No resource is nested so deeply.
const DEPTH_MAX: usize = 32;

#[cfg(test)]
mod tests {
    #[test]
    fn a_key_and_its_value_have_the_path_of_their_field() {
        let text = r#"{"trunk": [{"note": "a \"[,{ é"}, {"name": "x", "delivery": {"targets": ["one", 2, {"k": []}]}}]}"#;
        for (start, expected) in [
            ("{\"trunk", ""),
            ("[{\"note", "trunk"),
            ("{\"name", "trunk[1]"),
            ("\"name", "trunk[1].name"),
            ("\"x", "trunk[1].name"),
            ("\"one", "trunk[1].delivery.targets[0]"),
            ("2,", "trunk[1].delivery.targets[1]"),
            ("[]", "trunk[1].delivery.targets[2].k"),
        ] {
            assert_eq!(
                super::at(text, text.find(start).unwrap()),
                expected,
                "{start}"
            );
        }
    }
}
