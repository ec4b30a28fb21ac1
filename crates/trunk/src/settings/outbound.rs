//! Settings for the form and the route of requests to a trunk or gateway.

use std::collections::BTreeMap;

use crate::declare::{TextKind, settings};
use crate::value::target::SipTarget;
use crate::value::words::words;

settings! {
    /// The form and the route of requests to it: [carriers](../connect/carriers.md).
    Outbound {
        /// The outbound proxy, such as `sip:edge.example.net;transport=tls`. Requests for its targets go there, with a
        /// Route. Calls to a registered account do not.
        1 proxy: Option<SipTarget> = None, Any, since 14;
        /// The host in From and in the other fields that name a caller or forwarder. None: `sip.domain`.
        2 from_domain: Option<String> = None, Text(TextKind::Domain), since 14;
        /// The user in From: a fixed text, `{account}` or `{caller}`. None: the caller.
        3 from_user: Option<String> = None, Text(TextKind::SentUser), since 14;
        /// The user part of P-Asserted-Identity and Remote-Party-ID.
        4 pai_user: Option<String> = None, Text(TextKind::SentUser), since 14;
        /// The user part of P-Preferred-Identity. None: that field is not sent.
        5 ppi_user: Option<String> = None, Text(TextKind::SentUser), since 14;
        /// Whether URIs with a number have `;user=phone`.
        6 user_phone: bool = false, Any, since 14;
        /// The user in the Request-URI of a call to a registered account: that of its `contact`, or the called `number`.
        7 request_user: RequestUser = RequestUser::Contact, OneOf, since 14;
        /// Prefix replacements for the number of a caller, a forwarder or the connected party, written as
        /// `identity.sent_prefixes`: `{ "+" = "" }` omits the plus.
        8 caller_prefixes: BTreeMap<String, String> = BTreeMap::new(), SentPrefixes, since 14;
        /// Used in place of `caller_prefixes` in P-Asserted-Identity, P-Preferred-Identity and Remote-Party-ID.
        9 asserted_prefixes: BTreeMap<String, String> = BTreeMap::new(), SentPrefixes, since 14;
        /// Used in place of `caller_prefixes` in Diversion and History-Info.
        10 forwarder_prefixes: BTreeMap<String, String> = BTreeMap::new(), SentPrefixes, since 14;
        /// The fields that name who has forwarded a call. `auto`: those that the call came with, and Diversion if
        /// Banyan forwards it.
        11 forwarding: Forwarding = Forwarding::Auto, OneOf, since 14;
        /// Whether it is told who has answered, and who is connected after a change.
        12 connected_identity: bool = true, Any, since 14;
        /// Parameters of numbers that are passed on to it. Those of a trunk's own calls pass only if it lists them too.
        13 number_parameters: Vec<NumberParameter> = Vec::new(), SomeOf, since 14;
        /// The trunk group of calls to it (RFC 4904).
        14 tgrp: Option<String> = None, Text(TextKind::Parameter), since 14;
        /// The `trunk-context` of `tgrp`: a domain, or the first digits of international numbers.
        15 trunk_context: Option<String> = None, Text(TextKind::Parameter), since 14;
        /// The place of `tgrp`: the `request-uri` names the terminating trunk group, `contact` the originating one.
        16 tgrp_in: TrunkGroupIn = TrunkGroupIn::RequestUri, OneOf, since 14;
        /// The calling party's category, such as `ordinary`, for calls that pass none on.
        17 cpc: Option<String> = None, Text(TextKind::Parameter), since 14;
    }
}

words! {
    /// The user in the Request-URI of a call to a registered account.
    RequestUser {
        /// That of its Contact (RFC 3261 §10.2.1).
        Contact = "contact",
        /// The called number.
        Number = "number",
    }
}

words! {
    /// The header fields that name the forwarders of a call.
    Forwarding {
        /// Those that were received, and Diversion for our own forwarding.
        Auto = "auto",
        /// Diversion (RFC 5806).
        Diversion = "diversion",
        /// History-Info (RFC 7044).
        HistoryInfo = "history-info",
        /// Both.
        Both = "both",
        /// Neither.
        None = "none",
    }
}

words! {
    /// A parameter of a telephone number.
    NumberParameter {
        /// The routing number of a ported number, with `rn-context` (RFC 4694).
        Rn = "rn",
        /// Portability was looked up (RFC 4694).
        Npdi = "npdi",
        /// The trunk group, with `trunk-context` (RFC 4904).
        Tgrp = "tgrp",
        /// The calling party's category (3GPP TS 24.229 §7.2A.12).
        Cpc = "cpc",
    }
}

words! {
    /// The URI that has the trunk group.
    TrunkGroupIn {
        /// The Request-URI.
        RequestUri = "request-uri",
        /// Contact.
        Contact = "contact",
    }
}
