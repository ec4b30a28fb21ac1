//! The user part of a URI, as policy reads it.

use std::borrow::Cow;

use sip::{NameAddr, Scheme, Uri};

/// The user in the URI of a name-addr.
pub(crate) fn named<'a>(address: &NameAddr<'a>) -> Cow<'a, str> {
    address
        .parse_uri()
        .map(|uri| written(&uri))
        .unwrap_or_default()
}

/// The user in a URI, in the form `trunk` expects: the user part of a sip URI or the number of a tel URI, each with its
/// parameters; any other URI whole. Empty for a sip URI without a user.
pub(crate) fn written<'a>(uri: &Uri<'a>) -> Cow<'a, str> {
    let text = |bytes: &'a [u8]| str::from_utf8(bytes).unwrap_or_default();
    match uri.scheme {
        Scheme::Sip | Scheme::Sips => {
            let user = text(uri.user.unwrap_or_default());
            // `phone-context` belongs in the user part (RFC 3261 §19.1.6); some peers put it after the host.
            match uri.param(b"phone-context").map(text) {
                Some(context) if !user.is_empty() => {
                    Cow::Owned(format!("{user};phone-context={context}"))
                }
                _ => Cow::Borrowed(user),
            }
        }
        Scheme::Tel => Cow::Borrowed(text(uri.opaque)),
        Scheme::Urn | Scheme::Other(_) => Cow::Borrowed(text(uri.raw)),
    }
}
