//! What a call detail record says of the parties.

use std::borrow::Cow;

use passport::{Attestation, Verstat};
use serde::{Deserialize, Serialize, Serializer};

/// What is known of the parties when the INVITE arrives.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(from = "Stored<'static>")]
pub struct Facts {
    /// Call-ID of the caller's leg.
    pub call_id: String,
    /// The number in From, as received.
    pub from: String,
    /// The number called, as received, without prefix.
    pub to: String,
    /// P-Asserted-Identity or Remote-Party-ID, as received.
    pub asserted: Option<String>,
    /// The caller ID that the callee sees.
    pub presented: Option<String>,
    /// Diversions in order, as `number;reason`.
    pub diversion: Vec<String>,
    /// P-Charge-Info's number.
    pub charge_number: Option<String>,
    /// The tag headers of both sides, as [`Facts::tags`] reads them.
    pub tag: Option<String>,
    /// Remarks that do not stop the call.
    pub warnings: Vec<String>,
    /// What else is known of the caller, if anything is. Nodes of the first release can't read it.
    pub details: Option<Box<Details>>,
}

/// Between the caller's tag and the callee's, which stand in one text: the first release had the caller's alone. No tag has it.
const TAGS: char = '\u{1f}';

impl Facts {
    /// What stands for the presented number of a caller from outside who withholds it (RFC 3323 §4.1.1.3).
    pub const WITHHELD: &str = "anonymous";

    /// Whether the caller's number is not shown to the tenant that is called.
    pub fn is_withheld(&self) -> bool {
        self.presented.as_deref() == Some(Facts::WITHHELD)
    }

    /// The tag headers of the caller and of whoever answered.
    pub fn tags(&self) -> (Option<&str>, Option<&str>) {
        match self.tag.as_deref().map(|both| (both, both.split_once(TAGS))) {
            Some((_, Some((caller, callee)))) => (Some(caller).filter(|tag| !tag.is_empty()), Some(callee)),
            Some((caller, None)) => (Some(caller), None),
            None => (None, None),
        }
    }

    /// Whoever answered has this tag.
    pub(crate) fn answered_with(&mut self, tag: &str) {
        let (caller, _) = self.tags();
        self.tag = Some(format!("{}{TAGS}{tag}", caller.unwrap_or_default()));
    }
}

/// What is known of a caller beside its number.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Details {
    /// The name that the callee is shown, where we have kept it or looked it up.
    pub cnam: Option<String>,
    /// What kind of line it calls from (ISUP's originating line information).
    pub isup_oli: Option<String>,
    /// Where it calls from (ISUP's jurisdiction information).
    pub jip: Option<String>,
    /// How sure the signer is of it: the caller's carrier, or we.
    pub attestation: Option<Attestation>,
    /// What became of the signature that came with the call.
    pub verstat: Option<Verstat>,
}

impl Details {
    /// Itself, unless it says nothing.
    pub fn filled(self) -> Option<Box<Details>> {
        (self != Details::default()).then(|| Box::new(self))
    }
}

/// [`Facts`] as they are stored: without details as they were before there were any.
#[derive(Serialize, Deserialize)]
struct Stored<'a> {
    call_id: Cow<'a, str>,
    from: Cow<'a, str>,
    to: Cow<'a, str>,
    asserted: Option<Cow<'a, str>>,
    presented: Option<Cow<'a, str>>,
    diversion: Cow<'a, [String]>,
    charged: Charged<'a>,
    tag: Option<Cow<'a, str>>,
    warnings: Cow<'a, [String]>,
}

/// The first two stand where the optional `charge_number` stood.
#[derive(Serialize, Deserialize)]
enum Charged<'a> {
    Nobody,
    Number(Cow<'a, str>),
    /// Since version 6 of the cluster's commands.
    Detailed(Option<Cow<'a, str>>, Cow<'a, Details>),
}

impl Serialize for Facts {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let number = text(&self.charge_number);
        let charged = match (&self.details, number) {
            (Some(details), number) => Charged::Detailed(number, Cow::Borrowed(details)),
            (None, Some(number)) => Charged::Number(number),
            (None, None) => Charged::Nobody,
        };
        let stored = Stored {
            call_id: Cow::Borrowed(&self.call_id),
            from: Cow::Borrowed(&self.from),
            to: Cow::Borrowed(&self.to),
            asserted: text(&self.asserted),
            presented: text(&self.presented),
            diversion: Cow::Borrowed(&self.diversion),
            charged,
            tag: text(&self.tag),
            warnings: Cow::Borrowed(&self.warnings),
        };
        stored.serialize(serializer)
    }
}

fn text(it: &Option<String>) -> Option<Cow<'_, str>> {
    it.as_deref().map(Cow::Borrowed)
}

impl From<Stored<'static>> for Facts {
    fn from(it: Stored<'static>) -> Facts {
        let (charge_number, details) = match it.charged {
            Charged::Nobody => (None, None),
            Charged::Number(number) => (Some(number), None),
            Charged::Detailed(number, details) => (number, Some(Box::new(details.into_owned()))),
        };
        Facts {
            call_id: it.call_id.into_owned(),
            from: it.from.into_owned(),
            to: it.to.into_owned(),
            asserted: it.asserted.map(Cow::into_owned),
            presented: it.presented.map(Cow::into_owned),
            diversion: it.diversion.into_owned(),
            charge_number: charge_number.map(Cow::into_owned),
            tag: it.tag.map(Cow::into_owned),
            warnings: it.warnings.into_owned(),
            details,
        }
    }
}
