//! The weight of a command, which limits the size of a batch and of a read from the log.

use crate::command::Command;
use crate::model::access::AccessOrder;
use crate::model::billing::BillingOrder;
use crate::model::stage::StageOrder;

impl Command {
    /// The command's size, in units of at most one INVITE (8 KiB).
    pub(crate) fn weight(&self) -> usize {
        match self {
            Command::Stage(StageOrder::Chunk(_, bytes)) => 1 + (bytes.len() >> 13),
            Command::PutResources(_)
            | Command::Edit(_)
            | Command::Restore(_)
            | Command::User(_)
            | Command::ForTenants(_) => 1 + (crate::codec::size(self) >> 13),
            Command::Billing(order)
                if matches!(
                    **order,
                    BillingOrder::Close(_) | BillingOrder::CloseAdjusted(_)
                ) =>
            {
                1 + (crate::codec::size(self) >> 13)
            }
            Command::Access(order) if matches!(**order, AccessOrder::SetBrand(_)) => {
                1 + (crate::codec::size(self) >> 13)
            }
            Command::Shard(command) => command.weight(),
            Command::Connections(update) => 1 + ((update.opened.len() + update.closed.len()) >> 8),
            Command::Blocklist(change) => 1 + ((change.add.len() + change.remove.len()) >> 9),
            Command::Closed(calls) => 1 + (calls.len() >> 10),
            _ => 1,
        }
    }
}
