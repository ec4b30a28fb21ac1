//! Commands, and the batch that holds them in either form.

use std::collections::BTreeMap;
use std::sync::Arc;

use machine::{ClusterTime, WallTime};
use record::{CallId, Epoch, HomeId, Incarnation, NodeId};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use trunk::{Kind, Name, Scope};

use super::calls::{CallCommand, Cdr, FullRecord};
use super::resources::{Resource, Resources};
use super::{Frozen, frozen, frozen_enum, unchanged};
use crate::command::{self as live, Batch, Boot, DrainedUntil, Encoding, NodePlacement};
use crate::shard::{Admitted, Nonce, Order, ShardId};
use crate::state::{Bound, Restore, Windows};
use crate::{
    AccessOrder, BalanceOrder, CertificateNote, Register, RegistrationUpdate, SinkReport, Turned,
};

unchanged! {
    AccessOrder, Admitted, BalanceOrder, Boot, CertificateNote, DrainedUntil, RegistrationUpdate, Incarnation, Kind, Nonce, OldRestore,
    Register, Scope, NodePlacement, ShardId, SinkReport, Turned, (Scope, ShardId), crate::shard::MessageBatch<Order>
}

frozen_enum! { Command = live::Command {
    Boot(boot: Boot), Call { call: CallId, home: HomeId, epoch: Epoch, command: CallCommand }, PutResources(set: Vec<Resource>),
    DeleteResource { kind: Kind, name: String }, CdrsDurable(number: u64), Tick,
    Evict { node: NodeId, incarnation: Incarnation, term: u64 }, Leave, Return, Yield { home: HomeId, epoch: Epoch },
    Drain { node: NodeId, until: DrainedUntil }, Resume(node: NodeId), Remove(node: NodeId), RaiseVersion(to: u32),
    Register(register: Box<Register>), RegistrationUpdate(update: Box<RegistrationUpdate>),
    Restore(restore: Box<OldRestore>), Health(turned: Box<Turned>), Sink(report: Box<SinkReport>),
    Balance(order: Box<BalanceOrder>), Access(order: Box<AccessOrder>), Edit(edit: Box<Edit>),
    Certificate(note: Box<CertificateNote>), NodePlacement(placement: NodePlacement),
    Shard(command: Box<ShardCommand>),
    Orders(orders: Box<crate::shard::MessageBatch<Order>>)
} }

frozen_enum! { Edit = crate::Edit { Put(seen: u64, set: Vec<Resource>), Delete(seen: u64, kind: Kind, name: String) } }

frozen_enum! { ShardCommand = crate::shard::ShardCommand {
    Wish(size: u8), Found { replicas: Vec<NodeId>, users: Vec<NodeId> }, Close(id: ShardId),
    Recall(grants: Vec<(Scope, ShardId)>), Events(id: ShardId, batch: MessageBatch), Fetch(calls: Vec<FullRecord>),
    Withdraw(id: ShardId, call: CallId), WriteOff(id: ShardId)
} }

frozen! { MessageBatch = crate::shard::MessageBatch<crate::shard::ShardEvent> { after: u64, messages: Vec<ShardEvent>, read: u64 } }

frozen_enum! { ShardEvent = crate::shard::ShardEvent {
    Admitted(admitted: Admitted), Answered(call: CallId, wall: WallTime, time: ClusterTime), Ended(cdr: Arc<Cdr>, status: Option<u16>),
    HandedOver(record: FullRecord), Cleared(home: HomeId, epoch: Epoch), Returned(scope: Scope), ReturnedNonce(nonce: Nonce)
} }

/// A backup as one command. Only logs from before version 14 hold it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct OldRestore {
    pub(crate) resources: Resources,
    pub(crate) windows: BTreeMap<Name, Windows>,
    pub(crate) bindings: Vec<Bound>,
}

impl OldRestore {
    /// The command that an older program would propose for a backup; `None` if that could not read the backup.
    pub fn of_backup(backup: &Restore) -> Option<OldRestore> {
        let resources = Resources::of(backup.resources())?;
        Some(OldRestore {
            resources,
            windows: backup.windows.clone(),
            bindings: backup.bindings.clone(),
        })
    }
}

/// Whether these commands have a positional form.
pub(crate) fn holds(commands: &[live::Command]) -> bool {
    commands
        .iter()
        .all(|command| Command::of(command).is_some())
}

/// A batch is positional, and ends with a list of commands. Commands with numbered fields stand behind the length
/// `NUMBERED`, which no positional list has.
impl Serialize for Batch {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let head = (self.node, self.incarnation, self.seq, self.shard);
        let old = (self.encoding == Encoding::Positional)
            .then(|| Vec::<Command>::of(&self.commands))
            .flatten();
        match old {
            Some(commands) => (head, commands).serialize(serializer),
            None => (head, NUMBERED, &self.commands).serialize(serializer),
        }
    }
}

impl<'de> Deserialize<'de> for Batch {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Batch, D::Error> {
        deserializer.deserialize_tuple(usize::MAX, BatchVisitor)
    }
}

struct BatchVisitor;

impl<'de> serde::de::Visitor<'de> for BatchVisitor {
    type Value = Batch;

    fn expecting(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str("a batch")
    }

    fn visit_seq<A: serde::de::SeqAccess<'de>>(self, mut values: A) -> Result<Batch, A::Error> {
        let ((node, incarnation, seq, shard), length): (_, u64) = next(&mut values)?;
        let (encoding, commands) = if length == NUMBERED {
            (Encoding::Numbered, next(&mut values)?)
        } else {
            let commands = (0..length).map(|_| next(&mut values).map(Command::into_live));
            (Encoding::Positional, commands.collect::<Result<_, _>>()?)
        };
        Ok(Batch {
            node,
            incarnation,
            seq,
            shard,
            encoding,
            commands,
        })
    }
}

fn next<'de, T: Deserialize<'de>, A: serde::de::SeqAccess<'de>>(
    values: &mut A,
) -> Result<T, A::Error> {
    values
        .next_element()?
        .ok_or_else(|| serde::de::Error::custom("the batch ends early"))
}

const NUMBERED: u64 = u32::MAX as u64;
