//! The committed state of a call's recordings, listeners and API orders.

use bytes::Bytes;
use dialog::DialogState;
use machine::{ClusterTime, WallTime};
use serde::{Deserialize, Serialize};
use serde_indexed::{DeserializeIndexed, SerializeIndexed};
use trunk::{Name, RecorderUri, Scope, ServiceUrl, SipTarget, TenantId};

use crate::{Challenged, Flow, Side};

/// All that a successor needs to continue the services of a call. Their times count from `began`.
#[derive(Clone, Debug, PartialEq, SerializeIndexed, DeserializeIndexed)]
pub struct ServiceRecord {
    /// The time of the first commit.
    #[serde(index = 1)]
    pub began: ClusterTime,
    /// The same by the wall clock.
    #[serde(index = 2)]
    pub began_at: WallTime,
    /// The last number that an attachment was given.
    #[serde(index = 3)]
    pub numbered: u16,
    /// The parties whose `[recording]` has been applied, each with its tenant.
    #[serde(index = 4, skip_serializing_if = "Vec::is_empty")]
    pub parties: Vec<(Name, Option<Name>)>,
    /// The recordings in the storage.
    #[serde(index = 5, skip_serializing_if = "Vec::is_empty")]
    pub files: Vec<RecordedFile>,
    /// The SIPREC recorders.
    #[serde(index = 6, skip_serializing_if = "Vec::is_empty")]
    pub recorders: Vec<RecorderLeg>,
    /// The listen-only streams.
    #[serde(index = 7, skip_serializing_if = "Vec::is_empty")]
    pub listeners: Vec<Listener>,
    /// Whether a pause is in effect. `paused_for` and `resumed_for` limit it to the copies of some tenants.
    #[serde(index = 8)]
    pub is_paused: bool,
    /// The last orders, the oldest first.
    #[serde(index = 9, skip_serializing_if = "Vec::is_empty")]
    pub orders: Vec<DoneOrder>,
    /// Events for the CDR.
    #[serde(index = 10, skip_serializing_if = "Vec::is_empty")]
    pub events: Vec<String>,
    /// The prompt that is playing.
    #[serde(index = 11, skip_serializing_if = "Option::is_none")]
    pub playing: Option<Playing>,
    /// The Session-ID of the caller's INVITE (RFC 7989), for recorders. Since version 16, as are those that follow.
    #[serde(index = 12, skip_serializing_if = "Option::is_none")]
    pub session_id: Option<String>,
    /// Its User-to-User (RFC 7433).
    #[serde(index = 13, skip_serializing_if = "Option::is_none")]
    pub user_to_user: Option<String>,
    /// The tenants that have paused their own copies. Empty: a pause is for all.
    #[serde(index = 14, skip_serializing_if = "Vec::is_empty")]
    pub paused_for: Vec<Name>,
    /// Those of `events` that are about a tenant's copies.
    #[serde(index = 15, skip_serializing_if = "Vec::is_empty")]
    pub tenant_events: Vec<(Name, String)>,
    /// The tenants that have resumed their own copies during a pause for all.
    #[serde(index = 16, skip_serializing_if = "Vec::is_empty")]
    pub resumed_for: Vec<Name>,
    /// Present while the API holds a party. Since version 17.
    #[serde(index = 17, skip_serializing_if = "Option::is_none")]
    pub hold: Option<Box<Hold>>,
}

impl ServiceRecord {
    /// Whether a file or a recorder gets the call.
    pub fn is_recording(&self) -> bool {
        !self.files.is_empty() || !self.recorders.is_empty()
    }

    /// Whether a tenant's copies get no audio. Those of the provider, `None`, get none during any pause.
    pub fn is_paused_for(&self, tenant: Option<&Name>) -> bool {
        match tenant {
            Some(name) if !self.paused_for.is_empty() => self.paused_for.contains(name),
            Some(name) => self.is_paused && !self.resumed_for.contains(name),
            None => self.is_paused,
        }
    }

    /// The tenant whose recorders are those of this party.
    pub fn tenant_of(&self, party: &Name) -> Option<&Name> {
        let (_, tenant) = self.parties.iter().find(|(name, _)| name == party)?;
        tenant.as_ref()
    }

    /// The number and the tenant of each file and recorder.
    pub fn recordings(&self) -> impl Iterator<Item = (u16, Option<Name>)> {
        let files = self.files.iter().map(|file| (file.number, file.tenant()));
        files.chain(
            self.recorders
                .iter()
                .map(|leg| (leg.number, self.tenant_of(&leg.party).cloned())),
        )
    }

    /// The number and the tenant of each file, recorder and listener.
    pub fn copies(&self) -> impl Iterator<Item = (u16, Option<Name>)> {
        let listeners = self
            .listeners
            .iter()
            .map(|listener| (listener.number, listener.tenant.clone()));
        self.recordings().chain(listeners)
    }
}

/// A recording in the storage.
#[derive(Clone, Debug, PartialEq, SerializeIndexed, DeserializeIndexed)]
pub struct RecordedFile {
    /// Its number among the call's attachments.
    #[serde(index = 1)]
    pub number: u16,
    /// Its name in the storage.
    #[serde(index = 2)]
    pub name: String,
    /// Its start, counted from [`ServiceRecord::began`].
    #[serde(index = 3)]
    pub began_ms: u64,
    /// Whether the call must not continue without it.
    #[serde(index = 4)]
    pub is_required: bool,
}

impl RecordedFile {
    /// The tenant that it is recorded for.
    pub fn tenant(&self) -> Option<Name> {
        // The name is `DATE/TENANT/CALL.EXTENSION`; see `recording_name`.
        let key = self.name.split('/').nth(1)?;
        Some(TenantId::parse(key)?.name().clone())
    }
}

/// The dialog with one SIPREC recorder.
#[derive(Clone, Debug, PartialEq, SerializeIndexed, DeserializeIndexed)]
pub struct RecorderLeg {
    /// From which its Call-ID, tag and SRTP keys follow.
    #[serde(index = 1)]
    pub number: u16,
    /// The party whose recorder it is.
    #[serde(index = 2)]
    pub party: Name,
    /// The recorder's address.
    #[serde(index = 3)]
    pub uri: RecorderUri,
    /// The recorders that follow if it fails.
    #[serde(index = 4, skip_serializing_if = "Vec::is_empty")]
    pub fallbacks: Vec<RecorderUri>,
    /// Whether the call must not continue without it.
    #[serde(index = 5)]
    pub is_required: bool,
    /// Whether SRTP is offered to it.
    #[serde(index = 6)]
    pub wants_srtp: bool,
    /// The CSeq of our last request, committed before that is sent.
    #[serde(index = 7)]
    pub cseq: u32,
    /// The version of our last SDP.
    #[serde(index = 8)]
    pub version: u32,
    /// Absent until the recorder has answered.
    #[serde(index = 9, skip_serializing_if = "Option::is_none")]
    pub session: Option<Box<RecorderSession>>,
    /// Where `uri` has redirected us. The first is called, and the others precede `fallbacks`. Since version 17, as is the next.
    #[serde(index = 10, skip_serializing_if = "Vec::is_empty")]
    pub contacts: Vec<RecorderContact>,
    /// The challenges that our requests answer: at most the recorder's and a proxy's.
    #[serde(index = 11, skip_serializing_if = "Vec::is_empty")]
    pub challenges: Vec<RecorderChallenge>,
}

impl RecorderLeg {
    /// The destination of the initial INVITE.
    pub fn target(&self) -> &SipTarget {
        self.contacts
            .first()
            .map_or(&self.uri.target, |contact| &contact.target)
    }

    /// Its Request-URI.
    pub fn request_uri(&self) -> String {
        match self.contacts.first() {
            Some(contact) => contact.uri.clone(),
            None => self.uri.target.uri(""),
        }
    }
}

/// A Contact of a recorder's 3xx.
#[derive(Clone, Debug, PartialEq, SerializeIndexed, DeserializeIndexed)]
pub struct RecorderContact {
    /// The Request-URI, with its parameters.
    #[serde(index = 1)]
    pub uri: String,
    /// The destination.
    #[serde(index = 2)]
    pub target: SipTarget,
    /// The number of redirects that were followed so far.
    #[serde(index = 3)]
    pub redirects: u8,
}

/// A digest challenge in a recorder's dialog.
#[derive(Clone, Debug, PartialEq, SerializeIndexed, DeserializeIndexed)]
pub struct RecorderChallenge {
    /// The challenge.
    #[serde(index = 1)]
    pub challenge: Challenged,
    /// The CSeq of the first request that answers it. The nonce count follows the CSeq from there.
    #[serde(index = 2)]
    pub since: u32,
}

/// What has been agreed with a recorder.
#[derive(Clone, Debug, PartialEq, SerializeIndexed, DeserializeIndexed)]
pub struct RecorderSession {
    /// The dialog with the recorder.
    #[serde(index = 1)]
    pub dialog: DialogState,
    /// The transport and addresses of that dialog.
    #[serde(index = 2)]
    pub flow: Flow,
    /// Its last SDP.
    #[serde(index = 3)]
    pub theirs: Bytes,
    /// The digest of the SDP and the metadata that it has accepted.
    #[serde(index = 4)]
    pub told: u64,
}

/// A listen-only WebSocket stream.
#[derive(Clone, Debug, PartialEq, SerializeIndexed, DeserializeIndexed)]
pub struct Listener {
    /// Its number among the call's attachments.
    #[serde(index = 1)]
    pub number: u16,
    /// The WebSocket URL.
    #[serde(index = 2)]
    pub url: ServiceUrl,
    /// Which of the two sides' audio it receives.
    #[serde(index = 3)]
    pub tracks: [bool; 2],
    /// The tenant that has attached it.
    #[serde(index = 4, skip_serializing_if = "Option::is_none")]
    pub tenant: Option<Name>,
}

/// A party that the API has put on hold.
#[derive(Clone, Debug, PartialEq, SerializeIndexed, DeserializeIndexed)]
pub struct Hold {
    /// The number of its playback among the call's attachments.
    #[serde(index = 1)]
    pub number: u16,
    /// The party's side.
    #[serde(index = 2)]
    pub side: Side,
    /// What the party is played. `None`: the ringing tone.
    #[serde(index = 3, skip_serializing_if = "Option::is_none")]
    pub music: Option<Music>,
    /// The tenant that has ordered it.
    #[serde(index = 4, skip_serializing_if = "Option::is_none")]
    pub tenant: Option<Name>,
    /// Its start, counted from [`ServiceRecord::began`].
    #[serde(index = 5)]
    pub began_ms: u64,
    /// The number of the other side's leg. The hold ends when that leg is replaced.
    #[serde(index = 6)]
    pub other_leg: u16,
}

/// A prompt that is repeated during a hold.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Music {
    /// The prompt's name.
    pub prompt: String,
    /// The tenant whose prompts are searched for that name.
    pub tenant: Option<Name>,
}

/// A prompt that the API plays.
#[derive(Clone, Debug, PartialEq, SerializeIndexed, DeserializeIndexed)]
pub struct Playing {
    /// Its number among the call's attachments.
    #[serde(index = 1)]
    pub number: u16,
    /// The side that it is played to.
    #[serde(index = 2)]
    pub to: Side,
    /// The prompt's name.
    #[serde(index = 3)]
    pub name: String,
    /// The tenant whose prompts are searched for that name.
    #[serde(index = 4, skip_serializing_if = "Option::is_none")]
    pub tenant: Option<Name>,
    /// Its start, counted from [`ServiceRecord::began`].
    #[serde(index = 5)]
    pub began_ms: u64,
}

/// An order of the API that the call has decided.
#[derive(Clone, Debug, PartialEq, Eq, SerializeIndexed, DeserializeIndexed)]
pub struct DoneOrder {
    /// As in `call::Control`.
    #[serde(index = 1)]
    pub id: u64,
    /// Its position among the call's orders, from 1.
    #[serde(index = 2)]
    pub number: u32,
    /// The word for its action.
    #[serde(index = 3)]
    pub action: String,
    /// The reason why it was not carried out.
    #[serde(index = 4, skip_serializing_if = "Option::is_none")]
    pub refusal: Option<String>,
    /// The tenant that has given it. Since version 16.
    #[serde(index = 6, skip_serializing_if = "Option::is_none")]
    pub tenant: Option<Name>,
}

/// A caller's place in a queue.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct QueuePlace {
    /// The limits in which it waits for a channel.
    pub scopes: Vec<Scope>,
    /// When it joined the queue. The commit sets this; it orders the callers.
    pub since: ClusterTime,
}

/// The name of a call's recording in the storage. `tenant` is the [key](TenantId::key) of its tenant.
pub fn recording_name(
    started_at: WallTime,
    tenant: Option<&str>,
    call: crate::id::CallId,
    extension: &str,
) -> String {
    let time = started_at.to_rfc3339();
    format!(
        "{}/{}/{call}.{extension}",
        time.get(..10).unwrap_or_default(),
        tenant.unwrap_or("_provider")
    )
}
