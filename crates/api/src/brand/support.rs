//! The address of the provider's support: a mail address, a web address or a phone number.

use crate::problem::Problem;

/// Checks an address, and returns it as it is shown.
pub(super) fn read(text: &str) -> Result<String, Problem> {
    let shown = ["mailto:", "tel:"]
        .iter()
        .find_map(|scheme| text.strip_prefix(scheme))
        .unwrap_or(text);
    if shown.len() > BYTES_MAX || url(shown).is_none() {
        return Err(Problem::field(
            "support",
            "support: write one mail address, web address or phone number, as help@example.net, \
             https://example.net/help or +31 20 555 0100",
        ));
    }
    Ok(shown.to_owned())
}

/// The target of a link to an address. Its scheme is `mailto`, `tel`, `https` or `http`, so it runs no script.
pub(crate) fn url(address: &str) -> Option<String> {
    if let Some(number) = phone_number(address) {
        return Some(format!("tel:{number}"));
    }
    if address.contains(|c: char| c.is_whitespace() || c.is_control() || "\"<>\\".contains(c)) {
        return None;
    }
    if let Some((scheme, rest)) = address.split_once("://") {
        let is_web = ["https", "http"].contains(&scheme.to_ascii_lowercase().as_str());
        return (is_web && begins_with_host(rest)).then(|| address.to_owned());
    }
    if begins_with_host(address) {
        return Some(format!("https://{address}"));
    }
    let (user, domain) = address.split_once('@')?;
    let is_user = !user.is_empty() && !user.contains([':', '?', '#', '%', ',', '/']);
    (is_user && is_domain(domain)).then(|| format!("mailto:{address}"))
}

/// The number without the punctuation that people write.
fn phone_number(text: &str) -> Option<String> {
    let (plus, rest) = match text.strip_prefix('+') {
        // "+31 (0)20" is dialled without the 0.
        Some(rest) => ("+", rest.replace("(0)", "")),
        None => ("", text.to_owned()),
    };
    let digits = rest.replace([' ', '\u{a0}', '-', '.', '/', '(', ')'], "");
    let is_number = digits.len() >= 3 && digits.bytes().all(|digit| digit.is_ascii_digit());
    is_number.then(|| format!("{plus}{digits}"))
}

fn begins_with_host(text: &str) -> bool {
    let authority = text.split(['/', '?', '#']).next().unwrap_or_default();
    match authority.split_once(':') {
        Some((host, port)) => is_domain(host) && port.parse::<u16>().is_ok(),
        None => is_domain(authority),
    }
}

fn is_domain(text: &str) -> bool {
    let is_label =
        |label: &str| !label.is_empty() && label.chars().all(|c| c.is_alphanumeric() || c == '-');
    text.contains('.') && text.split('.').all(is_label)
}

const BYTES_MAX: usize = 200;
