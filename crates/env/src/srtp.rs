//! SRTP parameters of a leg: the supported crypto suites and the negotiated keys.

use std::fmt;

/// A crypto suite (RFC 4568 §6.2, RFC 7714 §14.2).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SrtpSuite {
    /// AES in counter mode, 80 bits of HMAC-SHA1.
    AesCm80,
    /// AES in counter mode, 32 bits of HMAC-SHA1; 80 for SRTCP.
    AesCm32,
    /// AES-128 in Galois/counter mode.
    AesGcm128,
    /// AES-256 in Galois/counter mode.
    AesGcm256,
}

impl SrtpSuite {
    /// All of them.
    pub const ALL: [SrtpSuite; 4] = [
        SrtpSuite::AesCm80,
        SrtpSuite::AesCm32,
        SrtpSuite::AesGcm128,
        SrtpSuite::AesGcm256,
    ];

    /// Its name in `a=crypto`.
    pub const fn name(self) -> &'static str {
        match self {
            SrtpSuite::AesCm80 => "AES_CM_128_HMAC_SHA1_80",
            SrtpSuite::AesCm32 => "AES_CM_128_HMAC_SHA1_32",
            SrtpSuite::AesGcm128 => "AEAD_AES_128_GCM",
            SrtpSuite::AesGcm256 => "AEAD_AES_256_GCM",
        }
    }

    /// The suite of this name.
    pub fn from_name(name: &[u8]) -> Option<SrtpSuite> {
        SrtpSuite::ALL
            .into_iter()
            .find(|suite| suite.name().as_bytes() == name)
    }

    /// The octets of its master key.
    pub const fn key_length(self) -> usize {
        match self {
            SrtpSuite::AesCm80 | SrtpSuite::AesCm32 | SrtpSuite::AesGcm128 => 16,
            SrtpSuite::AesGcm256 => 32,
        }
    }

    /// The octets of its master salt.
    pub const fn salt_length(self) -> usize {
        match self {
            SrtpSuite::AesCm80 | SrtpSuite::AesCm32 => 14,
            SrtpSuite::AesGcm128 | SrtpSuite::AesGcm256 => 12,
        }
    }
}

/// A master key and its salt. Prints as `***`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct SrtpKey {
    suite: SrtpSuite,
    bytes: [u8; SrtpKey::LENGTH_MAX],
}

impl SrtpKey {
    /// The longest key with its salt.
    pub const LENGTH_MAX: usize = 44;

    /// The key, then the salt, exactly as long as the suite wants them.
    pub fn new(suite: SrtpSuite, key_and_salt: &[u8]) -> Option<SrtpKey> {
        let mut bytes = [0; SrtpKey::LENGTH_MAX];
        if key_and_salt.len() != suite.key_length() + suite.salt_length() {
            return None;
        }
        bytes
            .get_mut(..key_and_salt.len())?
            .copy_from_slice(key_and_salt);
        Some(SrtpKey { suite, bytes })
    }

    /// The key's crypto suite.
    pub const fn suite(&self) -> SrtpSuite {
        self.suite
    }

    /// The key.
    pub fn key(&self) -> &[u8] {
        self.bytes
            .get(..self.suite.key_length())
            .unwrap_or_default()
    }

    /// The salt.
    pub fn salt(&self) -> &[u8] {
        let from = self.suite.key_length();
        self.bytes
            .get(from..from + self.suite.salt_length())
            .unwrap_or_default()
    }

    /// The key with its salt, as `a=crypto` has them.
    pub fn key_and_salt(&self) -> &[u8] {
        self.bytes
            .get(..self.suite.key_length() + self.suite.salt_length())
            .unwrap_or_default()
    }
}

impl fmt::Debug for SrtpKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("***")
    }
}

/// The SRTP and SRTCP keys of one side. A direction without a key is closed: all its packets are dropped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SideKeys {
    /// The peer's key, for the packets that we receive.
    pub receive: Option<SrtpKey>,
    /// Our key, for the packets that we send. No other sender uses it.
    pub send: Option<SrtpKey>,
}

/// The counter that a [`SrtpMark`] refers to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SrtpCount {
    /// Half-rounds of the sequence number (2¹⁵ packets) of this source, as we send it.
    Sent(u32),
    /// Half-rounds of this source, as we receive it.
    Received(u32),
    /// Blocks of 2¹⁶ SRTCP indices that we have used.
    Control,
}

/// A checkpoint: the limit that a packet index may have reached. After a takeover, the rollover counter cannot be
/// derived from the packets, so a mark is committed before the sequence number wraps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SrtpMark {
    /// The counter.
    pub count: SrtpCount,
    /// Its limit.
    pub value: u32,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_has_the_length_of_its_suite_and_is_never_printed() {
        for (suite, length) in [
            (SrtpSuite::AesCm80, 30),
            (SrtpSuite::AesCm32, 30),
            (SrtpSuite::AesGcm128, 28),
            (SrtpSuite::AesGcm256, 44),
        ] {
            let bytes: Vec<u8> = (1..=length).collect();
            let key = SrtpKey::new(suite, &bytes).expect("the right length");
            assert_eq!([key.key(), key.salt()].concat(), bytes);
            assert_eq!(key.key_and_salt(), bytes);
            assert_eq!(format!("{key:?}"), "***");
            assert_eq!(SrtpKey::new(suite, &bytes[1..]), None);
            assert_eq!(SrtpKey::new(suite, &[&bytes[..], &[0]].concat()), None);
            assert_eq!(SrtpSuite::from_name(suite.name().as_bytes()), Some(suite));
        }
        assert_eq!(SrtpSuite::from_name(b"F8_128_HMAC_SHA1_80"), None);
    }
}
