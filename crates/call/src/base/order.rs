//! The orders that the API gives to a call.

use record::{CallId, Music, Side};
use serde::{Deserialize, Serialize};
use thiserror::Error;
use trunk::settings::RecordingFormat;
use trunk::{Name, Party, ServiceUrl, TargetSpec};

use crate::wire::reject::LocalResponse;

/// One order. The API repeats it until the call's record shows it, and the call executes it once.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Control {
    /// Identifies it among the call's orders. Of those that differ only in their [`record::Fingerprint`], the first counts.
    pub id: u64,
    /// The tenant that gives it; `None` for the operator.
    pub tenant: Option<Name>,
    /// What is to be done.
    pub action: Action,
}

/// What an order asks for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Action {
    /// Replace a leg.
    Transfer(Order),
    /// Take the caller of a flow or a bot to this target.
    Connect(TargetSpec),
    /// Play the prompt of this name to a side.
    Play(Side, String),
    /// Send these DTMF digits to a side.
    Digits(Side, String),
    /// Begin a recording for this tenant.
    Record(RecordingFormat, Option<Name>),
    /// Keep audio from all recordings and listeners, or end that.
    Pause(bool),
    /// Attach a listener to the caller's track, the other one, or both.
    Listen(ServiceUrl, [bool; 2]),
    /// Detach the listeners.
    StopListening,
    /// Replace a leg to which this party has transferred or forwarded the call. That party is the transferor.
    TransferFor(Party, Order),
    /// Join the caller of a flow or a bot to this call. Since version 17.
    Join(CallId),
    /// Put a side on hold. Since version 17, as is the next.
    Hold(Side, Option<Music>),
    /// End the hold.
    StopHold,
}

impl Action {
    /// Its name in events and in the audit log.
    pub const fn word(&self) -> &'static str {
        match self {
            Action::Transfer(_)
            | Action::TransferFor(..)
            | Action::Connect(_)
            | Action::Join(_) => "transfer",
            Action::Hold(..) => "hold",
            Action::StopHold => "stop-hold",
            Action::Play(..) => "play",
            Action::Digits(..) => "digits",
            Action::Record(..) => "record",
            Action::Pause(true) => "pause",
            Action::Pause(false) => "resume",
            Action::Listen(..) => "stream",
            Action::StopListening => "stop-stream",
        }
    }
}

/// A transfer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Order {
    /// The leg that leaves the call. Its party is the transferor.
    pub side: Side,
    /// Where the other leg is transferred to.
    pub target: Target,
}

/// The target of an ordered transfer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Target {
    /// A number, as the transferor would dial it.
    Number(String),
    /// The far party of another call of the transferor.
    Call(CallId),
    /// A target as in `delivery`.
    Spec(TargetSpec),
}

/// Why an order was not carried out. The text goes into the call's record, and from there to the API's client.
#[derive(Debug, Error)]
pub(crate) enum OrderError {
    #[error("the call's media does not pass through the cluster; set media.mode = \"anchored\"")]
    DirectMedia,
    #[error("a flow is playing to the caller")]
    FlowIsPlaying,
    #[error("a party is on hold; end the hold first")]
    OnHold,
    #[error("another tenant or the provider has put the call on hold")]
    HoldOfOtherTenant,
    #[error("that leg has no audio in PCMA, PCMU, G.722 or Opus")]
    NoAudio,
    #[error("the call's codec can't be decoded; limit media.codecs to PCMA, PCMU, G722 and opus")]
    Undecodable,
    #[error("the call has four streams already")]
    TooManyStreams,
    #[error(
        "the other party's tenant controls the pauses of this call until all nodes are upgraded"
    )]
    PauseOfOtherTenant,
    #[error("no flow or bot has the call any more")]
    NoApplication,
    #[error("a target is being called; try again in a moment")]
    AlreadyDialling,
    #[error("the trunk may not call this target, or it leads nowhere")]
    NoTarget,
    /// A REFER for the same transfer would get this response.
    #[error("{}", .0.text)]
    Transfer(LocalResponse),
}
