//! Digest challenges from a gateway or PBX to an outgoing INVITE (RFC 3261 §22.2, §22.3, RFC 8760 §2.4). Credentials go
//! only to the target that challenged, and are those of its own party (I-35). `credentials` handles in-dialog requests.

use auth::{Offered, Scheme};
use record::Challenged;
use sip::{Authorization, Credentials, Message, Name, Writer};
use trunk::{Party, Target};

/// The most challenges answered per target: the first, and those with a stale nonce. Servers behind one name that do
/// not share nonces may report a stale nonce several times in a row.
pub(crate) const ANSWERS_MAX: u8 = 5;

/// Our account at a party: a trunk's `credentials`, or the gateway's account that is registered there, else its first.
#[derive(Clone, Debug)]
pub(crate) struct AccountAt {
    pub party: Party,
    pub registered: Option<String>,
}

impl AccountAt {
    /// The party's own account, regardless of registrations.
    pub(crate) fn first(party: &Party) -> Self {
        Self {
            party: party.clone(),
            registered: None,
        }
    }

    pub(crate) fn of(target: &Target) -> Self {
        // A trunk has one set of credentials, whichever of its accounts is called.
        let is_gateway = matches!(target.party, Party::Gateway { .. });
        let registered = target.registered.as_ref().filter(|_| is_gateway);
        Self {
            party: target.party.clone(),
            registered: registered.map(|registered| registered.user.clone()),
        }
    }

    /// The owner for which its password is encrypted.
    pub(crate) fn password_owner(&self) -> String {
        match &self.party {
            Party::Gateway { name } => name.to_string(),
            Party::Trunk { name, .. } => trunk::Trunk::password_owner(name),
        }
    }
}

/// Which use of a nonce a request is.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Used {
    /// The request's CSeq.
    pub(crate) number: u32,
    /// `nc=`.
    pub(crate) count: u32,
}

/// The request that answers a challenge.
pub(crate) struct ChallengedRequest<'a> {
    pub(crate) method: &'a [u8],
    pub(crate) uri: &'a [u8],
    pub(crate) cnonce: &'a str,
}

/// Writes the answer to a challenge; `count` is how often its nonce was used, this time included.
pub(crate) fn push_counted(
    writer: &mut Writer<'_>,
    challenge: &Challenged,
    (username, password): (&str, &str),
    challenged_request: &ChallengedRequest<'_>,
    count: u32,
) {
    let offered = Offered {
        realm: challenge.realm.as_bytes(),
        nonce: challenge.nonce.as_bytes(),
        algorithm: challenge.algorithm.as_deref().map(str::as_bytes),
        qop: challenge.counts.then_some(b"auth"),
        opaque: challenge.opaque.as_deref().map(str::as_bytes),
        stale: false,
    };
    let ChallengedRequest {
        method,
        uri,
        cnonce,
    } = *challenged_request;
    let Ok(digest) = auth::respond(
        username,
        password,
        &offered,
        method,
        uri,
        count,
        cnonce.as_bytes(),
    ) else {
        return;
    };
    let answer = Authorization {
        username: digest.username.as_bytes(),
        realm: &digest.realm,
        nonce: &digest.nonce,
        uri,
        response: &digest.response,
        algorithm: digest
            .algorithm
            .map(|algorithm| algorithm.name().as_bytes()),
        counted: digest
            .counted
            .as_ref()
            .map(|(count, cnonce)| (*count, cnonce.as_slice())),
        opaque: digest.opaque.as_deref(),
    };
    answer.write(
        writer,
        if challenge.by_proxy {
            Name::ProxyAuthorization
        } else {
            Name::Authorization
        },
    );
}

/// The header that carries the challenge for a status, and whether it is a proxy challenge.
pub(crate) fn lines(status: u16) -> Option<(Name, bool)> {
    match status {
        401 => Some((Name::WwwAuthenticate, false)),
        407 => Some((Name::ProxyAuthenticate, true)),
        _ => None,
    }
}

/// Whether the previous credentials were valid and only the nonce was stale (RFC 7616 §3.3).
pub(crate) fn is_stale(response: &Message<'_>, lines: Name) -> bool {
    let is_true = |stale: &[u8]| stale.eq_ignore_ascii_case(b"true");
    response
        .credentials(lines)
        .any(|line| line.get(b"stale").is_some_and(|stale| is_true(&stale)))
}

/// The topmost challenge that can be answered (RFC 8760 §2.4), for this realm, where one is known (I-35).
pub(crate) fn topmost(
    response: &Message<'_>,
    lines: Name,
    by_proxy: bool,
    realm: Option<&str>,
) -> Option<Challenged> {
    let mut all = response
        .credentials(lines)
        .filter_map(|line| read(&line, by_proxy));
    all.find(|challenge| realm.is_none_or(|realm| challenge.realm == realm))
}

/// Describes the first challenge of a response, if none of its challenges is supported.
pub(crate) fn unsupported(response: &Message<'_>) -> Option<String> {
    let (lines, by_proxy) = lines(response.status()?)?;
    let first = response.credentials(lines).next()?;
    if topmost(response, lines, by_proxy, None).is_some() {
        return None;
    }
    let text = |name: &[u8]| {
        first
            .get(name)
            .map(|value| trunk::clipped(&String::from_utf8_lossy(&value)))
    };
    Some(match (first.is_digest(), text(b"qop")) {
        (false, _) => "a scheme other than Digest".to_owned(),
        (true, qop) => {
            let algorithm = text(b"algorithm").unwrap_or_else(|| "MD5".to_owned());
            format!(
                "Digest with algorithm {algorithm} and qop {}",
                qop.as_deref().unwrap_or("none")
            )
        }
    })
}

/// A challenge that can be answered.
pub(crate) fn read(line: &Credentials<'_>, by_proxy: bool) -> Option<Challenged> {
    let text = |name: &[u8]| {
        line.get(name)
            .and_then(|value| String::from_utf8(value.into_owned()).ok())
    };
    let algorithm = text(b"algorithm");
    let qop = text(b"qop");
    Scheme::of(algorithm.as_deref().map(str::as_bytes))?;
    let counts = match &qop {
        None => false,
        Some(list) => list
            .split(',')
            .any(|word| word.trim().eq_ignore_ascii_case("auth"))
            .then_some(true)?,
    };
    let realm = text(b"realm")?;
    let nonce = text(b"nonce")?;
    let fits = line.is_digest() && realm.len() + nonce.len() <= FIELDS_MAX;
    fits.then(|| Challenged {
        by_proxy,
        realm,
        nonce,
        algorithm,
        opaque: text(b"opaque"),
        counts,
        answers: 1,
        host: None,
        account: None,
    })
}

/// Size limit for a challenge's fields, which are stored in the record. Larger than any carrier's realm and nonce.
const FIELDS_MAX: usize = 1_024;
