//! Digest credentials (RFC 3261 §22.4).

use auth::Offered;

/// The value that answers a challenge for MD5 with `qop=auth`, as the `count`th use of its nonce.
pub fn credentials(
    challenge: &str,
    (username, password): (&str, &str),
    (method, uri): (&str, &str),
    count: u32,
) -> String {
    let realm = field(challenge, "realm");
    let nonce = field(challenge, "nonce");
    let offered = Offered {
        realm: realm.as_bytes(),
        nonce: nonce.as_bytes(),
        algorithm: None,
        qop: Some(b"auth"),
        opaque: None,
        stale: false,
    };
    let answer = auth::respond(
        username,
        password,
        &offered,
        method.as_bytes(),
        uri.as_bytes(),
        count,
        b"c0ffee",
    );
    let response = answer.expect("MD5 is offered").response;
    format!(
        "Digest username=\"{username}\", realm=\"{realm}\", nonce=\"{nonce}\", uri=\"{uri}\", response=\"{}\", \
         algorithm=MD5, qop=auth, nc={count:08x}, cnonce=\"c0ffee\"",
        String::from_utf8_lossy(&response)
    )
}

/// Whether a header field of a request answers a challenge with this nonce, for MD5 with `qop=auth`.
pub fn is_authorized(request: &super::Message, header: &str, nonce: &str, password: &str) -> bool {
    let given = |name: &str| field(request.header(header), name);
    let offered = Offered {
        realm: given("realm").as_bytes(),
        nonce: nonce.as_bytes(),
        algorithm: None,
        qop: Some(b"auth"),
        opaque: None,
        stale: false,
    };
    let expected = auth::respond(
        given("username"),
        password,
        &offered,
        request.name().as_bytes(),
        request.uri().as_bytes(),
        u32::from_str_radix(given("nc"), 16).unwrap_or(1),
        given("cnonce").as_bytes(),
    );
    expected.is_ok_and(|digest| given("response").as_bytes() == digest.response)
}

/// A field of a challenge, without quotes.
fn field<'a>(line: &'a str, name: &str) -> &'a str {
    let fields = line.trim_start_matches("Digest ").split(", ");
    let found = fields
        .into_iter()
        .find_map(|field| field.strip_prefix(name)?.strip_prefix('='));
    found.unwrap_or_default().trim_matches('"')
}
