//! The Replaces header field (RFC 3891 §6.1).

use dialog::DialogState;
use record::CallId;
use sip::Message;
use trunk::Party;

use crate::wire::context::{Context, settings};
use crate::wire::route;

/// The from-tag by which a flow or a bot asks a call of the cluster to take its caller.
pub(super) const HAND_OVER_TAG: &str = "flow";

/// The name of a dialog, from the point of view of the field's receiver.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Replaces<'a> {
    call_id: &'a [u8],
    to_tag: &'a [u8],
    from_tag: &'a [u8],
    is_early_only: bool,
}

impl<'a> Replaces<'a> {
    pub fn parse(value: &'a [u8]) -> Option<Replaces<'a>> {
        let mut parts = value.split(|byte| *byte == b';').map(<[u8]>::trim_ascii);
        let call_id = parts
            .next()
            .filter(|id| !id.is_empty() && !value.iter().any(u8::is_ascii_control))?;
        let parameter = |name: &str| {
            let pairs = parts
                .clone()
                .map(|part| part.splitn(2, |byte| *byte == b'=').map(<[u8]>::trim_ascii));
            let mut found = pairs.filter_map(|mut pair| {
                pair.next()?
                    .eq_ignore_ascii_case(name.as_bytes())
                    .then(|| pair.next())
            });
            found.next()
        };
        let is_early_only = parameter("early-only").is_some();
        Some(Replaces {
            call_id,
            to_tag: parameter("to-tag")??,
            from_tag: parameter("from-tag")??,
            is_early_only,
        })
    }

    /// The field of a request that has exactly one.
    pub fn of(request: &Message<'a>) -> Option<Replaces<'a>> {
        let mut all = request
            .headers()
            .filter(|header| header.name.eq_ignore_ascii_case(b"Replaces"));
        let first = all.next()?;
        if all.next().is_some() {
            return None;
        }
        Replaces::parse(first.value)
    }

    pub const fn to_tag(self) -> &'a [u8] {
        self.to_tag
    }

    pub fn is_hand_over(&self) -> bool {
        self.from_tag == HAND_OVER_TAG.as_bytes()
    }

    pub const fn is_early_only(&self) -> bool {
        self.is_early_only
    }

    /// The call of this cluster that has the dialog.
    pub fn call(&self) -> Option<CallId> {
        route::call_of_tag(self.to_tag).map(|(call, _)| call)
    }

    pub fn names(&self, dialog: &DialogState) -> bool {
        [self.call_id, self.to_tag, self.from_tag]
            == [&dialog.call_id, &dialog.local_tag, &dialog.remote_tag].map(|part| part.as_bytes())
    }
}

/// The call that a request's Replaces names.
pub fn replaced_call(request: &Message<'_>) -> Option<CallId> {
    Replaces::parse(request.find(b"Replaces")?)?.call()
}

/// Whether a request has exactly one Replaces, with a Call-ID and both tags.
pub fn has_valid_replaces(request: &Message<'_>) -> bool {
    Replaces::of(request).is_some()
}

/// Whether a party's INVITE replaces a leg. Without REFER or the `replaces` extension, the field is ignored.
pub fn takes_replaces(context: &Context, party: &Party, invite: &Message<'_>) -> bool {
    let is_on = |access: &trunk::settings::Access| {
        access.serves("REFER")
            || access
                .extensions
                .iter()
                .any(|extension| extension == "replaces")
    };
    settings(&context.resources, party).is_some_and(|settings| is_on(&settings.access))
        && invite.find(b"Replaces").is_some()
        && context.features().has_numbered_fields
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The first two are the examples of RFC 3891 §6.1.
    #[test]
    fn the_tags_are_found_in_any_order_and_case() {
        let parse = |text: &'static str| Replaces::parse(text.as_bytes());
        let read = |call_id, to_tag, from_tag, is_early_only| {
            Some(Replaces {
                call_id,
                to_tag,
                from_tag,
                is_early_only,
            })
        };
        assert_eq!(
            parse("98732@sip.example.com ;from-tag=r33th4x0r ;to-tag=ff87ff"),
            read(b"98732@sip.example.com", b"ff87ff", b"r33th4x0r", false)
        );
        assert_eq!(
            parse("12adf2f34456gs5;to-tag=12345;from-tag=54321;early-only"),
            read(b"12adf2f34456gs5", b"12345", b"54321", true)
        );
        assert_eq!(
            parse("a;TO-TAG = b;From-Tag=c"),
            read(b"a", b"b", b"c", false)
        );
        for wrong in [
            "",
            "a",
            "a;to-tag=b",
            ";to-tag=b;from-tag=c",
            "a;to-tag;from-tag=c",
            "a;to-tag=b;from-tag=c\r\nX: y",
        ] {
            assert_eq!(parse(wrong), None, "{wrong}");
        }
    }
}
