//! The result of a verification in SIP: `verstat` (3GPP TS 24.229 §7.2A.20) and the attestation level, as carriers
//! send them and as a PBX gets them.

use passport::{Attestation, Verstat, is_same_number};
use record::Details;
use sip::{Message, Name, NameAddr};
use trunk::settings::{Identity, ShowAttestation};

use crate::wire::user::named;

/// The header field with the attestation level (3GPP TS 24.229 §7.2.18).
pub(crate) const ATTESTATION_INFO: &str = "Attestation-Info";

/// The value of `verstat` for a PBX, if it gets one.
pub(crate) fn parameter_for(details: &Details, callee: &Identity) -> Option<String> {
    if !callee.stir.verify {
        return None;
    }
    let verstat = details.verstat?;
    Some(match (callee.show_attestation, level(details)) {
        (ShowAttestation::Suffix, Some(level)) => format!("{}-{}", verstat.word(), level.word()),
        (ShowAttestation::OnlyA, Some(Attestation::B | Attestation::C)) => {
            Verstat::Unchecked.word().to_owned()
        }
        _ => verstat.word().to_owned(),
    })
}

/// The attestation level of a call that has passed.
pub(crate) fn level(details: &Details) -> Option<Attestation> {
    if details.verstat != Some(Verstat::Passed) {
        return None;
    }
    details.attestation
}

/// A carrier's result for the number `caller`. A result beside another number does not count.
pub(crate) fn received(
    message: &Message<'_>,
    gateway: &Identity,
    caller: &str,
) -> Option<(Verstat, Option<Attestation>)> {
    let addresses = message
        .addresses(Name::PAssertedIdentity)
        .filter_map(Result::ok)
        .chain(message.from());
    let mut addresses =
        addresses.filter(|address| is_same_number(&gateway.number(&named(address)), caller));
    let value = addresses
        .find_map(|address| parameter(&address, &["verstat"]))
        .or_else(|| message.find(b"X-Twilio-VerStat"))?;
    let value = str::from_utf8(value).ok()?.trim().trim_matches('"');
    let (verstat, suffix) = [Verstat::Passed, Verstat::Failed, Verstat::Unchecked]
        .into_iter()
        .find_map(|verstat| {
            let (word, suffix) = value.split_at_checked(verstat.word().len())?;
            (word.eq_ignore_ascii_case(verstat.word())
                && (suffix.is_empty() || suffix.starts_with('-')))
            .then_some((verstat, suffix))
        })?;
    let in_header = |name: &str| {
        Attestation::from_word(str::from_utf8(message.find(name.as_bytes())?).ok()?.trim())
    };
    let level = suffix
        .split('-')
        .find_map(|part| Attestation::from_word(&part.to_ascii_uppercase()));
    let level = level
        .or_else(|| in_header(ATTESTATION_INFO))
        .or_else(|| in_header("P-Attestation-Indicator"));
    let level = if verstat == Verstat::Passed {
        level
    } else {
        None
    };
    Some((verstat, level))
}

/// A parameter with one of these names: of the number, of the URI or of the header field.
pub(crate) fn parameter<'a>(address: &NameAddr<'a>, names: &[&str]) -> Option<&'a [u8]> {
    let uri = address.parse_uri().ok()?;
    let parts = [uri.params, uri.user.unwrap_or(uri.opaque)];
    let mut all = parts
        .into_iter()
        .flat_map(|part| part.split(|byte| *byte == b';'));
    let in_uri = all.find_map(|parameter| {
        let (name, value) = str::from_utf8(parameter).ok()?.split_once('=')?;
        names
            .iter()
            .any(|known| known.eq_ignore_ascii_case(name))
            .then_some(value.as_bytes())
    });
    in_uri.or_else(|| {
        names
            .iter()
            .find_map(|name| address.params.get(name.as_bytes()))
    })
}

#[cfg(test)]
mod tests {
    use sip::Framing;

    use super::*;

    #[test]
    fn a_carriers_result_is_read_wherever_carriers_write_it() {
        let read = |from: &str, lines: &str| {
            let text = format!(
                "INVITE sip:1@b SIP/2.0\r\nVia: SIP/2.0/UDP p;branch=z9hG4bK1\r\nFrom: {from};tag=a1\r\n\
                 To: <sip:1@b>\r\nCall-ID: c1\r\nCSeq: 1 INVITE\r\n{lines}\r\n"
            );
            received(
                &Message::parse(text.as_bytes(), Framing::Datagram).unwrap(),
                &Identity::default(),
                "+12065550100",
            )
        };
        let asserted = |uri: &str, more: &str| {
            read(
                "<sip:+12065550100@a>",
                &format!("P-Asserted-Identity: <{uri}>\r\n{more}"),
            )
        };
        let passed = |level| Some((Verstat::Passed, level));
        assert_eq!(
            asserted(
                "sip:+12065550100;verstat=TN-Validation-Passed@a;user=phone",
                ""
            ),
            passed(None)
        );
        assert_eq!(
            asserted("sip:+12065550100@a;verstat=TN-Validation-Passed-B", ""),
            passed(Some(Attestation::B))
        );
        assert_eq!(
            asserted(
                "tel:+12065550100;verstat=tn-validation-passed",
                "Attestation-Info: C\r\n"
            ),
            passed(Some(Attestation::C))
        );
        assert_eq!(
            read(
                "<sip:+12065550100;verstat=TN-Validation-Passed@a>",
                "P-Attestation-Indicator: A\r\n"
            ),
            passed(Some(Attestation::A))
        );
        assert_eq!(
            asserted(
                "tel:+12065550100",
                "X-Twilio-VerStat: TN-Validation-Passed-A-Diverted\r\n"
            ),
            passed(Some(Attestation::A))
        );
        assert_eq!(
            asserted("tel:+12065550100;verstat=TN-Validation-Failed-A", ""),
            Some((Verstat::Failed, None))
        );
        assert_eq!(
            asserted("tel:+12065550100;verstat=TN-Validation-Passedx", ""),
            None
        );
        assert_eq!(
            asserted("tel:+12065550199;verstat=TN-Validation-Passed", ""),
            None,
            "another number"
        );
        assert_eq!(
            asserted("tel:+12065550100", "Attestation-Info: A\r\n"),
            None
        );
    }
}
