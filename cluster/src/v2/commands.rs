//! The values that commands carry. The command itself and its batch are in `command/positional.rs`.

use std::collections::BTreeMap;
use std::sync::Arc;

use machine::{ClusterTime, WallTime};
use record::{CallId, Epoch, HomeId, Incarnation, NodeId};
use serde::{Deserialize, Serialize};
use trunk::{Kind, Name, Scope};

use super::calls::{Cdr, FullRecord};
use super::resources::{Resource, Resources};
use super::{Frozen, frozen, frozen_enum, unchanged};
use crate::model::home::Bound;
use crate::model::shard::{Admitted, Nonce, Order, ShardId};
use crate::model::windows::Windows;
use crate::{
    AccessOrder, BalanceOrder, CertificateNote, Register, RegistrationUpdate, SinkReport, Turned,
};

unchanged! {
    AccessOrder, Admitted, BalanceOrder, CertificateNote, RegistrationUpdate, Incarnation, Kind, Nonce, OldRestore,
    Register, Scope, ShardId, SinkReport, Turned, (Scope, ShardId), crate::model::shard::MessageBatch<Order>
}

frozen_enum! { Edit = crate::Edit { Put(seen: u64, set: Vec<Resource>), Delete(seen: u64, kind: Kind, name: String) } }

frozen_enum! { ShardCommand = crate::model::shard::ShardCommand {
    Wish(size: u8), Found { replicas: Vec<NodeId>, users: Vec<NodeId> }, Close(id: ShardId),
    Recall(grants: Vec<(Scope, ShardId)>), Events(id: ShardId, batch: MessageBatch), Fetch(calls: Vec<FullRecord>),
    Withdraw(id: ShardId, call: CallId), WriteOff(id: ShardId)
} }

frozen! { MessageBatch = crate::model::shard::MessageBatch<crate::model::shard::ShardEvent> { after: u64, messages: Vec<ShardEvent>, read: u64 } }

frozen_enum! { ShardEvent = crate::model::shard::ShardEvent {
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
