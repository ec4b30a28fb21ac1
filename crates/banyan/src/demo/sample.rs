//! Sample customers, carriers and traffic, for `banyan demo --keep`.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use api::request::{NewPresence, NewUser, Paid, PresenceChange};
use api::response::UserRow;
use peer::Mix;
use peer::load::{LoadArgs, Progress, run_with};

use super::environment::Environment;
use crate::client::typed;
use crate::failure::{Failure, Result};

/// One customer's calls, and the behaviour of the carrier that is cheapest for them.
struct Customer {
    from: &'static str,
    to: &'static str,
    calls_per_s: f64,
    ring_ms: u64,
    /// The share of calls that the carrier rejects, and its status.
    rejects: (f64, u16),
}

/// In the order of `sample.toml`.
const CUSTOMERS: [Customer; 3] = [
    Customer {
        from: "+31205550100",
        to: "+31655501234",
        calls_per_s: 0.15,
        ring_ms: 300,
        rejects: (0.1, 486),
    },
    Customer {
        from: "+31205550200",
        to: "+493055501234",
        calls_per_s: 0.3,
        ring_ms: 700,
        rejects: (0.2, 486),
    },
    Customer {
        from: "+31205550300",
        to: "+12025550123",
        calls_per_s: 0.6,
        ring_ms: 1_600,
        rejects: (0.12, 503),
    },
];
/// The last bytes of their loopback addresses.
const FIRST_PBX: u8 = 210;
const FIRST_CARRIER: u8 = 220;
const QUEUE_PBX: u8 = 219;
const QUEUE_CARRIER: u8 = 229;
const ENDLESS: u64 = 1 << 32;
const CUSTOMER_USER: &str = "bakery";

/// Calls are placed until this is dropped.
pub(super) struct Sample {
    progress: Arc<Progress>,
    password: String,
}

impl Sample {
    /// Applies the sample resources, adds a customer's user, and starts the calls. The demo's own go on, slowly.
    pub(super) fn start(environment: &Environment, own: LoadArgs) -> Result<Sample> {
        let address = |last| {
            environment
                .free_address(last)
                .map_err(|error| Failure::General(format!("no port is free: {error}")))
        };
        let own = LoadArgs {
            rate: 0.1,
            calls: ENDLESS,
            ..own
        };
        let mut resources = include_str!("sample.toml").to_owned();
        let mut loads = vec![own];
        for (n, customer) in (1..).zip(&CUSTOMERS) {
            let pbx = address(FIRST_PBX + n)?;
            let carrier = address(FIRST_CARRIER + n)?;
            resources = resources
                .replace(&format!("{{pbx-{n}}}"), &pbx.to_string())
                .replace(&format!("{{pbx-ip-{n}}}"), &pbx.ip().to_string())
                .replace(&format!("{{carrier-{n}}}"), &carrier.to_string());
            loads.push(LoadArgs {
                seed: n.into(),
                ..customer.load(environment.home(n), pbx, carrier)
            });
        }
        let callers = address(QUEUE_CARRIER)?;
        let agents = address(QUEUE_PBX)?;
        resources = resources
            .replace("{callers}", &callers.to_string())
            .replace("{agents}", &agents.to_string());
        loads.push(queue_load(environment.home(1), callers, agents));
        let client = environment.first().client();
        client.post("/v1/apply", "application/toml", resources.as_bytes())?;
        let paid = Paid {
            id: "INV-1".to_owned(),
            amount: "250".to_owned(),
            currency: "EUR".to_owned(),
        };
        client.post_json("/v1/balances/bakery", &paid)?;
        // The third agent is left for the visitor to log in.
        for path in ["/v1/presence/anna", "/v1/presence/ben"] {
            let presence = NewPresence::Ready;
            client.post_json(
                path,
                &PresenceChange {
                    presence,
                    reason: None,
                },
            )?;
        }
        let customer = NewUser {
            name: CUSTOMER_USER.to_owned(),
            role: "admin".to_owned(),
            tenant: Some("bakery".to_owned()),
            member: None,
            password: None,
            play_recordings: None,
            delete_recordings: None,
        };
        let user = client.post_json("/v1/users", &customer)?;
        let progress = Arc::new(Progress::default());
        for load in loads {
            let progress = progress.clone();
            std::thread::spawn(move || {
                run_with(&load, &progress)
                    .inspect_err(|why| eprintln!("The sample calls have stopped: {why}"))
            });
        }
        Ok(Sample {
            progress,
            password: typed::<UserRow>(&user)?.password.unwrap_or_default(),
        })
    }

    /// How to see the customer's side.
    pub(super) fn hint(&self) -> String {
        format!(
            "For a customer's view, sign in there as {CUSTOMER_USER} with the password {}",
            self.password
        )
    }
}

impl Drop for Sample {
    fn drop(&mut self) {
        self.progress.stop.store(true, Ordering::Relaxed);
    }
}

impl Customer {
    fn load(&self, target: SocketAddr, pbx: SocketAddr, carrier: SocketAddr) -> LoadArgs {
        let mix = Mix {
            ring: Duration::from_millis(self.ring_ms),
            answer: Duration::from_secs(2),
            hold: Duration::from_secs(4),
            hold_spread: Duration::from_secs(50),
            refuse: self.rejects.0,
            refuse_status: self.rejects.1,
            ..Mix::default()
        };
        LoadArgs {
            callee_listen: Some(carrier),
            rate: self.calls_per_s,
            calls: ENDLESS,
            from: self.from.to_owned(),
            to: self.to.to_owned(),
            media: true,
            mix,
            ..LoadArgs::new(target, pbx)
        }
    }
}

/// Callers of the helpdesk's queue. They are more than two agents can take, and some hang up before their turn.
fn queue_load(target: SocketAddr, callers: SocketAddr, agents: SocketAddr) -> LoadArgs {
    let mix = Mix {
        answer: Duration::from_secs(2),
        hold: Duration::from_secs(5),
        hold_spread: Duration::from_secs(40),
        ..Mix::default()
    };
    LoadArgs {
        callee_listen: Some(agents),
        rate: 0.15,
        calls: ENDLESS,
        from: "+31655504321".to_owned(),
        to: "+31205550500".to_owned(),
        media: true,
        mix,
        ..LoadArgs::new(target, callers)
    }
}
