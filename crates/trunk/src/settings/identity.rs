//! Caller ID settings: which identity is accepted, and which is sent (RFC 3323, RFC 3325, RFC 8224).

use crate::declare::settings;
use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::value::words::words;

settings! {
    /// Caller ID: which identity is accepted, and which is sent.
    Identity {
        /// Header fields from which the caller's number is taken, in this order.
        1 accept: Vec<IdentityHeader> = vec![IdentityHeader::Pai, IdentityHeader::Rpid, IdentityHeader::From], SomeOf;
        /// Header fields that a call must have.
        2 require: Vec<IdentityHeader> = Vec::new(), SomeOf;
        /// Header fields that carry the number onwards.
        3 send: Vec<IdentityHeader> = vec![IdentityHeader::From, IdentityHeader::Pai], SomeOf;
        /// The treatment of a foreign caller ID: `replace` by the trunk's default, `refuse` the call, `pass` it. A
        /// [forwarded call](../connect/caller-id.md#allowed-caller-ids) always keeps its caller ID.
        4 on_foreign: OnForeign = OnForeign::Replace, OneOf;
        /// The form that called numbers must have: `e164` international with or without the plus, `+e164` with it.
        /// A number of others must then have a length that its country uses.
        5 number_format: NumberFormat = NumberFormat::Any, OneOf;
        /// Prefix replacements for a dialled, calling or forwarded number, such as `{ "00" = "+", "0" = "+31" }`. The
        /// longest match applies.
        6 dial_prefixes: BTreeMap<String, String> = BTreeMap::new(), DialPrefixes, since 13;
        /// Prefix replacements for the called number in calls to it, such as `{ "+31" = "0", "+" = "00" }`; `""`
        /// matches every other number. The longest match applies. Emergency numbers are not changed.
        7 sent_prefixes: BTreeMap<String, String> = BTreeMap::new(), SentPrefixes, since 13;
        /// The name that is shown: `cnam` the stored one, `pass` the caller's, `none` no name.
        8 display_name: DisplayName = DisplayName::Pass, OneOf;
        /// Whether calls from gateways to all its numbers show a name that is looked up by `[cnam]`.
        9 cnam_lookup: bool = false, Any;
        /// Whether calls with a toll-free caller ID have to name a number to bill in P-Charge-Info. One that does not goes
        /// on, with a warning in its record.
        10 charge_info: bool = false, Any;
        /// Whether its calls to gateways, or calls to this gateway, are signed (`sign`). `verify`: for a gateway,
        /// whether signatures of its calls are verified; for a trunk, whether it receives the verification result.
        11 stir: StirPolicy = StirPolicy { sign: StirSign::Auto, verify: true }, Any;
        /// For a gateway: whether the `verstat` and attestation level that it sends are believed, where no signature
        /// could be verified here.
        12 trust_verstat: bool = false, Any, since 14;
        /// For a trunk: how it gets the attestation level of a verified call. `header`: in Attestation-Info. `suffix`:
        /// also as in `TN-Validation-Passed-B`. `only_a`: as `header`, and B and C are `No-TN-Validation`.
        13 show_attestation: ShowAttestation = ShowAttestation::Header, OneOf, since 14;
    }
}

words! {
    /// A header field that carries a caller's number.
    IdentityHeader {
        /// P-Asserted-Identity (RFC 3325).
        Pai = "pai",
        /// Remote-Party-ID.
        Rpid = "rpid",
        /// From.
        From = "from",
    }
}

words! {
    /// The treatment of a caller ID that is not the trunk's.
    OnForeign {
        /// The default caller ID is shown instead.
        Replace = "replace",
        /// The call is refused.
        Refuse = "refuse",
        /// It is shown.
        Pass = "pass",
    }
}

words! {
    /// The form of numbers.
    NumberFormat {
        /// Any text, exactly as it is.
        Any = "any",
        /// International, with or without the plus.
        E164 = "e164",
        /// International, with the plus.
        PlusE164 = "+e164",
    }
}

words! {
    /// The source of the display name.
    DisplayName {
        /// Our own store.
        Cnam = "cnam",
        /// The caller.
        Pass = "pass",
        /// Nowhere: none is sent.
        None = "none",
    }
}

/// `stir = { … }`: signing and verifying caller ID (RFC 8224).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct StirPolicy {
    /// Whether calls are signed.
    pub sign: StirSign,
    /// Whether signatures are checked.
    pub verify: bool,
}

words! {
    /// Whether calls are signed, and who chooses the attestation.
    StirSign {
        /// By rule: A own number, B known customer, C gateway.
        Auto = "auto",
        /// Never.
        Off = "off",
    }
}

words! {
    /// How a PBX gets the attestation level of a verified call.
    ShowAttestation {
        /// In Attestation-Info (3GPP TS 24.229 §7.2.18).
        Header = "header",
        /// Also behind the value of `verstat`.
        Suffix = "suffix",
        /// In Attestation-Info, and only level A counts as passed.
        OnlyA = "only_a",
    }
}
