//! The text of a join token: a prefix, then `checksum(4) pin(32) secret(16) addresses` in base64url.

use std::net::SocketAddr;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use cluster::link::join_tls::sha256;

/// What a join token tells a newcomer.
#[derive(Clone, PartialEq, Eq)]
pub struct Invitation {
    /// The pin of the cluster's key.
    pub pin: [u8; 32],
    /// The secret that the newcomer presents.
    pub secret: [u8; 16],
    /// The cluster addresses of some members.
    pub members: Vec<SocketAddr>,
}

impl Invitation {
    /// The digest that the cluster stores. It covers the pin, so that a token ends with the cluster's key.
    pub fn digest(pin: &[u8; 32], secret: &[u8; 16]) -> [u8; 32] {
        sha256(&[&pin[..], &secret[..]].concat())
    }

    /// The token. It needs no quotes in a shell.
    pub fn encode(&self) -> String {
        let members: Vec<String> = self.members.iter().map(ToString::to_string).collect();
        let body = [
            &self.pin[..],
            &self.secret[..],
            members.join(",").as_bytes(),
        ]
        .concat();
        let bytes = [&sha256(&body)[..4], &body[..]].concat();
        format!("{PREFIX}{}", URL_SAFE_NO_PAD.encode(bytes))
    }

    /// Reads a token. `None` if it is mistyped or incomplete.
    pub fn decode(text: &str) -> Option<Invitation> {
        let bytes = URL_SAFE_NO_PAD
            .decode(text.trim().strip_prefix(PREFIX)?)
            .ok()?;
        let (checksum, body) = bytes.split_first_chunk::<4>()?;
        if !sha256(body).starts_with(checksum) {
            return None;
        }
        let (pin, rest) = body.split_first_chunk::<32>()?;
        let (secret, rest) = rest.split_first_chunk::<16>()?;
        let members = std::str::from_utf8(rest).ok()?.split(',');
        Some(Invitation {
            pin: *pin,
            secret: *secret,
            members: members
                .map(|at| at.parse().ok())
                .collect::<Option<Vec<SocketAddr>>>()?,
        })
    }
}

const PREFIX: &str = "banyan-join-";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_whole_join_token_is_read() {
        let invitation = Invitation {
            pin: [1; 32],
            secret: [2; 16],
            members: vec![
                "[2001:db8::1]:7000".parse().unwrap(),
                "192.0.2.1:7000".parse().unwrap(),
            ],
        };
        let text = invitation.encode();
        assert!(Invitation::decode(&format!("{text}\r\n")) == Some(invitation));
        for length in 0..text.len() {
            assert!(Invitation::decode(&text[..length]).is_none(), "{length}");
        }
    }
}
