//! The positional form of a command (see `v2`), and the encoding of a batch in either form. Nothing here changes.

use record::{CallId, Epoch, HomeId, Incarnation, NodeId};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use trunk::Kind;

use crate::command::{self as live, Batch, Boot, DrainedUntil, Encoding, NodePlacement};
use crate::model::shard::Order;
use crate::v2::{
    CallCommand, Edit, Frozen, OldRestore, Resource, ShardCommand, frozen_enum, unchanged,
};
use crate::{
    AccessOrder, BalanceOrder, CertificateNote, Register, RegistrationUpdate, SinkReport, Turned,
};

unchanged! { Boot, DrainedUntil, NodePlacement }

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
    Orders(orders: Box<crate::model::shard::MessageBatch<Order>>)
} }

/// Whether these commands have a positional form.
pub(crate) fn has_positional_form(commands: &[live::Command]) -> bool {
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
