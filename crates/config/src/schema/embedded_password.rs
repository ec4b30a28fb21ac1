//! Passwords inside the address of a sink: in a URL, or in a libpq connection string.

/// Takes the password out of an address: `scheme://user:password@host`, or `password=…` among keywords.
pub(super) fn split_password(address: &str) -> (String, Option<String>) {
    let Some((scheme, rest)) = address.split_once("://") else {
        return split_keywords(address);
    };
    let end = rest.find(['/', '?', '#']).unwrap_or(rest.len());
    let (authority, path) = rest.split_at(end);
    let (authority, in_authority) = split_authority(authority);
    let (path, in_query) = if scheme.starts_with("postgres") {
        split_query(path)
    } else {
        (path.to_owned(), None)
    };
    // In libpq a parameter overrides the user information.
    let password = in_query.or(in_authority).map(unescape);
    (format!("{scheme}://{authority}{path}"), password)
}

/// Takes the password out of `user:password@host`.
fn split_authority(authority: &str) -> (String, Option<&str>) {
    if let Some((user_info, host)) = authority.rsplit_once('@')
        && let Some((user, password)) = user_info.split_once(':')
        && !password.is_empty()
    {
        return (format!("{user}@{host}"), Some(password));
    }
    (authority.to_owned(), None)
}

/// Takes every `password` parameter out of a path's query, and returns the last.
fn split_query(path: &str) -> (String, Option<&str>) {
    let Some((database, query)) = path.split_once('?') else {
        return (path.to_owned(), None);
    };
    let mut password = None;
    let mut kept = Vec::new();
    for parameter in query.split('&') {
        match parameter.strip_prefix("password=") {
            Some(value) => password = Some(value),
            None => kept.push(parameter),
        }
    }
    if password.is_none() {
        return (path.to_owned(), None);
    }
    let path = format!("{database}?{}", kept.join("&"));
    (path.trim_end_matches(['?', '&']).to_owned(), password)
}

/// Takes the password out of libpq's keyword form: `key=value`, or `key='a value'` with backslashes before `'` and `\\`.
fn split_keywords(address: &str) -> (String, Option<String>) {
    let mut rest = address;
    let mut kept = Vec::new();
    let mut password = None;
    while let Some((key, after)) = rest.trim_start().split_once('=') {
        let after = after.trim_start();
        let quoted = after.starts_with('\'');
        let mut value = String::new();
        let mut escaped = false;
        let mut end = after.len();
        for (at, letter) in after.char_indices().skip(usize::from(quoted)) {
            match letter {
                _ if escaped => {
                    value.push(letter);
                    escaped = false;
                }
                '\\' => escaped = true,
                '\'' if quoted => {
                    end = at + 1;
                    break;
                }
                _ if !quoted && letter.is_whitespace() => {
                    end = at;
                    break;
                }
                _ => value.push(letter),
            }
        }
        let (written, next) = after.split_at(end);
        if key.trim_end() == "password" {
            password = Some(value);
        } else {
            kept.push(format!("{}={written}", key.trim_end()));
        }
        rest = next;
    }
    match password {
        Some(_) => (kept.join(" "), password),
        None => (address.to_owned(), None),
    }
}

/// Decodes percent-encoding (RFC 3986 §2.1).
pub(crate) fn unescape(text: &str) -> String {
    let mut bytes = Vec::with_capacity(text.len());
    let mut rest = text.as_bytes();
    while let Some((first, after)) = rest.split_first() {
        let digits = if *first == b'%' { after.get(..2) } else { None };
        // `from_str_radix` alone would accept a sign, as in `%+1`.
        let digits = digits
            .filter(|digits| digits.iter().all(u8::is_ascii_hexdigit))
            .and_then(|digits| std::str::from_utf8(digits).ok());
        let byte = digits.and_then(|digits| u8::from_str_radix(digits, 16).ok());
        bytes.push(byte.unwrap_or(*first));
        rest = after
            .get(if byte.is_some() { 2 } else { 0 }..)
            .unwrap_or_default();
    }
    String::from_utf8_lossy(&bytes).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_password_is_split_from_its_address() {
        let check = |address: &str, expected: &str, password: Option<&str>| {
            assert_eq!(
                split_password(address),
                (expected.to_owned(), password.map(str::to_owned))
            );
        };
        check(
            "postgres://u:p%40%3a%@h:5432/d?x=1",
            "postgres://u@h:5432/d?x=1",
            Some("p@:%"),
        );
        check("postgres://u@h/d", "postgres://u@h/d", None);
        check(
            "postgresql://h/d?user=u&password=p%20q&x=1",
            "postgresql://h/d?user=u&x=1",
            Some("p q"),
        );
        check("postgresql://h/d?password=p", "postgresql://h/d", Some("p"));
        check(
            "postgres://u:p@h/d?password=q",
            "postgres://u@h/d",
            Some("q"),
        );
        check(
            "postgres://h/d?password=p&password=q",
            "postgres://h/d",
            Some("q"),
        );
        check(
            "postgres://h/d?options=xpassword=1&password=q",
            "postgres://h/d?options=xpassword=1",
            Some("q"),
        );
        check("https://h/a?password=p", "https://h/a?password=p", None);
        check("https://h/a:b@c", "https://h/a:b@c", None);
        check("host=h password=p user=u", "host=h user=u", Some("p"));
        check(r"password = 'a \'b\\ c' host=h", "host=h", Some(r"a 'b\ c"));
        check("host=h  user=u", "host=h  user=u", None);
    }

    #[test]
    fn only_two_hex_digits_are_a_percent_escape() {
        assert_eq!(unescape("%41%2b%2B"), "A++");
        for text in ["a%+1", "%-1", "%1+", "%4", "%"] {
            assert_eq!(unescape(text), text);
        }
    }
}
