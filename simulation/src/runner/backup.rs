//! A backup that is taken through the API during the faults, and restored into a fresh cluster at the end of the run.
//!
//! I-76: every node of that cluster has the resources, block lists, prompts, balances, payments, statements, tokens,
//! users and registrations of the moment of the backup. It has no call, no CDR and no reserved money. Its next
//! CDR, alert and audit entry have numbers above all that the first cluster has used, also after the backup.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use cluster::{APPLY_VERSION, Balance, Sequence, State};
use env::{BoxFuture, Clock as _};
use futures::FutureExt as _;
use machine::{Instant, Rng};
use node::NodeHandle;
use trunk::{Kind, Money, Word as _};

use crate::checks::Clause;
use crate::runner::injector::Injector;
use crate::world::api::{Api, Request, Response};
use crate::world::plan::{self, FIRST, Plan};
use crate::{Guards, Latency, Members, Trace, Wire, World};

/// The backup of a world.
pub(crate) struct Backup {
    rng: Rng,
    /// The secret of a token that was made before the faults.
    token: String,
    progress: Progress,
}

enum Progress {
    Due(Instant),
    Requested {
        node: NodeHandle,
        state: Box<State>,
        response: BoxFuture<'static, Option<Response>>,
    },
    Taken {
        state: Box<State>,
        file: Vec<u8>,
    },
    Failed(String),
}

impl Backup {
    /// Makes a tenant with a payment and a token, and draws the time of the backup, if the plan has one.
    pub(crate) async fn prepare(plan: &Plan, members: &Members) -> Option<Backup> {
        if !plan.deployment.restore {
            return None;
        }
        let (node, api) = members
            .handle(1)
            .zip(members.api(1))
            .expect("all nodes are up before the faults");
        while !node
            .cluster()
            .read(|state| state.version().has_tokens() && state.version().has_balances())
        {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        post(&api, "/v1/apply", "[[tenant]]\nname = 'backed-up'\n").await;
        post(
            &api,
            BALANCE,
            r#"{"id": "INV-1", "amount": "12.50", "currency": "EUR"}"#,
        )
        .await;
        let made = post(
            &api,
            "/v1/tokens",
            r#"{"name": "backed-up", "role": "read", "tenant": "backed-up"}"#,
        )
        .await;
        let token = made["secret"]
            .as_str()
            .expect("a new token has a secret")
            .to_owned();
        let mut rng = Rng::from_u64(plan.seed ^ SALT);
        let due =
            FIRST + Duration::from_millis(rng.below(plan.calm.since(FIRST).as_millis() as u64));
        Some(Backup {
            rng,
            token,
            progress: Progress::Due(due),
        })
    }

    /// Asks a node for the backup once it is due. It is asked for again if the node dies, or if its data changes
    /// during the request, since the expected contents are then unknown.
    pub(crate) fn step(&mut self, now: Instant, members: &Members) {
        match &mut self.progress {
            Progress::Due(due) if *due <= now => {
                let ids = members.ids();
                let id = ids[self.rng.below(ids.len() as u64) as usize];
                if let Some((node, api)) = members.handle(id).zip(members.api(id)) {
                    let state = Box::new(node.cluster().read(State::clone));
                    let response = api.send(request("GET", "/v1/backup"));
                    self.progress = Progress::Requested {
                        node: node.clone(),
                        state,
                        response,
                    };
                }
            }
            Progress::Requested {
                node,
                state,
                response,
            } => {
                let Some(response) = response.now_or_never() else {
                    return;
                };
                let is_unchanged = node
                    .cluster()
                    .read(|after| difference(state, after).is_none());
                self.progress = match success(response.as_ref()) {
                    Ok(response) if is_unchanged => Progress::Taken {
                        state: state.clone(),
                        file: response.bytes.clone(),
                    },
                    Err(reason) if response.is_some() => Progress::Failed(reason),
                    Ok(_) | Err(_) => Progress::Due(now),
                };
            }
            Progress::Due(_) | Progress::Taken { .. } | Progress::Failed(_) => {}
        }
    }

    /// Restores the backup at one node of a fresh cluster, and checks all of them.
    async fn restore(self, first: &Members, fresh: &Members) -> Result<(), String> {
        let (original, file) = match self.progress {
            Progress::Taken { state, file } => (state, file),
            Progress::Failed(reason) => return Err(format!("the backup fails with {reason}")),
            Progress::Due(_) | Progress::Requested { .. } => {
                return Err("no node gives a backup".to_owned());
            }
        };
        let api = |id| fresh.api(id).expect("the fresh cluster has no faults");
        let response = api(FRESH[0]).send_bytes(
            &request("POST", "/v1/restore"),
            "application/octet-stream",
            file,
        );
        success(response.await.as_ref())
            .map_err(|reason| format!("the restore fails with {reason}"))?;
        tokio::time::sleep(REPLICATION).await;
        for node in fresh.alive() {
            let id = node.cluster().node().0;
            if let Some(found) = node
                .cluster()
                .read(|state| difference(&original, state).or_else(|| leftover(state)))
            {
                return Err(format!("after the restore, node {id} has {found}"));
            }
            check_numbers(first, &node)?;
            let response = api(id)
                .send(Request {
                    token: Some(self.token.clone()),
                    ..request("GET", BALANCE)
                })
                .await;
            let balance = success(response.as_ref())
                .map_err(|reason| format!("a restored token gets {reason}"))?;
            if !balance.body.contains("\"12.5") {
                return Err(format!("a tenant has paid 12.50, and has {}", balance.body));
            }
        }
        Ok(())
    }
}

/// Restores the world's backup, if it has one, and checks the result.
pub(crate) async fn judge(injector: &mut Injector<'_>) {
    let Some(backup) = injector.backup.take() else {
        return;
    };
    let mut fresh = fresh_cluster(injector.plan, injector.world).await;
    if let Err(found) = backup.restore(injector.members, &fresh).await {
        injector
            .oracle
            .found(injector.world.clock.now(), Clause::Restorable, found);
    }
    for id in FRESH {
        fresh.decommission(injector.world, id);
    }
}

/// Founds a cluster with the plan's domain, key and homes. It has a SIP network of its own, because the first cluster
/// still holds those homes and registers at the same carriers.
async fn fresh_cluster(plan: &Plan, world: &mut World) -> Members {
    let peers = FRESH.map(|node| env::Peer {
        node,
        at: SocketAddr::new(plan::node(node), 7000),
    });
    let mut configs = Vec::new();
    for peer in &peers {
        let mut config = plan.config(peer.node);
        config.supports = APPLY_VERSION;
        let cluster = config
            .cluster
            .as_mut()
            .expect("the nodes of a plan are a cluster");
        cluster.peers = peers.to_vec();
        cluster.shard_size = 0;
        configs.push((peer.at, 0, config));
    }
    let guards = Arc::new(Guards::new(world.clock.clone(), []));
    let parts = (
        Latency {
            min: Duration::ZERO,
            max: Duration::ZERO,
        },
        Arc::default(),
        guards.clone(),
    );
    let wire = Wire::new(
        world.clock.clone(),
        Arc::new(Trace::new(false)),
        parts,
        world.rng(),
    );
    let first_wire = std::mem::replace(&mut world.wire, wire);
    let first_guards = std::mem::replace(&mut world.guards, guards);
    let fresh = Members::found(world, configs)
        .await
        .expect("nodes start on empty disks");
    world.wire = first_wire;
    world.guards = first_guards;
    fresh
}

/// The first part of the data in a backup that differs between two states.
fn difference(original: &State, copy: &State) -> Option<String> {
    for kind in Kind::ALL {
        if original.resources().all(*kind) != copy.resources().all(*kind) {
            return Some(format!("other resources of the kind {}", kind.word()));
        }
    }
    for tenant in original.resources().tenants.keys() {
        let [expected, found] = [original, copy].map(|state| {
            let balance = Balance {
                reserved: Money(0),
                ..state.balance(tenant).cloned().unwrap_or_default()
            };
            (
                balance,
                state
                    .journals()
                    .get(&state.resources().tenant_id(tenant).key())
                    .map(|journal| journal.payments.clone())
                    .unwrap_or_default(),
            )
        });
        if expected != found {
            return Some(format!("{found:?} for {tenant}, not {expected:?}"));
        }
    }
    for (trunk, account, binding) in original.bindings() {
        // The fixed homes of the first cluster do not exist in the fresh one.
        let floats = original
            .home(binding.place.home)
            .is_some_and(|home| home.floating().is_some());
        let expires = original.calendar().date(binding.expires);
        let is_kept = copy.bindings_of(trunk, account).iter().any(|kept| {
            kept.device == binding.device
                && copy.calendar().date(kept.expires).0.abs_diff(expires.0) <= CALENDAR_ERROR_MS
        });
        // One that is kept with the earliest expiry allowed is gone by then.
        let left_ms = expires
            .0
            .saturating_sub(copy.calendar().date(copy.time()).0);
        if floats && left_ms > CALENDAR_ERROR_MS.cast_signed() && !is_kept {
            return Some(format!(
                "lost a registration of {trunk} that has {left_ms} ms left"
            ));
        }
    }
    let parts = [
        (
            "block lists",
            original.resources().blocklists == copy.resources().blocklists,
        ),
        (
            "deleted tenants",
            original.resources().former_tenants == copy.resources().former_tenants,
        ),
        ("statements", original.statements() == copy.statements()),
        ("prompts", original.prompts() == copy.prompts()),
        ("tokens", original.tokens().eq(copy.tokens())),
        ("users", original.users().iter().eq(copy.users().iter())),
    ];
    parts
        .iter()
        .find(|(_, is_equal)| !is_equal)
        .map(|(part, _)| format!("other {part}"))
}

/// Checks that a restored node has skipped the numbers of the first cluster.
fn check_numbers(first: &Members, restored: &NodeHandle) -> Result<(), String> {
    for sequence in Sequence::ALL {
        let skipped = restored
            .cluster()
            .read(|state| state.skipped(sequence).clone());
        for node in first.alive() {
            let used = node.cluster().read(|state| state.last_seq(sequence));
            if skipped.spans().last().is_none_or(|(_, to)| *to < used) {
                return Err(format!(
                    "{sequence:?} had reached seq {used}, and the restore skips [{skipped}]"
                ));
            }
        }
    }
    Ok(())
}

/// The remains of the first cluster's calls in a restored state.
fn leftover(state: &State) -> Option<String> {
    let balances = state
        .resources()
        .tenants
        .keys()
        .filter_map(|tenant| state.balance(tenant));
    let reserved: u64 = balances.map(|balance| balance.reserved.0).sum();
    let calls = state.call_counts().all();
    let cdrs = state.cdrs_made();
    (calls > 0 || cdrs > 0 || reserved > 0)
        .then(|| format!("{calls} calls, {cdrs} CDRs and {reserved} millionths reserved"))
}

fn request(method: &'static str, path: &str) -> Request {
    Request {
        method,
        path: path.to_owned(),
        token: None,
        idempotency_key: None,
        body: String::new(),
    }
}

async fn post(api: &Api, path: &str, body: &str) -> serde_json::Value {
    let response = api
        .send(Request {
            body: body.to_owned(),
            ..request("POST", path)
        })
        .await;
    let response = success(response.as_ref()).expect("a valid request before the faults");
    serde_json::from_str(&response.body).expect("the API responds in JSON")
}

fn success(response: Option<&Response>) -> Result<&Response, String> {
    match response {
        Some(response) if response.status == 200 => Ok(response),
        Some(response) => Err(format!("{} {}", response.status, response.body)),
        None => Err("no response".to_owned()),
    }
}

const BALANCE: &str = "/v1/balances/backed-up";
/// The nodes of the fresh cluster.
const FRESH: [u64; 3] = [201, 202, 203];
/// The time in which all of them apply a commit.
const REPLICATION: Duration = Duration::from_millis(500);
/// Each cluster has its own elapsed time, and corrects its calendar when that is this far off.
const CALENDAR_ERROR_MS: u64 = 1_000;
/// Separates the backup's random stream from all others.
const SALT: u64 = 0xBAC0_0B00_0000_0076;
