//! Commands that name tenants or their objects. A name can pass to another tenant before such a command is applied, so it
//! carries the ids that the names had when its request arrived.

use serde::{Deserialize, Serialize};
use trunk::{Kind, ListChange, Name, Resource, TenantId};

use super::Command;
use crate::model::access::{AccessOrder, Edit};
use crate::model::balance::BalanceOrder;
use crate::model::billing::BillingOrder;
use crate::model::prompt::PromptKey;
use crate::model::registration::Register;
use crate::model::stage::StageOrder;
use crate::model::user::UserOrder;

/// A command that is applied only to these tenants.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ForTenants {
    /// Their ids. A tenant that the command creates has the next id of its name.
    pub tenants: Vec<TenantId>,
    /// The command.
    pub command: TenantCommand,
}

/// The commands that can be for tenants. It is not [`Command`] itself, so that no input nests without bound.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum TenantCommand {
    /// See [`Command::PutResources`].
    PutResources(Vec<Resource>),
    /// See [`Command::DeleteResource`].
    DeleteResource(Kind, String),
    /// See [`Command::Edit`].
    Edit(Box<Edit>),
    /// See [`Command::Stage`].
    Stage(StageOrder),
    /// See [`Command::Register`].
    Register(Box<Register>),
    /// See [`Command::Unbind`].
    Unbind(Name, u16, Option<u32>),
    /// See [`Command::Balance`].
    Balance(Box<BalanceOrder>),
    /// See [`Command::Billing`].
    Billing(Box<BillingOrder>),
    /// See [`Command::Access`].
    Access(Box<AccessOrder>),
    /// See [`Command::User`].
    User(Box<UserOrder>),
    /// See [`Command::Blocklist`].
    Blocklist(Box<ListChange>),
    /// See [`Command::DeletePrompt`].
    DeletePrompt(PromptKey),
    /// See [`Command::Presence`].
    Presence(crate::SetPresence),
    /// See [`Command::Pause`].
    Pause(crate::Pause),
}

impl From<TenantCommand> for Command {
    fn from(command: TenantCommand) -> Command {
        match command {
            TenantCommand::PutResources(set) => Command::PutResources(set),
            TenantCommand::DeleteResource(kind, name) => Command::DeleteResource { kind, name },
            TenantCommand::Edit(edit) => Command::Edit(edit),
            TenantCommand::Stage(order) => Command::Stage(order),
            TenantCommand::Register(register) => Command::Register(register),
            TenantCommand::Unbind(trunk, account, device) => {
                Command::Unbind(trunk, account, device)
            }
            TenantCommand::Balance(order) => Command::Balance(order),
            TenantCommand::Billing(order) => Command::Billing(order),
            TenantCommand::Access(order) => Command::Access(order),
            TenantCommand::User(order) => Command::User(order),
            TenantCommand::Blocklist(change) => Command::Blocklist(change),
            TenantCommand::DeletePrompt(key) => Command::DeletePrompt(key),
            TenantCommand::Presence(change) => Command::Presence(change),
            TenantCommand::Pause(pause) => Command::Pause(pause),
        }
    }
}
