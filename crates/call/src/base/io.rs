//! The inputs and outputs of a call.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use bytes::Bytes;
use env::{Attachment, AttachmentEvent, Playback, RelayEntry};
use machine::{Instant, WallTime};
use passport::{Attestation, Verstat};
use record::{CallCommand, Flow, ForeignStream, LegQuality, Mark, Outcome, Ports, Side};
use sip::OwnedMessage;
use trunk::{Hop, Name, Party, ServiceUrl, Wanted};

use crate::base::order::Control;
use crate::wire::ports::Ranges;

/// An INVITE from an identified party, on which a call begins.
#[derive(Clone, Debug)]
pub struct Arrival {
    /// The INVITE, already checked by `sip::verdict`.
    pub invite: OwnedMessage,
    /// The flow on which it arrived.
    pub flow: Flow,
    /// The calling party.
    pub party: Party,
    /// The length in bytes of the tech prefix in the Request-URI's user.
    pub strip: usize,
    /// Drawn by the node: everything random in the call follows from it.
    pub seed: u64,
    /// The caller's digest authentication.
    pub proof: Option<Proof>,
    /// Whether SRTP may be used: every node supports it.
    pub secures: bool,
    /// Whether the record may have details of the caller: every node can read them.
    pub has_details: bool,
    /// The results of the caller name lookup and of signature verification.
    pub findings: Findings,
}

/// A verified digest.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Proof {
    /// The nonce use that it consumed.
    pub used: auth::Use,
    /// The header lines of a new challenge, each with its CRLF, sent to the caller if that use is a replay.
    pub again: Vec<u8>,
}

/// The allocator of RTP ports for a new or restored call.
pub trait TakePorts {
    /// An even port for each of `streams` streams and each side; `None` where too few are free.
    fn take(&mut self, streams: usize, ranges: Ranges) -> Option<Ports>;

    /// Reserves the ports in a restored call's record; false if they are unavailable here.
    fn keep(&mut self, ports: &Ports) -> bool;

    /// The setting of a pool in which a new call with `streams` streams would exceed its tenant's share.
    fn exceeded_share(&self, _tenant: &Name, _streams: usize) -> Option<&'static str> {
        None
    }

    /// Counts the call, and the ports that it takes from now on, in a tenant's shares.
    fn count_for(&mut self, _tenant: &Name) {}
}

/// An event for the call to handle.
#[derive(Debug)]
pub enum Input {
    /// A message of this call arrived.
    Received {
        /// The message.
        message: OwnedMessage,
        /// The flow on which it arrived.
        flow: Flow,
    },
    /// The oldest proposal without an outcome was applied.
    Applied(Outcome),
    /// The answer to `RelayChange::Add`; `None` where too few ports are free.
    Ports(Option<Ports>),
    /// The answer to `RelayChange::Borrow`; `None` where too few ports are free.
    Borrowed(Side, Option<Vec<u16>>),
    /// Sending on this flow failed: the connection was refused or closed.
    Unreachable(Flow),
    /// The peer or the network has closed the connection of this flow. Messages in either direction may be lost.
    Disconnected(Flow),
    /// The other home through which a side's messages pass has changed hands, or is lost.
    SourceMoved(Side),
    /// An initial INVITE was lost with several connections along this flow. Its peer may have received it.
    InviteLost(Flow),
    /// The answer to `Output::Locate`; empty if the name leads nowhere.
    Located(Vec<Hop>),
    /// The results of the lookups that were pending at the call's arrival.
    Found(Box<Findings>),
    /// The answer to `Output::LocatePeer`.
    PeerLocated(dialog::Text, Vec<Hop>),
    /// An operator, or a node that drains, ends the call.
    Hangup(&'static str),
    /// An order of the API.
    Control(Box<Control>),
    /// The answer to `Output::Lookup` for an attempt: the body of a 2xx, if there was one.
    Routed(u16, Option<Vec<u8>>),
    /// The answer to `Output::LookUpNumbers`.
    NumbersLookedUp(Vec<trunk::LookedUp>),
    /// The caller is first in its queue, and a channel is free.
    QueueTurn,
    /// An event of the file or the stream with this number.
    Attachment(u16, AttachmentEvent),
    /// The relay latched onto the address that a peer really sends a stream from.
    Latched(Side, u8, SocketAddr),
    /// The relay drops a stream of an earlier call.
    Foreign(ForeignStream),
    /// The relay drops media from this unknown host at a side's port.
    MediaDropped(Side, IpAddr),
    /// The answer to `RelayChange::Count`.
    Counted {
        /// When the caller's last packet arrived at this node.
        ingress: Option<Instant>,
        /// The same of the callee.
        egress: Option<Instant>,
    },
    /// The answer to `RelayChange::LastPacket`: when the last packet of either peer arrived at this node.
    LastPacket(Option<Instant>),
    /// No majority can be reached, and the call goes on at this node: nothing will be committed for now.
    CutOff,
    /// A message of this call arrived in that state. A request whose 2xx needs a commit is refused.
    ReceivedCutOff {
        /// The message.
        message: OwnedMessage,
        /// The flow on which it arrived.
        flow: Flow,
    },
    /// A party hung up at this time, at a former holder of the home that could not commit the end.
    HungUp(Side, WallTime),
    /// One direction has been silent: nothing came from this side.
    Silent(Side),
    /// The relay asks that this be recorded.
    Mark(Mark),
    /// A playback finished: its number, and whether there was any audio to play.
    PlaybackFinished(u32, bool),
    /// DTMF received from the caller during IVR playback.
    Digit(char),
    /// The peer of a side sent a digit of so many milliseconds, which the far side wants by INFO.
    InfoDigit(Side, char, u16),
    /// SRTP packets that claimed to be a peer's failed authentication.
    Forged,
    /// The relay's statistics, requested by `RelayChange::Remove`.
    Quality {
        /// Packets that the caller sent.
        ingress: Option<LegQuality>,
        /// Packets that the callee sent.
        egress: Option<LegQuality>,
    },
}

/// An action for the shell to perform, in order.
#[derive(Debug)]
pub enum Output {
    /// Send these bytes along this flow.
    Send {
        /// The flow to send on.
        flow: Flow,
        /// The whole message.
        bytes: Bytes,
    },
    /// This second INVITE does not continue the call. The node that has received it is to admit it as a new one.
    Decline {
        /// The flow on which it arrived.
        flow: Flow,
        /// The whole message.
        bytes: Bytes,
    },
    /// Commit this; the outcome comes back as `Input::Applied`, in order.
    Propose(CallCommand),
    /// Find the hosts of a name; the answer comes back as `Input::Located`.
    Locate {
        /// The name.
        wanted: Wanted,
        /// Decides among weights: a successor finds the same order.
        draw: u64,
    },
    /// Find the hosts of the name in a peer's Route or Contact; the answer comes back as `Input::PeerLocated`.
    LocatePeer {
        /// As the peer wrote it.
        name: dialog::Text,
        /// The name.
        wanted: Wanted,
        /// Decides among weights.
        draw: u64,
    },
    /// Send a request to a web service; the answer comes back as `Input::Routed`.
    Lookup(Box<LookupRequest>),
    /// Make these portability look-ups; the results come back as `Input::NumbersLookedUp`.
    LookUpNumbers(Vec<trunk::NumberQuery>),
    /// Change the media relay.
    Relay(RelayChange),
    /// Report an event for logs and metrics.
    Event(Event),
    /// The call is over: drop it. These cached messages answer later retransmissions.
    Ended(Vec<CachedResponse>),
}

/// The POST of a `lookup:` target.
#[derive(Debug)]
pub struct LookupRequest {
    /// The attempt that it belongs to.
    pub attempt: u16,
    /// The tenant whose target it is.
    pub tenant: Option<Name>,
    /// The web service.
    pub url: ServiceUrl,
    /// The facts of the call, as JSON.
    pub body: Vec<u8>,
    /// The value of `Banyan-Signature`.
    pub signature: String,
    /// The time after which the answer is of no use.
    pub timeout: Duration,
}

/// A final response, or the ACK to one, cached for retransmissions after the call is gone (timers D, J, K).
#[derive(Clone, Debug)]
pub struct CachedResponse {
    /// `route::transaction_key` of the retransmitted message.
    pub key: u64,
    /// The flow to send it on.
    pub flow: Flow,
    /// The answer.
    pub bytes: Bytes,
}

/// A command to the media relay for this call.
#[derive(Debug)]
pub enum RelayChange {
    /// Install or replace the entry of one stream, by the index of its `m=` line.
    Set(u8, Box<RelayEntry>),
    /// Take ports for so many more streams; the answer comes back as `Input::Ports`.
    Add(usize, Ranges),
    /// Take ports of the node's own home for so many streams of a side; the answer comes back as `Input::Borrowed`.
    Borrow(Side, usize, Ranges),
    /// A mark that the relay asked for is recorded.
    Recorded(Mark),
    /// Drop a stream that an earlier owner of the call has recorded.
    Block(ForeignStream),
    /// Play audio on a stream and listen for DTMF until the next such command; `None` stops.
    PlayAudio(u8, Option<Box<Playback>>),
    /// The peer of this side sent a digit by INFO, with its duration in milliseconds: send it to the far side on this
    /// stream.
    ConvertDigit(u8, Side, char, u16),
    /// Send a digit of so many milliseconds to a side, on this stream.
    SendDigit(u8, Side, char, u16),
    /// Add or change the attachment with this number on a stream; `None` removes it.
    Attach(u8, u16, Option<Box<Attachment>>),
    /// Keep a stream's audio from recorders, files and listeners other than those with these numbers, or end that.
    Pause(u8, bool, Box<[u16]>),
    /// Report when each peer has last sent media, as `Input::Counted`.
    Count,
    /// Report when the last packet arrived, as `Input::LastPacket`; or call `Call::resume_after_stall` if that is not known.
    LastPacket,
    /// Remove all entries, free the ports, and report the quality as `Input::Quality`, at once.
    Remove,
}

/// An event that the shell logs and counts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// The call was admitted.
    Admitted,
    /// 18x was relayed.
    Ringing,
    /// It was answered.
    Answered,
    /// It ended with this status.
    Ended(u16),
    /// It was refused with this status.
    Refused(u16),
    /// A peer broke the protocol.
    PeerError(&'static str),
    /// A host sent 503 with Retry-After: send it no requests for this many seconds.
    RetryAfterReceived(SocketAddr, u32),
    /// A PBX has failed an INVITE, so that lists try it last for a while.
    PbxFailed(Box<trunk::SipTarget>, record::Setback),
    /// A carrier's host has failed an INVITE, so it may have lost our registration.
    HostFailed(SocketAddr, HostFailure),
    /// The host of a recorder or of a redirect's Contact has not responded to an INVITE.
    ContactSilent {
        /// The host.
        host: Hop,
        /// Whether its party may be sent OPTIONS.
        is_probed: bool,
    },
    /// Such a host has responded to an INVITE after all.
    ContactResponded(Hop),
    /// A gateway has responded to an INVITE that was sent along this flow, with this status.
    GatewayResponded(Flow, u16),
    /// A registered peer whose connection is lost has sent a request on another.
    Reconnected {
        /// The source of its lost connection.
        from: SocketAddr,
        /// The new connection.
        to: Flow,
    },
    /// Media flowed one way only for longer than the trunk's `silence`.
    OneWayAudio(Side),
    /// The relay drops a stream of an earlier call, from this source.
    ForeignStream(SocketAddr),
    /// The relay drops media from this unknown host at a side's port.
    MediaDropped(Side, IpAddr),
    /// Both peers know that the call is in another home now.
    Rehomed,
    /// A peer could not or may not be sent the address of the new home.
    NotRehomed(Side),
    /// A SIPREC recorder has failed, for the reason that the CDR has.
    RecorderFailed(&'static str),
    /// The same for a voice bot.
    BotFailed(&'static str),
    /// The same for a listen-only stream.
    ListenerFailed(&'static str),
    /// A listen-only stream has not confirmed its audio in time.
    ListenerStalled,
}

/// How a host has failed a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum HostFailure {
    /// It has not responded.
    Silent,
    /// It has responded with 403 or 503.
    Rejected,
}

/// The results of the lookups about a caller.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Findings {
    /// Its name.
    pub name: Option<String>,
    /// The verification result, if verification was requested.
    pub verstat: Option<Verstat>,
    /// The attestation level, if the signature is valid.
    pub attestation: Option<Attestation>,
    /// Why something of this could not be found out, for the record.
    pub remarks: Vec<String>,
    /// Whether the lookups still run. No callee is called before `Input::Found`.
    pub is_pending: bool,
    /// The portability look-ups of the numbers that it calls. They are never pending.
    pub numbers: Vec<trunk::LookedUp>,
    /// Whether it names its public address, and a NAT changes its ports. That is never pending either.
    pub has_changed_ports: bool,
}
