//! External account binding (RFC 8555 §7.3.4): the CA has given its customer a key identifier and a MAC key.

use std::path::PathBuf;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use instant_acme::ExternalAccountKey;
use zeroize::Zeroizing;

/// An account at the CA, outside ACME.
#[derive(Clone, Debug)]
pub struct ExternalAccount {
    /// The key identifier.
    pub id: String,
    /// The file with the MAC key, in base64url.
    pub key_file: PathBuf,
}

impl ExternalAccount {
    /// Reads the key, without keeping it.
    ///
    /// # Errors
    /// The file can't be read, or holds no key. No message quotes it.
    pub fn check(&self) -> Result<(), String> {
        self.key().map(drop)
    }

    pub(crate) fn key(&self) -> Result<ExternalAccountKey, String> {
        let name = format!("sip.tls.acme.eab_key_file {}", self.key_file.display());
        let text = Zeroizing::new(
            std::fs::read_to_string(&self.key_file).map_err(|error| format!("{name}: {error}"))?,
        );
        let key = decoded(&text).ok_or_else(|| {
            format!("{name} must hold the CA's MAC key in base64url, and nothing else")
        })?;
        Ok(ExternalAccountKey::new(self.id.clone(), &key))
    }
}

/// Some CAs show the key padded, or in the standard alphabet.
fn decoded(text: &str) -> Option<Zeroizing<Vec<u8>>> {
    let plain = |character| match character {
        '+' => '-',
        '/' => '_',
        other => other,
    };
    let text = Zeroizing::new(
        text.trim()
            .trim_end_matches('=')
            .chars()
            .map(plain)
            .collect::<String>(),
    );
    URL_SAFE_NO_PAD
        .decode(&*text)
        .ok()
        .filter(|key| !key.is_empty())
        .map(Zeroizing::new)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_is_read_in_both_alphabets() {
        for text in ["-_8", "+/8=", " -_8=\r\n"] {
            assert_eq!(decoded(text).unwrap().as_slice(), [0xFB, 0xFF], "{text}");
        }
        assert!(
            ["", "\n", "key: -_8"]
                .iter()
                .all(|text| decoded(text).is_none())
        );
    }
}
