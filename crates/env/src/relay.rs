//! The interface of the media relay, which forwards RTP and RTCP between the two sides of a call.
//!
//! The node installs an entry per media stream before it puts the ports into SDP, updates the entry with each answer,
//! and removes it when the call ends. The relay reports what it detects (an address behind a NAT, a silent side) as
//! events; statistics are polled.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use ipnet::IpNet;
use machine::Instant;

use crate::attachment::{Attachment, AttachmentEvent};
use crate::audio::Audio;
use crate::playback::{Law, Playback, UploadedAudio};
use crate::srtp::{SideKeys, SrtpMark};

/// Identifies one relayed media stream; the node chooses it (a call and the index of its `m=` line).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RelayId(pub u64);

/// The two sides of a relayed stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum RelaySide {
    /// Towards the caller.
    Ingress,
    /// Towards the callee.
    Egress,
}

impl RelaySide {
    /// The other side.
    pub const fn other(self) -> RelaySide {
        match self {
            RelaySide::Ingress => RelaySide::Egress,
            RelaySide::Egress => RelaySide::Ingress,
        }
    }
}

/// A peer's media addresses, as signalled in its SDP.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RelayRemote {
    /// The RTP address.
    pub rtp: SocketAddr,
    /// The RTCP address.
    pub rtcp: SocketAddr,
}

/// Identifies a received RTP stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RtpSource {
    /// The address and port that it comes from.
    pub address: SocketAddr,
    /// Its synchronisation source.
    pub ssrc: u32,
}

/// How a call comes to have a port.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PortUse {
    /// It has not advertised the port yet, so the streams that were seen there are foreign.
    New,
    /// It is restored with the port, so the streams that were seen there may be its own.
    Continued,
}

/// One side of a stream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SideConfig {
    /// Our address towards this peer: the even port, for RTP. RTCP has the next, odd, port.
    pub local: SocketAddr,
    /// The addresses in the peer's SDP; `None` until that arrives. Until then, media for the peer is dropped.
    pub remote: Option<RelayRemote>,
    /// The source of the peer's SIP, if its real media address may be learned from there, by the first valid packet.
    pub latch: Option<IpAddr>,
    /// Further networks from which it may be learned, once `remote` is known.
    pub latch_networks: Vec<IpNet>,
    /// The source address latched earlier, or the presumed one of a peer behind NAT. Media is sent there until a packet latches another address.
    pub learned: Option<SocketAddr>,
    /// Whether this peer may send (its direction is `sendrecv` or `sendonly`, and it is not on hold): if
    /// it does, its silence is reported.
    pub sends: bool,
    /// Whether this peer wants to receive (`sendrecv` or `recvonly`): if it does not, RTP for it is dropped.
    pub receives: bool,
    /// The SRTP keys; `None` for plain RTP. Packets with a wrong authentication tag are dropped and counted, and never
    /// latch an address.
    pub keys: Option<SideKeys>,
}

/// The protocol of a stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RelayKind {
    /// RTP on the even port, RTCP on the odd one; packets must be valid.
    Rtp {
        /// Ticks per second of the RTP timestamp, for jitter (8,000 for G.711).
        clock_rate: u32,
    },
    /// Anything else over UDP, such as T.38: passed as it is, between signalled addresses.
    Datagrams,
}

/// The information that RTP capture needs about a stream.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Tap {
    /// The call that it belongs to.
    pub call: u64,
    /// The payload types that carry DTMF, one bit each.
    pub digits: u128,
}

/// The DTMF method of one side of a stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DigitsAs {
    /// As events (RFC 4733).
    Events {
        /// The payload type with which the peer sends events.
        inbound: u8,
        /// The payload type with which the peer receives events.
        outbound: u8,
        /// The clock rate of their timestamps and durations.
        clock_rate: u32,
    },
    /// As tones in the audio.
    Tones {
        /// The G.711 law that the peer receives.
        law: Law,
        /// Whether tones that break the limits of ITU-T Q.24 count, too.
        relaxed: bool,
    },
    /// Out of band, as SIP INFO: through `Relay::press` and `RelayEvent::InfoDigit`.
    Info,
}

/// The DTMF methods of a stream whose two sides differ.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Digits {
    /// To and from the caller.
    pub ingress: DigitsAs,
    /// To and from the callee.
    pub egress: DigitsAs,
}

/// A media stream to relay.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RelayEntry {
    /// The stream's protocol.
    pub kind: RelayKind,
    /// Towards the caller.
    pub ingress: SideConfig,
    /// Towards the callee.
    pub egress: SideConfig,
    /// Whether the stream is relayed without a lease: an emergency call on a node without a majority.
    pub unleased: bool,
    /// The SRTP checkpoints that earlier owners of the call committed; `None` for the first owner. Used only when the
    /// stream starts to use SRTP, not in later updates.
    pub resumed: Option<Vec<(RelaySide, SrtpMark)>>,
    /// A side that sends nothing for this long is reported, counted from the first entry that sets it (the
    /// answer); `None`: not yet, or never.
    pub silence: Option<Duration>,
    /// Identifies the stream for RTP capture.
    pub tap: Tap,
    /// The DTMF conversion; `None` if both sides use the same method and packets pass unchanged.
    pub digits: Option<Digits>,
    /// The formats of the two sides; `None` while the stream needs no samples.
    pub audio: Option<Box<Audio>>,
}

/// An event that the relay reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RelayEvent {
    /// The peer's real address was learned; it holds until the entry changes.
    Latched {
        /// Which stream.
        id: RelayId,
        /// The side that was latched.
        side: RelaySide,
        /// The peer's source address, which is also the destination from now on.
        remote: RelayRemote,
    },
    /// A stream of an earlier call arrives at this side's port, and is dropped. It may be reported again.
    Foreign {
        /// Which stream.
        id: RelayId,
        /// The side that it arrives on.
        side: RelaySide,
        /// The foreign stream.
        source: RtpSource,
    },
    /// Media keeps arriving from a host that is neither signalled nor latchable, and is dropped. Reported once, for a few hosts.
    Dropped {
        /// Which stream.
        id: RelayId,
        /// The side that it arrives on.
        side: RelaySide,
        /// Its source.
        host: IpAddr,
    },
    /// Nothing was received from this side for the configured time. Reported once per silence.
    Silent {
        /// Which stream.
        id: RelayId,
        /// The silent side.
        side: RelaySide,
    },
    /// A silent side sends media again.
    Resumed {
        /// Which stream.
        id: RelayId,
        /// The side that sends again.
        side: RelaySide,
    },
    /// Packets from this side failed SRTP authentication. Reported periodically, not per packet.
    Forged {
        /// Which stream.
        id: RelayId,
        /// The side that they arrived on.
        side: RelaySide,
        /// The number of packets since the last report.
        packets: u64,
    },
    /// An SRTP index is approaching its checkpoint. Commit `mark`, then call `Relay::recorded`.
    Mark {
        /// Which stream.
        id: RelayId,
        /// The side whose SRTP context needs the checkpoint.
        side: RelaySide,
        /// The next checkpoint.
        mark: SrtpMark,
    },
    /// The playback of a prompt has finished.
    PlaybackFinished {
        /// On which stream.
        id: RelayId,
        /// The playback's [`Playback::number`].
        number: u32,
        /// Whether the prompt had any audio.
        had_audio: bool,
    },
    /// A DTMF digit was received that the other side needs as SIP INFO.
    InfoDigit {
        /// On which stream.
        id: RelayId,
        /// The side that sent the digit.
        side: RelaySide,
        /// `0` to `9`, `*`, `#`, `A` to `D`.
        digit: char,
        /// The duration in milliseconds.
        ms: u16,
    },
    /// The state of a recording file or a WebSocket stream has changed.
    Attachment {
        /// On which stream.
        id: RelayId,
        /// The attachment's number.
        number: u16,
        /// The event.
        event: AttachmentEvent,
    },
    /// During a playback, a DTMF digit was received from the side that is played to ([`Playback::to`]).
    Digit {
        /// On which stream.
        id: RelayId,
        /// `0` to `9`, `*`, `#`, `A` to `D`.
        digit: char,
    },
}

/// Statistics of the packets received from one side of a stream.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SideFigures {
    /// Valid RTP packets (or datagrams) that came from this side.
    pub packets: u64,
    /// Their bytes, without IP and UDP headers.
    pub bytes: u64,
    /// Packets forwarded to the other side.
    pub relayed: u64,
    /// Packets that never came: expected less received (RFC 3550 A.3), never below zero.
    pub lost: u64,
    /// Interarrival jitter (RFC 3550 A.8) in microseconds.
    pub jitter_us: u32,
    /// Estimated listening quality in hundredths (441 is 4.41); 0 when nothing came.
    pub mos_x100: u16,
    /// RTCP packets that came from this side.
    pub rtcp: u64,
    /// Packets dropped as malformed.
    pub invalid: u64,
    /// Packets dropped because of an unexpected source address.
    pub unknown_source: u64,
    /// Packets dropped because their tag was wrong.
    pub forged: u64,
    /// Secured packets dropped because they had come before, or came too late.
    pub replayed: u64,
    /// Packets for this side that could not be encrypted.
    pub unsent: u64,
    /// When the last valid packet came from this side, RTCP included.
    pub last_at: Option<Instant>,
}

/// Statistics of both sides of a stream.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RelayFigures {
    /// From the caller.
    pub ingress: SideFigures,
    /// From the callee.
    pub egress: SideFigures,
}

/// A relay's current load.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RelayUsage {
    /// The streams that [`Audio::is_costly`].
    pub costly: usize,
    /// Their budget.
    pub costly_max: usize,
    /// The SIPREC recorders that have accepted a call.
    pub recorders: usize,
    /// The streams to voice bots.
    pub bots: usize,
    /// The listen-only streams.
    pub listeners: usize,
    /// The sockets that are open for later calls.
    pub idle_sockets: usize,
    /// The share of the last second in which the busiest thread of plain streams had no time to spare.
    pub rtp_percent: u8,
    /// The same for the threads that decode, encode and record.
    pub codec_percent: u8,
}

impl RelayUsage {
    /// The load of the busiest thread.
    pub fn percent(&self) -> u8 {
        self.rtp_percent.max(self.codec_percent)
    }
}

/// A node's media relay. No method waits for media.
pub trait Relay: Send + Sync + 'static {
    /// Binds the entry's four ports and relays from now on. An entry with this id is replaced.
    ///
    /// # Errors
    /// A port is taken or an address is not ours: nothing is installed, and the caller may try other ports.
    fn install(&self, id: RelayId, entry: RelayEntry) -> io::Result<()>;
    /// Updates an entry: after this returns, nothing is sent to an address that only the old entry named. A change of
    /// `remote` or `latch` replaces that side's peer, with or without new keys: latching starts again, and the old peer
    /// is ignored. Changed ports are bound and the old ones closed. An unknown id is installed.
    ///
    /// # Errors
    /// As for `install`; the old entry stays.
    fn update(&self, id: RelayId, entry: RelayEntry) -> io::Result<()>;
    /// Removes an entry and returns its final statistics; `None` if it is unknown. Its ports are closed, or stay open for
    /// a later entry, which gets none of the packets that arrive before it is installed.
    fn remove(&self, id: RelayId) -> Option<RelayFigures>;
    /// Closes the ports that stayed open, so that another process can bind them. Those of the present entries will be
    /// closed when they are removed.
    fn close_idle_sockets(&self) {}
    /// Keeps at most this many sockets open that no entry has, and closes the others.
    fn limit_idle_sockets(&self, _sockets_max: usize) {}
    /// Sets the free pairs of an address, by their RTP ports, at which the relay notes the streams that arrive. The next
    /// entry on such a pair drops them. If sockets are short, the first ports count. False if one could not be bound.
    fn watch(&self, ip: IpAddr, ports: &[u16]) -> bool;
    /// Whether a stream still arrives at a free pair.
    fn is_receiving(&self, now: Instant, local: SocketAddr) -> bool;
    /// Ends the watch of a pair, because a call has taken it.
    fn assign(&self, local: SocketAddr, port_use: PortUse);
    /// Sets whether a side's port has been sent in SDP, as it is presumed at first. Any stream that arrives while it
    /// has not is foreign. An unknown id is ignored.
    fn set_advertised(&self, id: RelayId, side: RelaySide, is_advertised: bool);
    /// Drops a stream that [`RelayEvent::Foreign`] has reported to an earlier owner of the call.
    fn block(&self, id: RelayId, side: RelaySide, source: RtpSource);
    /// The statistics of an entry so far.
    fn figures(&self, id: RelayId) -> Option<RelayFigures>;
    /// Confirms that the checkpoint requested by `RelayEvent::Mark` is committed. An unknown id is ignored.
    fn recorded(&self, id: RelayId, side: RelaySide, mark: SrtpMark);
    /// Plays audio to the side [`Playback::to`] and reports that side's DTMF, until the next call of this method; `None`
    /// stops the playback. Meanwhile the other side's RTP is not forwarded to that side. An unknown id is ignored. The
    /// default plays nothing, so it supports no IVR.
    fn set_playback(&self, _id: RelayId, _playback: Option<Playback>) {}
    /// As [`Relay::set_playback`] for a prompt, with this audio in place of the file.
    fn set_uploaded_playback(&self, id: RelayId, playback: Playback, _audio: UploadedAudio) {
        self.set_playback(id, Some(playback));
    }
    /// Passes a DTMF digit of `ms` milliseconds, received from a side by SIP INFO, to the other side in that side's
    /// DTMF method. Ignored on a stream without DTMF conversion.
    fn press(&self, _id: RelayId, _side: RelaySide, _digit: char, _ms: u16) {}
    /// Sends a DTMF digit of `ms` milliseconds to a side that has a format, as an event or a tone.
    fn send_digit(&self, id: RelayId, to: RelaySide, digit: char, ms: u16);

    /// Adds the attachment with this number, or updates a fork; `None` removes it. An unknown id is ignored.
    fn attach(&self, id: RelayId, number: u16, attachment: Option<&Attachment>);

    /// Keeps all audio from recorders, files, listeners and the trace, or ends that. The attachments with the numbers in `except`
    /// are not paused. It is in effect on return.
    fn set_paused(&self, id: RelayId, is_paused: bool, except: &[u16]);

    /// Whether the budget has room for one more stream that [`Audio::is_costly`].
    fn has_codec_capacity(&self) -> bool {
        true
    }

    /// The figures for the node's metrics.
    fn usage(&self) -> RelayUsage;

    /// Moves the events since the last call into `events`, in order.
    fn poll_events(&self, events: &mut Vec<RelayEvent>);
    /// Sets the end of the node's lease. The relay sends nothing after `until`, even from a thread that was stalled,
    /// unless a later call extends it. Entries stay installed, and those bound to an address of `except` go on. Initially
    /// there is no limit.
    fn send_until(&self, until: Instant, except: Exempt);

    /// The number of rules by which the kernel forwards RTP, or the reason why there is no kernel path.
    ///
    /// # Errors
    /// Only the process relays.
    fn kernel_rules(&self) -> Result<usize, String> {
        Err("this relay has no kernel path".to_owned())
    }

    /// The conditions on this host that keep the kernel path from forwarding some or all plain streams now.
    fn kernel_obstacle(&self) -> Option<String> {
        None
    }

    /// Replaces the kernel's rules of an earlier process with those of the entries that are installed now, in one step.
    fn adopt_rules(&self) {}

    /// Sets the end of the paid time of each call ([`Tap::call`]) that has one within [`RULE_LIFE`]. No rule outlasts it.
    fn set_paid_until(&self, _ends: BTreeMap<u64, Instant>) {}
}

/// The longest time for which the kernel forwards without the process.
pub const RULE_LIFE: Duration = Duration::from_secs(60);

/// The local addresses at which the relay continues without a lease.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Exempt {
    /// No other node can hold these: packets are forwarded, and prompts and tones are played.
    pub own: BTreeSet<IpAddr>,
    /// Another node may hold these: packets are only forwarded.
    pub kept: BTreeSet<IpAddr>,
}

impl Exempt {
    /// Whether a received packet is forwarded from this address.
    pub fn forwards(&self, local: IpAddr) -> bool {
        self.own.contains(&local) || self.kept.contains(&local)
    }
}
