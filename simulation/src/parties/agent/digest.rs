//! Digest credentials with MD5 and `qop=auth` (RFC 3261 §22.4, RFC 7616 §3.4.1).

use crate::world::sip_text::field;

/// The value that answers a challenge, as the `count`th use of its nonce.
pub fn credentials(
    challenge: &str,
    (username, password): (&str, &str),
    (method, uri): (&str, &str),
    count: u32,
) -> String {
    let realm = field(challenge, "realm").unwrap_or_default();
    let nonce = field(challenge, "nonce").unwrap_or_default();
    let rest = format!(
        "Digest username=\"{username}\", realm=\"{realm}\", nonce=\"{nonce}\", uri=\"{uri}\", \
         algorithm=MD5, qop=auth, nc={count:08x}, cnonce=\"c0ffee\""
    );
    format!("{rest}, response=\"{}\"", digest(&rest, method, password))
}

/// Whether a header field of a request answers a challenge with this nonce.
pub fn is_authorized(request: &super::Message, header: &str, nonce: &str, password: &str) -> bool {
    let credentials = request.header(header);
    field(credentials, "nonce") == Some(nonce) && is_right(credentials, request.name(), password)
}

/// Whether the `response` of credentials follows from their other fields and a password.
pub fn is_right(credentials: &str, method: &str, password: &str) -> bool {
    field(credentials, "response") == Some(&digest(credentials, method, password))
}

fn digest(credentials: &str, method: &str, password: &str) -> String {
    let get = |name| field(credentials, name).unwrap_or_default();
    let md5 = |parts: &[&str]| {
        let parts: Vec<&[u8]> = parts.iter().map(|part| part.as_bytes()).collect();
        String::from_utf8(auth::Algorithm::Md5.hash(&parts)).expect("hexadecimal digits")
    };
    let ha1 = md5(&[get("username"), get("realm"), password]);
    let ha2 = md5(&[method, get("uri")]);
    md5(&[&ha1, get("nonce"), get("nc"), get("cnonce"), "auth", &ha2])
}

#[cfg(test)]
mod tests {
    /// RFC 7616 §3.9.1.
    #[test]
    fn a_response_is_that_of_the_rfc() {
        let credentials = "Digest username=\"Mufasa\", realm=\"http-auth@example.org\", uri=\"/dir/index.html\", \
            nonce=\"7ypf/xlj9XXwfDPEoM4URrv/xwf94BcCAzFZH4GiTo0v\", nc=00000001, \
            cnonce=\"f2/wE4q74E6zIJEtWaHKaf5wv/H5QzzpXusqGemxURZJ\", response=\"8ca523f5e9506fed4657c9700eebdbec\"";
        assert!(super::is_right(credentials, "GET", "Circle of Life"));
        assert!(!super::is_right(credentials, "GET", "another"));
    }
}
