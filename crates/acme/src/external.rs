//! External account binding (RFC 8555 §7.3.4): the CA has given its customer a key identifier and a MAC key.

use std::io;
use std::path::PathBuf;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use instant_acme::ExternalAccountKey;
use thiserror::Error;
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
    pub fn check(&self) -> Result<(), KeyFileError> {
        self.key().map(drop)
    }

    pub(crate) fn key(&self) -> Result<ExternalAccountKey, KeyFileError> {
        let path = || self.key_file.clone();
        let text = std::fs::read_to_string(&self.key_file)
            .map_err(|error| KeyFileError::Unreadable(path(), error))?;
        let text = Zeroizing::new(text);
        let key = decode_key(&text).ok_or_else(|| KeyFileError::Malformed(path()))?;
        Ok(ExternalAccountKey::new(self.id.clone(), &key))
    }
}

/// Why the file of a MAC key can't be used.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum KeyFileError {
    /// The file can't be read.
    #[error("sip.tls.acme.eab_key_file {}: {}", .0.display(), .1)]
    Unreadable(PathBuf, io::Error),
    /// The file holds no key.
    #[error("sip.tls.acme.eab_key_file {} must hold the CA's MAC key in base64url, and nothing else", .0.display())]
    Malformed(PathBuf),
}

/// Some CAs show the key padded, or in the standard alphabet.
fn decode_key(text: &str) -> Option<Zeroizing<Vec<u8>>> {
    let to_url_safe = |character| match character {
        '+' => '-',
        '/' => '_',
        other => other,
    };
    let text = Zeroizing::new(
        text.trim()
            .trim_end_matches('=')
            .chars()
            .map(to_url_safe)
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
            assert_eq!(decode_key(text).unwrap().as_slice(), [0xFB, 0xFF], "{text}");
        }
        assert!(
            ["", "\n", "key: -_8"]
                .iter()
                .all(|text| decode_key(text).is_none())
        );
    }
}
