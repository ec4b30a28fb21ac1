//! Backups: the part of the state that outlives its cluster. It has the resources, the counts of the rate windows, balances,
//! statements, recent usage, API tokens, users, the brand, prompts, registrations and the audit log. It has no calls, and no CDRs:
//! those are in files.

use std::collections::BTreeMap;
use std::sync::Arc;

use machine::{ClusterTime, WallTime};
use record::HomeId;
use serde::{Deserialize, Serialize};
use trunk::{Kind, Name, Resources, Row, Scope, Word};

use super::billing::{BooksRow, JournalWriter, Part};
use super::brand::StoredBrand;
use super::numbering::{Continuation, Numbering, SavedDeed, SavedNumbers};
use super::prompts::{Piece, Prompts};
use super::roster::Roster;
use super::stage::Item;
use super::succession::Succession;
use super::windows::AllWindows;
use super::{Delta, SecondFactors, SnapshotError, State, Version};
use crate::command::Refused;
use crate::model::access::{Principal, Right, Token};
use crate::model::balance::Balance;
use crate::model::billing::Journal;
use crate::model::brand::Brand;
use crate::model::home::{Bound, Home};
use crate::model::member::SetPresence;
use crate::model::registration::{Binding, Device};
use crate::model::second_factor::{RequiredOf, SecondFactor};
use crate::model::seq_gap::SeqGap;
use crate::model::skipped::Sequence;
use crate::model::statement::{SavedUsage, Statements};
use crate::model::user::{User, UserOrder};
use crate::model::windows::Windows;
use crate::v2::{self, Frozen as _, OldRestore};

/// The contents of a backup, to be restored into an empty cluster. The times of windows and bindings are calendar times,
/// since each cluster has its own elapsed time.
#[derive(Clone, Debug, PartialEq)]
pub struct Restore {
    resources: Arc<Resources>,
    pub(crate) windows: BTreeMap<Name, Windows>,
    gateway_windows: Vec<(Name, Windows)>,
    pub(crate) bindings: Vec<Bound>,
    balances: Vec<(Name, Balance)>,
    tokens: Vec<Token>,
    /// Each user, and its member if it is an agent.
    users: Vec<(User, Option<Name>)>,
    second_factors: SecondFactors,
    brand: Option<Arc<Brand>>,
    /// The members whose presence is not that of a new one.
    presences: Vec<SetPresence>,
    rights: Vec<(Principal, Right)>,
    journals: Vec<(Name, Arc<Journal>)>,
    statements: Statements,
    usage: Option<SavedUsage>,
    /// The number of the last line that each sink had got.
    delivered: Vec<(Name, u64)>,
    prompts: Prompts,
    domain: Option<String>,
    made_at: WallTime,
    numbers: SavedNumbers,
    /// The items that [`Restore::continue_numbers`] has made of `numbers`.
    continuation: Vec<Kept>,
}

/// An item of the stage other than a resource.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum Kept {
    Windows(Name, Box<Windows>),
    Binding(Device, Box<Bound>),
    Balance(Name, Box<Balance>),
    Token(Box<Token>),
    Journal(Name, Arc<Journal>),
    Prompt(Piece),
    User(Box<User>),
    /// Since version 16.
    GatewayWindows(Name, Box<Windows>),
    Right(Principal, Right),
    FormerTenant(trunk::FormerTenantRow),
    Books(BooksRow),
    Delivered(Name, u64),
    /// The next line gets a higher number. Since version 17, as is the next.
    Skip(Sequence, u64),
    Deed(SavedDeed),
    /// A user and its member. Since version 18, as are all that follow.
    Agent(Box<User>, Name),
    Presence(SetPresence),
    SecondFactor(Principal, Arc<SecondFactor>),
    SecondFactorRequired(RequiredOf),
    Brand(Arc<Brand>),
}

impl Restore {
    /// Reads a backup. Any bytes may be given.
    ///
    /// # Errors
    /// The bytes are not a whole backup that this program knows.
    pub fn read(bytes: &[u8]) -> Result<Restore, SnapshotError> {
        Restore::read_while(bytes, &mut || true)
    }

    /// Reads a backup, and asks `has_memory` at each of its sections.
    ///
    /// # Errors
    /// As [`Restore::read`], or the memory has run out.
    pub fn read_while(
        bytes: &[u8],
        has_memory: &mut dyn FnMut() -> bool,
    ) -> Result<Restore, SnapshotError> {
        let (label, mut state) = State::read_snapshot(bytes, has_memory)?;
        let sinks = state.version().upgraded_sinks(&state.resources);
        if !sinks.is_empty() {
            Arc::make_mut(&mut state.resources)
                .apply(sinks)
                .map_err(|_| SnapshotError::Damaged(0))?;
        }
        if !state.version().separates_tenants() {
            Succession { state: &mut state }.retire_deleted_tenants();
        }
        let domain = match label.strip_prefix(LABEL) {
            Some([]) => None,
            Some([b' ', domain @ ..]) => Some(String::from_utf8_lossy(domain).into_owned()),
            _ => return Err(SnapshotError::Magic),
        };
        let bindings = state
            .bindings
            .iter()
            .filter_map(|(trunk, account, binding)| {
                let home = state.roster.homes().get(&binding.place.home)?.clone();
                let expires = ClusterTime(
                    binding
                        .expires
                        .0
                        .saturating_add_signed(state.calendar.offset_ms()),
                );
                let binding = Arc::new(Binding {
                    expires,
                    ..Binding::clone(binding)
                });
                Some(Bound {
                    trunk: trunk.clone(),
                    account,
                    home,
                    binding,
                })
            });
        let bindings = bindings.collect();
        let windows_behind_ms = windows_behind_ms(&state);
        let mut windows = BTreeMap::new();
        let mut gateway_windows = Vec::new();
        for (scope, counted) in state.windows.clone().into_rows() {
            let counted = counted.shifted(windows_behind_ms);
            if let Scope::Gateway(gateway) = scope {
                gateway_windows.push((gateway, counted));
            } else {
                windows.insert(scope.name().clone(), counted);
            }
        }

        let balances = state
            .balances
            .iter()
            .map(|(name, balance)| (name.clone(), balance.clone()))
            .collect();
        let tokens = state.tokens().cloned().collect();
        let with_member = |user: &User| (user.clone(), state.users.member_of(&user.name).cloned());
        let users = state.users.iter().map(with_member).collect();
        let presences = state.members.presences(&state.resources);
        let journals = state.journals().clone().into_iter().collect();
        let progress = |sink: &Name| Some((sink.clone(), state.sink(sink)?.delivered));
        let delivered = state.resources.sinks.keys().filter_map(progress).collect();
        Ok(Restore {
            made_at: state.calendar.date(state.time),
            numbers: SavedNumbers::of(&state),
            continuation: Vec::new(),
            second_factors: state.users.second_factors().clone(),
            brand: state.brand.row(),
            statements: state.statements().clone(),
            usage: state.saved_usage().cloned(),
            delivered,
            resources: state.resources,
            windows,
            gateway_windows,
            bindings,
            balances,
            tokens,
            users,
            presences,
            rights: state.rights.into_rows().collect(),
            journals,
            prompts: state.prompts,
            domain,
        })
    }

    /// Decides where the numbers continue in a cluster that has this state and these entries in its audit log.
    pub fn continue_numbers(&mut self, gap: SeqGap, state: &State, own_log: &[SavedDeed]) {
        if state.version().skips_seq() {
            self.continuation = std::mem::take(&mut self.numbers).into_items(gap, state, own_log);
        }
    }

    /// The time of its state, by the clocks of its cluster.
    pub const fn made_at(&self) -> WallTime {
        self.made_at
    }

    /// All of it that a cluster at this version can read, for the stage.
    pub(crate) fn into_items(mut self, version: Version) -> Box<dyn Iterator<Item = Item> + Send> {
        if !version.counts_gateway_calls() {
            self.gateway_windows.clear();
        }
        if !version.follows_members() {
            self.users.retain(|(_, member)| member.is_none());
            self.presences.clear();
        }
        if !version.has_brand() {
            self.brand = None;
        }
        let second_factors = self.take_second_factors(version);
        if !version.has_rights() {
            self.rights.clear();
        }
        if !version.closes_months() {
            self.statements = Statements::default();
            self.usage = None;
            self.delivered.clear();
        }
        let former_tenants = if version.separates_tenants() {
            self.resources.former_tenants.clone()
        } else {
            Default::default()
        };
        let blocked = self
            .resources
            .blocklists
            .beyond(Default::default())
            .map(Row::Blocklist);
        let resources = Kind::ALL
            .iter()
            .flat_map(move |kind| self.resources.clone().each(*kind, ""));
        let rows = resources.flat_map(Row::of).chain(blocked).map(Item::Row);
        let kept = self
            .windows
            .into_iter()
            .map(|(trunk, windows)| Kept::Windows(trunk, Box::new(windows)))
            .chain(
                self.gateway_windows
                    .into_iter()
                    .map(|(name, windows)| Kept::GatewayWindows(name, Box::new(windows))),
            )
            .chain(
                self.bindings
                    .into_iter()
                    .map(|bound| Kept::Binding(bound.binding.device.clone(), Box::new(bound))),
            )
            .chain(former_tenants.into_rows().map(Kept::FormerTenant))
            .chain(self.prompts.into_pieces().map(Kept::Prompt))
            .chain(
                self.balances
                    .into_iter()
                    .map(|(tenant, balance)| Kept::Balance(tenant, Box::new(balance))),
            )
            .chain(
                self.journals
                    .into_iter()
                    .map(|(tenant, journal)| Kept::Journal(tenant, journal)),
            )
            .chain(BooksRow::all(self.statements, self.usage).map(Kept::Books))
            .chain(
                self.delivered
                    .into_iter()
                    .map(|(sink, seq)| Kept::Delivered(sink, seq)),
            )
            .chain(self.continuation)
            .chain(self.presences.into_iter().map(Kept::Presence))
            .chain(self.users.into_iter().map(|(user, member)| match member {
                Some(member) => Kept::Agent(Box::new(user), member),
                None => Kept::User(Box::new(user)),
            }))
            .chain(second_factors)
            .chain(self.brand.map(Kept::Brand))
            .chain(self.tokens.into_iter().map(Box::new).map(Kept::Token))
            .chain(
                self.rights
                    .into_iter()
                    .map(|(principal, right)| Kept::Right(principal, right)),
            );
        Box::new(rows.chain(kept.map(Item::Kept)))
    }

    /// A cluster without second factors does not get the users who need one, since their passwords alone would admit them.
    fn take_second_factors(&mut self, version: Version) -> Vec<Kept> {
        let factors = std::mem::take(&mut self.second_factors);
        let mut items = Vec::new();
        if !version.has_second_factors() {
            self.users
                .retain(|(user, _)| factors.check_password_suffices(user).is_ok());
            return items;
        }
        for (user, _) in &self.users {
            if let Some(factor) = factors.get(&user.name) {
                items.push(Kept::SecondFactor(user.into(), factor.clone()));
            }
        }
        if factors.required_of() != RequiredOf::Nobody {
            items.push(Kept::SecondFactorRequired(factors.required_of()));
        }
        items
    }

    /// Leaves the presence of members out. Returns the number of members that get another one for that.
    pub fn forget_presence(&mut self) -> usize {
        std::mem::take(&mut self.presences).len()
    }

    /// The balances of its tenants.
    pub fn balances(&self) -> &[(Name, Balance)] {
        &self.balances
    }

    /// Its closed statements.
    pub const fn statements(&self) -> &Statements {
        &self.statements
    }

    /// Its usage. Backups from before version 16 have none.
    pub const fn usage_mut(&mut self) -> Option<&mut SavedUsage> {
        self.usage.as_mut()
    }

    /// The second factors of its users.
    pub const fn second_factors(&self) -> &SecondFactors {
        &self.second_factors
    }

    /// The tokens of its API.
    pub fn tokens(&self) -> &[Token] {
        &self.tokens
    }

    /// The `sip.domain` over which its trunks' passwords are hashed. Backups from before version 14 don't have it.
    pub fn domain(&self) -> Option<&str> {
        self.domain.as_deref()
    }

    /// The resources in it.
    pub fn resources(&self) -> &Resources {
        &self.resources
    }

    /// The number of bindings in it.
    pub fn registrations(&self) -> usize {
        self.bindings.len()
    }
}

impl OldRestore {
    /// The command that an older program would propose for a backup; `None` if that could not read the backup.
    pub fn of_backup(backup: &Restore) -> Option<OldRestore> {
        let resources = v2::Resources::of(backup.resources())?;
        Some(OldRestore {
            resources,
            windows: backup.windows.clone(),
            bindings: backup.bindings.clone(),
        })
    }
}

impl State {
    /// A snapshot of only the state that outlives the cluster, as lazily produced chunks.
    pub fn backup(&self) -> impl Iterator<Item = Vec<u8>> + Send + use<> {
        self.at_rest().into_backup(None, None, Vec::new())
    }

    /// The backup of a state [at rest](State::at_rest), with its usage, its audit log and the `sip.domain` of the node that makes it.
    pub fn into_backup(
        mut self,
        domain: Option<&str>,
        usage: Option<SavedUsage>,
        audit_log: Vec<SavedDeed>,
    ) -> impl Iterator<Item = Vec<u8>> + Send + use<> {
        // An older program accepts the bare label only.
        let label = match domain {
            Some(domain) if self.version().has_stages() => {
                [LABEL, b" ", domain.as_bytes()].concat()
            }
            _ => LABEL.to_vec(),
        };
        if self.version().closes_months() {
            self.billing.set_saved_usage(usage);
        }
        if self.version().skips_seq() {
            Continuation { state: &mut self }.save_audit_log(audit_log);
        }
        self.into_snapshot(label)
    }

    /// The part of this state that outlives the cluster.
    pub fn at_rest(&self) -> State {
        State {
            sinks: if self.version().closes_months() {
                self.sinks.clone()
            } else {
                Default::default()
            },
            time: self.time,
            numbering: Numbering::at_rest(self),
            calendar: self.calendar.clone(),
            resources: self.resources.clone(),
            roster: Roster::new(
                BTreeMap::new(),
                self.roster.homes().clone(),
                BTreeMap::new(),
                0,
            ),
            windows: self.windows.clone(),
            bindings: self.bindings.clone(),
            balances: self.balances.at_rest(),
            tokens: self.tokens.clone(),
            billing: self.billing.at_rest(),
            users: self.users.at_rest(),
            members: if self.version().follows_members() {
                self.members.at_rest(&self.resources)
            } else {
                Default::default()
            },
            rights: self.rights.clone(),
            brand: self.brand.clone(),
            prompts: self.prompts.clone(),
            apply_version: self.apply_version,
            ..State::default()
        }
    }

    /// Whether it has no resources and no calls.
    pub fn is_empty(&self) -> bool {
        self.resources.is_empty() && self.call_counts().all() == 0
    }

    /// Restores a backup into an empty cluster. Only logs from before version 14 hold this command.
    pub(super) fn restore(
        &mut self,
        backup: &OldRestore,
        deltas: &mut Vec<Delta>,
    ) -> Result<(), Refused> {
        if !self.is_empty() {
            return Err(Refused::NotEmpty);
        }
        let before = self.resources.clone();
        let mut resources = backup.resources.clone().into_live();
        resources.version = resources.version.max(before.version) + 1;
        self.resources = Arc::new(resources);
        self.windows = AllWindows::of_trunks(backup.windows.clone());
        for bound in &backup.bindings {
            self.restore_binding(bound, Device::default());
        }
        self.resources_changed(&before, std::iter::empty(), &backup.resources, deltas);
        Ok(())
    }

    /// Puts back a part of a backup whose resources are in place. The cluster had no tenants, so only a token, user or brand can be in the way:
    /// then the cluster's own stays.
    pub(super) fn restore_item(&mut self, kept: &Kept) {
        match kept {
            Kept::Windows(trunk, windows) => {
                self.restore_windows(Scope::Trunk(trunk.clone()), windows)
            }
            Kept::GatewayWindows(name, windows) => {
                self.restore_windows(Scope::Gateway(name.clone()), windows)
            }
            Kept::FormerTenant(row) => {
                let resources = Arc::make_mut(&mut self.resources);
                resources
                    .former_tenants
                    .restore(row.clone(), &resources.tenants);
            }
            Kept::Binding(device, bound) => self.restore_binding(bound, device.clone()),
            Kept::Balance(tenant, balance) => {
                let _ = self.balances.put(tenant, balance, &self.resources);
                JournalWriter::of(self).note_restored();
            }
            Kept::Journal(tenant, journal) => {
                self.billing
                    .take(Part::Journal(tenant.clone(), journal.clone()));
                JournalWriter::of(self).note_restored();
            }
            Kept::Books(row) => {
                let records = self.cdrs.made();
                let mut writer = JournalWriter::of(self);
                writer.restore_row(row.clone());
                writer.follow_adoption(records);
            }
            Kept::Delivered(sink, seq) => {
                // Restored CDR files are not delivered a second time.
                let delivered = self.last_seq_for(sink).min(*seq);
                self.sinks.begin(sink, self.resources.version, delivered);
            }
            Kept::Skip(sequence, up_to) => Continuation { state: self }.skip(*sequence, *up_to),
            Kept::Deed(entry) => Continuation { state: self }.append(entry.clone()),
            Kept::Prompt(piece) if piece.key().has_owner(&self.resources) => {
                self.prompts.put(piece)
            }
            // Its tenant was deleted during the upload.
            Kept::Prompt(_) => {}
            Kept::User(user) => {
                let order = UserOrder::Create(User::clone(user));
                let _ = self.users.order(&order, &self.resources);
            }
            Kept::Agent(user, member) => {
                let order = UserOrder::CreateAgent(User::clone(user), member.clone());
                let _ = self.users.order(&order, &self.resources);
            }
            Kept::SecondFactor(user, factor) => self.users.restore_second_factor(user, factor),
            Kept::SecondFactorRequired(required_of) => {
                let own = self.users.second_factors().required_of();
                self.users.require_second_factor(own.max(*required_of));
            }
            Kept::Brand(brand) if self.brand.row().is_none() => {
                self.brand = StoredBrand::new(brand.clone())
            }
            Kept::Brand(_) => {}
            Kept::Presence(SetPresence { member, presence }) => {
                let _ =
                    super::members::MemberWriter::of(self).set_presence(member, *presence, None);
            }
            Kept::Right(principal, right) => {
                let grant = (principal.clone(), *right);
                let _ = self.rights.set(grant, true, &self.tokens, &self.users);
            }
            Kept::Token(token) => {
                let _ = self.tokens.grant(token, &self.resources, self.version());
            }
        }
    }

    fn restore_windows(&mut self, scope: Scope, windows: &Windows) {
        self.windows
            .put(scope, windows.clone().shifted(-windows_behind_ms(self)));
    }

    fn restore_binding(
        &mut self,
        Bound {
            trunk,
            account,
            home,
            binding,
        }: &Bound,
        device: Device,
    ) {
        let expires = ClusterTime(
            binding
                .expires
                .0
                .saturating_sub_signed(self.calendar.offset_ms()),
        );
        if expires > self.time
            && let Some(here) = self.equivalent_home(home)
        {
            let mut binding = Binding {
                device,
                expires,
                ..Binding::clone(binding)
            };
            binding.place.home = here;
            self.bindings
                .put((trunk.clone(), *account), Arc::new(binding));
        }
    }

    /// The home with the same name and kind as one of another cluster.
    fn equivalent_home(&self, other: &Home) -> Option<HomeId> {
        let found = self
            .roster
            .homes()
            .iter()
            .find(|(_, home)| home.corresponds_to(other));
        found.map(|(id, _)| *id)
    }
}

/// How far the time of a state's windows is behind calendar time.
fn windows_behind_ms(state: &State) -> i64 {
    state
        .calendar
        .date(state.time)
        .0
        .saturating_sub_unsigned(state.window_time().0)
}

/// The label that distinguishes a backup from other snapshots.
const LABEL: &[u8] = b"backup";
