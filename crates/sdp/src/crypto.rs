//! `a=crypto` (RFC 4568): a stream's key in its description.

use base64::Engine as _;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use env::{SrtpKey, SrtpSuite};
use smallvec::SmallVec;

use crate::line::{number, words};

/// One `a=crypto` line that we can use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Crypto {
    /// Its tag, by which an answer names it.
    pub tag: u32,
    /// The author's key.
    pub key: SrtpKey,
}

/// The security of a stream in SDP that we write.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Security {
    /// Unchanged.
    #[default]
    Keep,
    /// Not at all: RTP/AVP, without a key.
    Plain,
    /// RTP/SAVP with these keys, the preferred one first.
    Sdes(SmallVec<[Crypto; 1]>),
    /// RTP/AVP with these keys (RFC 8643).
    Opportunistic(SmallVec<[Crypto; 1]>),
}

impl Crypto {
    /// Parses the value of `a=crypto`. `None` if it is malformed or needs an unsupported feature (MKI, several keys,
    /// packets without encryption or authentication).
    pub(crate) fn read(value: &[u8]) -> Option<Crypto> {
        let mut words = words(value);
        let tag = words
            .next()
            .filter(|tag| tag.len() <= TAG_DIGITS_MAX)
            .and_then(number::<u32>)?;
        let suite = SrtpSuite::from_name(words.next()?)?;
        let key = words.next()?.strip_prefix(b"inline:")?;
        // A window size hint may be ignored; no other session parameter may (RFC 4568 §6.3.7, §7.1.1).
        if !words.all(|parameter| parameter.starts_with(b"WSH=")) {
            return None;
        }
        let mut parts = key.split(|b| *b == b'|');
        let key = parts.next()?;
        // Only a lifetime may follow; a colon would make it an MKI.
        if parts
            .next()
            .is_some_and(|lifetime| lifetime.contains(&b':'))
            || parts.next().is_some()
        {
            return None;
        }
        Some(Crypto {
            tag,
            key: decode_key(suite, key)?,
        })
    }

    /// Appends the line.
    pub fn write(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(b"a=crypto:");
        out.extend_from_slice(self.tag.to_string().as_bytes());
        out.push(b' ');
        out.extend_from_slice(self.key.suite().name().as_bytes());
        out.extend_from_slice(b" inline:");
        out.extend_from_slice(BASE64.encode(self.key.key_and_salt()).as_bytes());
        out.extend_from_slice(b"\r\n");
    }
}

/// RFC 4568 §9.1: `tag = 1*9DIGIT`.
const TAG_DIGITS_MAX: usize = 9;

/// Base64 (RFC 4648 §4). Encoding adds padding; decoding expects none and ignores the unused bits of the last digit.
const BASE64: GeneralPurpose = GeneralPurpose::new(
    &base64::alphabet::STANDARD,
    GeneralPurposeConfig::new()
        .with_decode_padding_mode(DecodePaddingMode::RequireNone)
        .with_decode_allow_trailing_bits(true),
);

/// Decodes a master key and salt. Up to two `=` may follow, whether or not the length needs them.
fn decode_key(suite: SrtpSuite, text: &[u8]) -> Option<SrtpKey> {
    let digits = text
        .strip_suffix(b"==")
        .or_else(|| text.strip_suffix(b"="))
        .unwrap_or(text);
    let mut bytes = [0; SrtpKey::LENGTH_MAX];
    let length = BASE64.decode_slice(digits, &mut bytes).ok()?;
    SrtpKey::new(suite, bytes.get(..length)?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn read(value: &str) -> Option<Crypto> {
        Crypto::read(value.as_bytes())
    }

    /// The examples of RFC 4568 §9.2 and §5.1, as far as their suites are ours.
    #[test]
    fn the_examples_of_rfc_4568_are_read() {
        let crypto =
            read("1 AES_CM_128_HMAC_SHA1_80 inline:PS1uQCVeeCFCanVmcjkpPywjNWhcYD0mXXtxaVBR|2^20")
                .expect("usable");
        assert_eq!((crypto.tag, crypto.key.suite()), (1, SrtpSuite::AesCm80));
        assert_eq!(
            crypto.key.key_and_salt(),
            b"=-n@%^x!Bjufr9)?,#5h\\`=&]{qiPQ"
        );
        assert!(
            read("2 AES_CM_128_HMAC_SHA1_32 inline:NzB4d1BINUAvLEw6UzF3WSJ+PSdFcGdUJShpX1Zj")
                .is_some()
        );
        // The same example's MKI (`|1:4`), which we don't do.
        assert!(
            read(
                "1 AES_CM_128_HMAC_SHA1_80 inline:PS1uQCVeeCFCanVmcjkpPywjNWhcYD0mXXtxaVBR|2^20|1:4"
            )
            .is_none()
        );
        assert!(
            read("1 AES_CM_128_HMAC_SHA1_80 inline:PS1uQCVeeCFCanVmcjkpPywjNWhcYD0mXXtxaVBR|1:4")
                .is_none()
        );
        assert!(
            read("1 F8_128_HMAC_SHA1_80 inline:PS1uQCVeeCFCanVmcjkpPywjNWhcYD0mXXtxaVBR").is_none()
        );
    }

    #[test]
    fn a_line_with_unsupported_parameters_is_not_usable() {
        let key = "inline:PS1uQCVeeCFCanVmcjkpPywjNWhcYD0mXXtxaVBR";
        let suite = "AES_CM_128_HMAC_SHA1_80";
        assert!(read(&format!("1 {suite} {key} WSH=64")).is_some());
        for bad in [
            format!("1 {suite} {key} UNENCRYPTED_SRTP"),
            format!("1 {suite} {key} KDR=1"),
            format!("1 {suite} {key};{key}"),
            format!("1234567890 {suite} {key}"),
            format!("1 {suite} clear:PS1u"),
            format!("1 {suite} inline:PS1u"),
            format!("1 {suite}"),
            format!("x {suite} {key}"),
        ] {
            assert_eq!(read(&bad), None, "{bad}");
        }
    }

    #[test]
    fn padding_is_optional_and_an_overlong_key_is_refused() {
        let key = |text: String| decode_key(SrtpSuite::AesGcm128, text.as_bytes());
        // 28 octets are 38 digits; the last one has four unused bits.
        let digits = "A".repeat(37);
        for end in ["A", "A=", "A==", "B=="] {
            assert_eq!(
                key(format!("{digits}{end}")),
                SrtpKey::new(SrtpSuite::AesGcm128, &[0; 28]),
                "{end}"
            );
        }
        for end in ["", "A===", "=A", "A ", &digits] {
            assert_eq!(key(format!("{digits}{end}")), None, "{end}");
        }
    }

    #[test]
    fn a_key_is_not_printed() {
        let crypto =
            read("1 AES_CM_128_HMAC_SHA1_80 inline:PS1uQCVeeCFCanVmcjkpPywjNWhcYD0mXXtxaVBR")
                .expect("usable");
        assert_eq!(format!("{crypto:?}"), "Crypto { tag: 1, key: *** }");
    }

    proptest! {
        #[test]
        fn a_crypto_line_round_trips(tag in 0..1_000_000_000_u32, suite in 0..4_usize, seed: [u8; 32]) {
            let suite = SrtpSuite::ALL[suite];
            let bytes: Vec<u8> = seed.iter().chain(&seed).copied().take(suite.key_length() + suite.salt_length()).collect();
            let crypto = Crypto { tag, key: SrtpKey::new(suite, &bytes).expect("the suite's length") };
            let mut line = Vec::new();
            crypto.write(&mut line);
            let value = line.strip_prefix(b"a=crypto:").and_then(|line| line.strip_suffix(b"\r\n")).expect("a line");
            prop_assert_eq!(Crypto::read(value), Some(crypto));
        }

        #[test]
        fn arbitrary_bytes_cause_no_panic(value in prop::collection::vec(any::<u8>(), 0..120)) {
            let _ = Crypto::read(&value);
        }
    }
}
