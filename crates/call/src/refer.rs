//! A REFER that is passed on makes its receiver place a call (RFC 3515 §2.4). So its sender's destination rules apply, and a
//! carrier gets the number in its own form.

use sip::{Header, Message, NameAddr, Uri};
use trunk::Party;

use crate::admission::named;
use crate::identity::Identity;
use crate::record::Side;
use crate::reject::{self, Answer};

/// The header lines of a REFER as the peer of `to` gets them. `target` is that peer's Contact.
///
/// # Errors
/// Its sender may not call the number.
pub(crate) fn lines(
    identity: &Identity,
    refer: &Message<'_>,
    to: Side,
    target: &str,
) -> Result<Vec<u8>, Answer> {
    let resources = &identity.context.resources;
    let carrier =
        identity.settings(to).filter(|_| matches!(identity.party_of(to), Some(Party::Gateway { .. })));
    let trunk =
        identity.party_of(to.other()).and_then(Party::trunk).and_then(|name| resources.trunks.get(name));
    let Some(trunk) = trunk else {
        return match carrier {
            Some(_) => Err(Answer::new(403, "destinations: no trunk pays for this transfer")),
            None => Ok(identity.bridged_lines(refer, to)),
        };
    };
    // RFC 3515 §2.4.2.
    let mut all = refer.headers().filter(is_refer_to).map(|header| NameAddr::parse(header.value));
    let (Some(Some(address)), None) = (all.next(), all.next()) else {
        return Err(Answer::new(400, "a REFER has exactly one Refer-To"));
    };
    let called = resources.gate().transferred(trunk, &named(&address)).map_err(|why| reject::policy(&why))?;
    let (Some(carrier), Ok(contact)) = (carrier, Uri::parse(target.as_bytes())) else {
        return Ok(identity.bridged_lines(refer, to));
    };
    let user = trunk::escaped(&carrier.identity.sent(&called)).into_owned();
    let mut out = [b"Refer-To: <sip:", user.as_bytes(), b"@", contact.host].concat();
    if let Some(port) = contact.port {
        out.extend_from_slice(format!(":{port}").as_bytes());
    }
    if let Some(headers) = address.parse_uri().ok().and_then(|uri| uri.headers) {
        out.extend_from_slice(&[b"?", headers].concat());
    }
    out.extend_from_slice(b">\r\n");
    let passage = identity.passage(refer, to);
    for header in refer.headers().filter(|header| !is_refer_to(header) && passage.lets(header)) {
        out.extend_from_slice(&[header.line, b"\r\n"].concat());
    }
    Ok(out)
}

fn is_refer_to(header: &Header<'_>) -> bool {
    header.name.eq_ignore_ascii_case(b"Refer-To") || header.name.eq_ignore_ascii_case(b"r")
}
