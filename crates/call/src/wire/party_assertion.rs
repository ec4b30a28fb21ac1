//! A header field by which a node or a call states for which party an INVITE acts. It has a MAC under the cluster's key, and is
//! never sent to a peer.

use bytes::Bytes;
use machine::ClusterTime;
use sip::{Framing, Message, OwnedMessage, Writer};
use trunk::{Name, Party};

use crate::wire::context::Secret;

pub(crate) const PARTY_HEADER: &[u8] = b"Banyan-Party";

/// The authenticated sender of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartyAssertion {
    /// The transferor, or the sender of an INVITE with Replaces.
    pub party: Party,
    /// The use of a nonce by which it authenticated, still to be counted.
    pub proof: Option<auth::Use>,
    /// The number of transfers in a row, this one included.
    pub depth: u8,
    /// Whether From has the number of the transferee, which was checked when its call was admitted.
    pub shows_transferee: bool,
    /// Whether Replaces names only a call, and means this party's leg of it.
    pub names_call_only: bool,
}

impl PartyAssertion {
    /// The assertion for a party that has authenticated.
    pub const fn new(party: Party, proof: Option<auth::Use>) -> PartyAssertion {
        PartyAssertion {
            party,
            proof,
            depth: 0,
            shows_transferee: false,
            names_call_only: false,
        }
    }

    /// A copy of a request with this assertion as its first header field.
    pub fn attach(&self, secret: &Secret, request: &Message<'_>) -> Option<OwnedMessage> {
        self.attach_with_challenge(secret, request, &[])
    }

    /// The same, followed by the lines of the challenge that the sender gets if its proof was used before. Only the node that
    /// has received the request can write those.
    pub fn attach_with_challenge(
        &self,
        secret: &Secret,
        request: &Message<'_>,
        challenge: &[u8],
    ) -> Option<OwnedMessage> {
        let claim = self.claim();
        let field = format!(": {:032x} {claim}\r\n", mac(secret, request, &claim)?);
        let bytes = request.bytes();
        let (start, rest) =
            bytes.split_at_checked(bytes.iter().position(|byte| *byte == b'\n')? + 1)?;
        OwnedMessage::parse(
            Bytes::from([start, PARTY_HEADER, field.as_bytes(), challenge, rest].concat()),
            Framing::Datagram,
        )
        .ok()
    }

    /// The assertion in a request, if it has one with the right MAC.
    pub fn read(secret: &Secret, request: &Message<'_>) -> Option<PartyAssertion> {
        let (received_mac, claim) = std::str::from_utf8(request.find(PARTY_HEADER)?)
            .ok()?
            .split_once(' ')?;
        if u128::from_str_radix(received_mac, 16).ok()? != mac(secret, request, claim)? {
            return None;
        }
        PartyAssertion::from_claim(claim)
    }

    /// Its text without a MAC, for a frame between nodes.
    pub fn claim(&self) -> String {
        let (kind, account) = match &self.party {
            Party::Trunk { account, .. } => ("trunk", account.unwrap_or(0)),
            Party::Gateway { .. } => ("gateway", 0),
        };
        let (issued, salt, nc) = self
            .proof
            .map_or((0, 0, 0), |proof| (proof.issued.0, proof.salt, proof.nc));
        let flags = [
            self.shows_transferee,
            self.names_call_only,
            self.proof.is_some(),
        ]
        .map(u8::from);
        let [transferee, call_only, has_proof] = flags;
        let depth = self.depth;
        let name = self.party.name();
        format!(
            "{kind} {account} {depth} {transferee} {call_only} {has_proof} {issued} {salt} {nc} {name}"
        )
    }

    /// Reads that text.
    pub fn from_claim(claim: &str) -> Option<PartyAssertion> {
        let mut fields = claim.splitn(10, ' ');
        let kind = fields.next()?;
        let mut number = || fields.next()?.parse::<u64>().ok();
        let account = u16::try_from(number()?).ok()?;
        let depth = u8::try_from(number()?).ok()?;
        let [shows_transferee, names_call_only, has_proof] =
            [number()?, number()?, number()?].map(|flag| flag == 1);
        let proof = auth::Use {
            issued: ClusterTime(number()?),
            salt: number()?,
            nc: u32::try_from(number()?).ok()?,
        };
        let name = Name::new(fields.next()?).ok()?;
        let party = match kind {
            "trunk" => Party::Trunk {
                name,
                account: (account > 0).then_some(account),
            },
            _ => Party::Gateway { name },
        };
        Some(PartyAssertion {
            party,
            proof: has_proof.then_some(proof),
            depth,
            shows_transferee,
            names_call_only,
        })
    }
}

/// The lines of the challenge that was attached to a request.
pub(crate) fn attached_challenge(request: &Message<'_>) -> Vec<u8> {
    let mut lines = Vec::new();
    let mut writer = Writer::lines(&mut lines);
    for value in request.find_all(b"Proxy-Authenticate") {
        writer.header(sip::Name::ProxyAuthenticate, &[value]);
    }
    lines
}

fn mac(secret: &Secret, request: &Message<'_>, claim: &str) -> Option<u128> {
    let call_id = request.call_id().ok()?;
    let replaces = request.find(b"Replaces").unwrap_or_default();
    Some(secret.digest(&[
        PARTY_HEADER,
        claim.as_bytes(),
        call_id,
        request.from_tag().ok()?.unwrap_or_default(),
        replaces,
    ]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_assertion_is_read_back_and_only_with_its_own_request_and_key() {
        let invite = "INVITE sip:a@b SIP/2.0\r\nVia: SIP/2.0/UDP c;branch=z9hG4bK1\r\nFrom: <sip:c@d>;tag=1\r\n\
                      To: <sip:a@b>\r\nCall-ID: one\r\nCSeq: 1 INVITE\r\nReplaces: x;to-tag=y;from-tag=z\r\n\r\n";
        let read = |text: &str, key| {
            PartyAssertion::read(
                &Secret::new([key; 16]),
                &Message::parse(text.as_bytes(), Framing::Datagram).unwrap(),
            )
        };
        let party = Party::Trunk {
            name: Name::new("pbx").unwrap(),
            account: Some(2),
        };
        let assertion = PartyAssertion {
            depth: 3,
            ..PartyAssertion::new(
                party,
                Some(auth::Use {
                    issued: ClusterTime(5),
                    salt: 6,
                    nc: 7,
                }),
            )
        };
        let message = Message::parse(invite.as_bytes(), Framing::Datagram).unwrap();
        let digests = assertion.attach(&Secret::new([1; 16]), &message).unwrap();
        let text = std::str::from_utf8(digests.bytes()).unwrap();
        assert_eq!(read(text, 1), Some(assertion));
        assert_eq!(read(text, 2), None);
        for (old, new) in [
            (" pbx", " other"),
            ("Call-ID: one", "Call-ID: two"),
            ("to-tag=y", "to-tag=w"),
        ] {
            assert_eq!(read(&text.replace(old, new), 1), None, "{new}");
        }
    }
}
