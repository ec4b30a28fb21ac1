//! The SIP messages that nodes forward to each other, and the news of their connections.
//!
//! A frame is `kind(1) transport(1) local(19) remote(19) message`, an address being `family(1) ip(16) port(2)`.

use call::{CallId, Connection, Epoch, Flow, HomeId, InviteKey, PartyAssertion, Side};
use machine::WallTime;
use trace::{ADDRESS, push_address, read_address};
use trunk::{Transport, Word as _};

use super::{frame, take};

/// A message that one node forwards to another. Its flow names no connection, since their numbers are local.
#[derive(Debug, PartialEq)]
pub(crate) enum Forwarded<'a> {
    /// The sender has received it for a call of the receiver.
    Received(Flow, &'a [u8]),
    /// The receiver is to send it from one of its addresses. The flow keeps [`Connection::Reused`] and [`Connection::Inbound`].
    Send(Flow, &'a [u8]),
    /// The sender could not send it for a call of the receiver.
    Unsent(Flow, &'a [u8]),
    /// A call of the sender does not take this second INVITE, which the receiver has passed to it. Since version 18.
    Declined(Flow, &'a [u8]),
    /// The receiver is to carry the call of an INVITE that has come to the sender. Since version 18.
    Begin(Flow, HandedCall<'a>),
    /// The sender will never begin the call of this INVITE. With `is_full` it would take no other either. Since version 18.
    Returned { key: InviteKey, is_full: bool },
    /// The sender has lost a connection that a call of the receiver has used.
    Closed(Flow, CallId),
    /// A party of the receiver's call hung up at this time, while the sender kept the address.
    Ended(CallId, Side, WallTime),
}

/// An INVITE that its entry has authenticated, and the home that is to carry its call.
///
/// Its bytes are `home(4) epoch(8) resources(8) strip(2) length(2) party length(2) challenge invite`.
#[derive(Debug, PartialEq)]
pub(crate) struct HandedCall<'a> {
    pub(crate) home: HomeId,
    pub(crate) epoch: Epoch,
    /// The version of the resources by which the caller was identified.
    pub(crate) resources: u64,
    /// The length of the caller's tech prefix.
    pub(crate) strip: u16,
    pub(crate) caller: PartyAssertion,
    /// The challenge that the caller gets if its digest was used before.
    pub(crate) challenge: &'a [u8],
    pub(crate) invite: &'a [u8],
}

impl HandedCall<'_> {
    fn push(&self, frame: &mut Vec<u8>) {
        frame.extend(self.home.0.to_be_bytes());
        frame.extend(self.epoch.0.to_be_bytes());
        frame.extend(self.resources.to_be_bytes());
        frame.extend(self.strip.to_be_bytes());
        for part in [self.caller.claim().as_bytes(), self.challenge] {
            let length = u16::try_from(part.len()).expect("a name and a few header lines");
            frame.extend(length.to_be_bytes());
            frame.extend_from_slice(part);
        }
        frame.extend_from_slice(self.invite);
    }

    fn read(mut bytes: &[u8]) -> Option<HandedCall<'_>> {
        Some(HandedCall {
            home: HomeId(u32::from_be_bytes(take(&mut bytes)?)),
            epoch: Epoch(u64::from_be_bytes(take(&mut bytes)?)),
            resources: u64::from_be_bytes(take(&mut bytes)?),
            strip: u16::from_be_bytes(take(&mut bytes)?),
            caller: PartyAssertion::from_claim(str::from_utf8(take_counted(&mut bytes)?).ok()?)?,
            challenge: take_counted(&mut bytes)?,
            invite: bytes,
        })
    }
}

fn take_counted<'a>(bytes: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = u16::from_be_bytes(take(bytes)?);
    bytes.split_off(..usize::from(length))
}

impl Forwarded<'_> {
    pub(crate) fn encode(&self) -> Vec<u8> {
        match self {
            Self::Received(flow, message) => with_flow(RECEIVED, flow, message),
            Self::Send(flow, message) => match flow.connection {
                Connection::Reused => with_flow(SEND_REUSING, flow, message),
                Connection::Inbound => with_flow(SEND_INBOUND, flow, message),
                _ => with_flow(SEND, flow, message),
            },
            Self::Unsent(flow, message) => with_flow(UNSENT, flow, message),
            Self::Declined(flow, message) => with_flow(DECLINED, flow, message),
            Self::Begin(flow, call) => {
                let mut frame = with_flow(BEGIN, flow, &[]);
                call.push(&mut frame);
                frame
            }
            Self::Returned { key, is_full } => {
                let mut frame = frame(RETURNED, &[u8::from(*is_full)], &key.dialog.to_be_bytes());
                frame.extend(key.branch.to_be_bytes());
                frame
            }
            Self::Closed(flow, call) => with_flow(CLOSED, flow, &call.0.to_be_bytes()),
            Self::Ended(call, side, at) => {
                let side = u8::from(*side == Side::Egress);
                let mut frame = frame(ENDED, &[side], &at.0.to_be_bytes());
                call.push_hex(&mut frame);
                frame
            }
        }
    }

    /// `None` if the frame is malformed, or known only to a newer release.
    pub(crate) fn decode(mut frame: &[u8]) -> Option<Forwarded<'_>> {
        let [kind, index] = take(&mut frame)?;
        if kind == RETURNED {
            let key = InviteKey {
                dialog: u128::from_be_bytes(take(&mut frame)?),
                branch: u64::from_be_bytes(frame.try_into().ok()?),
            };
            let is_full = index != 0;
            return Some(Forwarded::Returned { key, is_full });
        }
        if kind == ENDED {
            let side = *Side::BOTH.get(usize::from(index))?;
            let at = WallTime(i64::from_be_bytes(take(&mut frame)?));
            return Some(Forwarded::Ended(CallId::from_hex(frame)?, side, at));
        }
        let flow = Flow {
            transport: *Transport::ALL.get(usize::from(index))?,
            local: read_address(frame.split_off(..ADDRESS)?)?,
            remote: read_address(frame.split_off(..ADDRESS)?)?,
            connection: match kind {
                SEND_REUSING => Connection::Reused,
                SEND_INBOUND => Connection::Inbound,
                _ => Connection::Any,
            },
        };
        Some(match kind {
            RECEIVED => Forwarded::Received(flow, frame),
            SEND | SEND_REUSING | SEND_INBOUND => Forwarded::Send(flow, frame),
            UNSENT => Forwarded::Unsent(flow, frame),
            DECLINED => Forwarded::Declined(flow, frame),
            BEGIN => Forwarded::Begin(flow, HandedCall::read(frame)?),
            CLOSED => Forwarded::Closed(flow, CallId(u64::from_be_bytes(take(&mut frame)?))),
            _ => return None,
        })
    }
}

fn with_flow(kind: u8, flow: &Flow, rest: &[u8]) -> Vec<u8> {
    let mut frame = Vec::with_capacity(2 + 2 * ADDRESS + rest.len());
    frame.extend([kind, flow.transport as u8]);
    push_address(&mut frame, flow.local);
    push_address(&mut frame, flow.remote);
    frame.extend_from_slice(rest);
    frame
}

const RECEIVED: u8 = 0;
const SEND: u8 = 1;
const ENDED: u8 = 2;
const UNSENT: u8 = 3;
const CLOSED: u8 = 4;
/// As `SEND`, over the connection that the message's call has used, even if the peer has opened that under TLS.
const SEND_REUSING: u8 = 5;
/// As `SEND`, to the source of a registration. Nothing listens there, so without its connection it fails at once.
const SEND_INBOUND: u8 = 6;
const DECLINED: u8 = 7;
const BEGIN: u8 = 8;
const RETURNED: u8 = 9;

#[cfg(test)]
mod tests {
    use super::*;

    const LOCAL: &[u8] = b"\x04\0\0\0\0\0\0\0\0\0\0\xff\xff\xc0\0\x02\x01\x13\xc4";
    const REMOTE: &[u8] = b"\x06\x20\x01\x0d\xb8\0\0\0\0\0\0\0\0\0\0\0\x02\xff\xff";

    fn flow(transport: Transport, connection: Connection) -> Flow {
        Flow {
            transport,
            local: "192.0.2.1:5060".parse().unwrap(),
            remote: "[2001:db8::2]:65535".parse().unwrap(),
            connection,
        }
    }

    /// The bytes are written out from the source of release 0.6 (2f519bbf).
    #[test]
    fn released_frames_keep_their_bytes_and_meaning() {
        let (udp, tcp) = (
            flow(Transport::Udp, Connection::Any),
            flow(Transport::Tcp, Connection::Any),
        );
        let reused = flow(Transport::Tls, Connection::Reused);
        let inbound = flow(Transport::Tls, Connection::Inbound);
        let call = b"\0\0\0\0\0\0\x01\x02";
        for (head, rest, message) in [
            ([0, 0], &b"SIP"[..], Forwarded::Received(udp, b"SIP")),
            ([1, 1], b"SIP", Forwarded::Send(tcp, b"SIP")),
            ([3, 1], b"SIP", Forwarded::Unsent(tcp, b"SIP")),
            ([4, 1], call, Forwarded::Closed(tcp, CallId(258))),
            ([5, 2], b"SIP", Forwarded::Send(reused, b"SIP")),
            ([6, 2], b"SIP", Forwarded::Send(inbound, b"SIP")),
        ] {
            let frame = [&head, LOCAL, REMOTE, rest].concat();
            assert_eq!(message.encode(), frame);
            assert_eq!(Forwarded::decode(&frame), Some(message));
        }
    }

    #[test]
    fn a_declined_invite_has_the_next_kind_of_frame() {
        let declined = Forwarded::Declined(flow(Transport::Tcp, Connection::Any), b"SIP");
        let frame = [&[7, 1], LOCAL, REMOTE, b"SIP"].concat();
        assert_eq!(declined.encode(), frame);
        assert_eq!(Forwarded::decode(&frame), Some(declined));
    }

    #[test]
    fn a_handed_call_and_its_return_have_the_documented_bytes() {
        let party = trunk::Party::Gateway {
            name: trunk::Name::new("g").unwrap(),
        };
        let call = HandedCall {
            home: HomeId(3),
            epoch: Epoch(4),
            resources: 5,
            strip: 6,
            caller: PartyAssertion::new(party, None),
            challenge: b"ch",
            invite: b"SIP",
        };
        let begin = Forwarded::Begin(flow(Transport::Tcp, Connection::Any), call);
        let numbers = b"\0\0\0\x03\0\0\0\0\0\0\0\x04\0\0\0\0\0\0\0\x05\0\x06";
        let texts = b"\0\x19gateway 0 0 0 0 0 0 0 0 g\0\x02chSIP";
        let frame = [&[8, 1], LOCAL, REMOTE, numbers, texts].concat();
        assert_eq!(begin.encode(), frame);
        assert_eq!(Forwarded::decode(&frame), Some(begin));
        assert!((0..frame.len() - 3).all(|len| Forwarded::decode(&frame[..len]).is_none()));

        let key = InviteKey {
            dialog: 1,
            branch: 2,
        };
        let returned = Forwarded::Returned { key, is_full: true };
        let frame = [&[9, 1][..], &[0; 15], &[1], &[0; 7], &[2]].concat();
        assert_eq!(returned.encode(), frame);
        assert_eq!(Forwarded::decode(&frame), Some(returned));
    }

    #[test]
    fn truncated_and_unknown_frames_are_rejected() {
        let whole = Forwarded::Received(flow(Transport::Udp, Connection::Any), b"").encode();
        assert!((0..whole.len()).all(|len| Forwarded::decode(&whole[..len]).is_none()));
        for (index, value) in [(0, 2), (0, 10), (1, 3), (2, 5)] {
            let mut foreign = whole.clone();
            foreign[index] = value;
            assert_eq!(Forwarded::decode(&foreign), None);
        }
    }

    #[test]
    fn a_frame_carries_the_end_of_a_call() {
        let call = CallId::new(call::Incarnation(3), 7);
        let end = Forwarded::Ended(call, Side::Egress, WallTime(258));
        let frame = end.encode();
        assert_eq!(frame, b"\x02\x01\0\0\0\0\0\0\x01\x020000030000000007");
        assert_eq!(Forwarded::decode(&frame), Some(end));
        assert!((0..frame.len()).all(|len| Forwarded::decode(&frame[..len]).is_none()));
    }
}
