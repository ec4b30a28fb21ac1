//! The responses that the command line reads, as the types that their handlers write.

pub use import::Reading;
use serde::Deserialize;
use serde_json::Value;

pub use crate::billing::balances::BalanceRow;
pub use crate::billing::statement::adjust::AdjustmentStored;
pub use crate::billing::statement::close::{MonthClosed, StatementPreview};
pub use crate::billing::statement::closed::{
    RoundedTotal, StatementList, StatementRow, StatementsDeleted,
};
pub use crate::billing::statement::document::Statement;
pub use crate::billing::usage::UsageList;
pub use crate::calls::trace::document::{Trace, TraceCall, TraceMessage, TraceNode};
pub use crate::diagnostics::doctor::whole_cluster::ClusterDiagnosis;
pub use crate::diagnostics::doctor::{Diagnosis, FindingRow};
pub use crate::diagnostics::refusals::RefusalList;
pub use crate::diagnostics::route_preview::Way;
pub use crate::json::{Rows, read};
pub use crate::login::users::UserRow;
pub use crate::members::state::{MemberState, MemberStates};
pub use crate::nodes::backup::Restored;
pub use crate::nodes::homes::{HomeList, HomeRow};
pub use crate::nodes::join_tokens::MadeJoinToken;
pub use crate::nodes::members::MemberChange;
pub use crate::nodes::status::{NodeRow, Status};
pub use crate::problem::ProblemDocument;
pub use crate::record::Record;
pub use crate::recordings::play::RecordingChecksum;
pub use crate::resources::apply::{Application, Applications};
pub use crate::resources::blocklists::BlocklistChange;
pub use crate::resources::imports::history::HistoryPage;
pub use crate::resources::imports::numbers::NumberImport;
pub use crate::resources::imports::progress::{ProgressLine, Step};
pub use crate::resources::imports::rates::RateImport;
pub use crate::resources::numbers::DeletedNumbers;
pub use crate::resources::prompts::PromptRow;
pub use crate::resources::suspension::Suspension;
pub use crate::trunks::schedules::ScheduleState;

/// A page of any list, for a reader that only prints its items.
#[derive(Deserialize)]
pub struct Page {
    pub items: Vec<Value>,
    /// A text in some lists, and a number in others.
    pub next: Value,
}

/// What `?format=toml` streams.
#[derive(Deserialize)]
pub struct TomlText {
    pub toml: Option<String>,
}

/// A user, a token or a resource. The reader of resource files would refuse the settings of a later release.
#[derive(Deserialize)]
pub struct Named {
    pub name: String,
    /// That of a trunk.
    pub tariff: Option<String>,
}
pub use crate::members::days::{AgentDayRow, AgentDayRows};
pub use crate::resources::imports::agents::{AgentChange, AgentChanges, AgentImport};
