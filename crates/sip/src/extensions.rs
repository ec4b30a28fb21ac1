//! The SIP extensions that this node implements, by their option tags (RFC 3261 §19.2).

/// A set of option tags that this node implements.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Extensions(u8);

const OPTION_TAGS: [(&[u8], Extensions); 7] = [
    (b"timer", Extensions::TIMER),
    (b"100rel", Extensions::RELIABLE),
    (b"replaces", Extensions::REPLACES),
    (b"path", Extensions::PATH),
    (b"outbound", Extensions::OUTBOUND),
    (b"norefersub", Extensions::NO_REFER_SUB),
    (b"siprec", Extensions::SIPREC),
];

impl Extensions {
    /// No extension.
    pub const NONE: Extensions = Extensions(0);
    /// `timer` (RFC 4028).
    pub const TIMER: Extensions = Extensions(1);
    /// `100rel` (RFC 3262).
    pub const RELIABLE: Extensions = Extensions(2);
    /// `replaces` (RFC 3891).
    pub const REPLACES: Extensions = Extensions(4);
    /// `path` (RFC 3327).
    pub const PATH: Extensions = Extensions(8);
    /// `outbound` (RFC 5626).
    pub const OUTBOUND: Extensions = Extensions(16);
    /// `norefersub` (RFC 4488).
    pub const NO_REFER_SUB: Extensions = Extensions(32);
    /// `siprec` (RFC 7866).
    pub const SIPREC: Extensions = Extensions(64);
    /// The extensions of call transfer.
    pub const TRANSFER: Extensions = Extensions::REPLACES.and(Extensions::NO_REFER_SUB);

    /// Both sets together.
    #[must_use]
    pub const fn and(self, other: Extensions) -> Extensions {
        Extensions(self.0 | other.0)
    }

    /// The set that these tags name; tags that this node does not implement are left out.
    pub fn from_tokens<'t>(tokens: impl IntoIterator<Item = &'t [u8]>) -> Extensions {
        tokens.into_iter().fold(Extensions::NONE, |set, token| {
            set.and(Extensions::of(token))
        })
    }

    /// Whether the set has this tag.
    pub fn contains(self, token: &[u8]) -> bool {
        let tag = Extensions::of(token);
        tag != Extensions::NONE && self.0 & tag.0 == tag.0
    }

    fn of(token: &[u8]) -> Extensions {
        let found = OPTION_TAGS
            .iter()
            .find(|(tag, _)| tag.eq_ignore_ascii_case(token));
        found.map_or(Extensions::NONE, |(_, set)| *set)
    }
}
