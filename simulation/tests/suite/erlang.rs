//! With Poisson arrivals and exponential talk times, a queue with agents has the service level of the Erlang C formula.
//!
//! Calls arrive every 1.6 s and last 4 s on average, so the load is a = 2.5 erlang. With c = 4 agents, a caller waits with
//! probability C = x / (x + 1 + a + a²/2 + a³/6) = 0.3199, where x = a⁴/24 · c/(c − a). The share that is answered within
//! 2 s is 1 − C · exp(−(c − a) · 2/4) = 0.849. With three agents it is 0.453, and with five 0.963.
//!
//! Successive waits are correlated, so the standard error of 1,500 calls is 0.033, and not the binomial 0.009. That is wide,
//! so the node is also compared with an ideal queue that gets the same calls, which leaves no sampling error.

use std::collections::BTreeMap;
use std::time::Duration;

use api::InMemory;
use env::Clock as _;
use machine::{Instant, Rng};
use node::{Node, NodeConfig};
use simulation::parties::agent::Agent;
use simulation::world::plan;
use simulation::{MemDisk, Plan, Process, World, interpose};
use trunk::Transport;

const CALLS: usize = 1_500;
const MEAN_GAP: Duration = Duration::from_millis(1_600);
const MEAN_TALK: Duration = Duration::from_secs(4);
const WITHIN: Duration = Duration::from_secs(2);
const ERLANG_C: f64 = 0.849;
const STANDARD_ERROR: f64 = 0.033;
/// What each call adds to an agent's time: the node's tick of 40 ms, its commits, and the polls of the parties.
const OVERHEAD_MAX: Duration = Duration::from_millis(150);
const POLL: Duration = Duration::from_millis(20);

#[test]
fn four_agents_give_the_service_level_of_erlang_c() {
    let level = service_level(4);
    assert!(agrees_with_erlang_c(level), "{level}");
}

#[test]
fn three_agents_do_not() {
    let level = service_level(3);
    assert!(!agrees_with_erlang_c(level), "{level}");
}

#[test]
fn samples_of_an_ideal_queue_have_the_stated_mean_and_standard_error() {
    let errors: Vec<f64> = (0..1_000)
        .map(|seed| ideal_level(&draw_calls(seed), 4, Duration::ZERO) - ERLANG_C)
        .collect();
    let bias = errors.iter().sum::<f64>() / 1_000.0;
    let deviation = (errors.iter().map(|error| error * error).sum::<f64>() / 1_000.0).sqrt();
    assert!(bias.abs() < 0.005, "{bias}");
    assert!((deviation - STANDARD_ERROR).abs() < 0.003, "{deviation}");
}

/// About 19 of 20 samples of an ideal queue do.
fn agrees_with_erlang_c(level: f64) -> bool {
    (level - ERLANG_C).abs() <= 2.0 * STANDARD_ERROR
}

struct Call {
    at: Instant,
    talks: Duration,
}

fn draw_calls(seed: u64) -> Vec<Call> {
    let mut rng = Rng::from_u64(seed);
    let mut exponential = |mean: Duration| {
        let uniform = (rng.below(1 << 32) as f64 + 0.5) / (1_u64 << 32) as f64;
        mean.mul_f64(-uniform.ln())
    };
    let mut calls = Vec::new();
    let mut at = plan::FIRST;
    for _ in 0..CALLS {
        at += exponential(MEAN_GAP);
        calls.push(Call {
            at,
            talks: exponential(MEAN_TALK),
        });
    }
    calls
}

/// The service level if each caller in turn gets the agent that is free first, after `overhead`.
fn ideal_level(calls: &[Call], agents: usize, overhead: Duration) -> f64 {
    let mut free_at = vec![Instant::ZERO; agents];
    let mut in_time = 0_u32;
    for call in calls {
        let first = free_at.iter_mut().min().expect("there is an agent");
        let answered = call.at.max(*first) + overhead;
        in_time += u32::from(answered <= call.at + WITHIN);
        *first = answered + call.talks;
    }
    f64::from(in_time) / CALLS as f64
}

fn service_level(agents: usize) -> f64 {
    interpose(1);
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .start_paused(true)
        .build()
        .expect("a runtime");
    runtime.block_on(measure(agents))
}

/// The service level at the agents' telephones. It must agree with the ideal queue, and with the node's own statistics.
async fn measure(agents: usize) -> f64 {
    let mut world = World::with((1, 0), false, []);
    let api = start_node(&mut world, agents).await;
    let calls = draw_calls(1);
    let waits = play(&world, &calls).await;
    let share = |within: Duration| {
        waits.iter().filter(|wait| **wait <= within).count() as f64 / CALLS as f64
    };
    let level = share(WITHIN);
    let ideal =
        ideal_level(&calls, agents, OVERHEAD_MAX)..=ideal_level(&calls, agents, Duration::ZERO);
    println!("{agents} agents: {level:.3}; an ideal queue: {ideal:.3?}");
    assert!(ideal.contains(&level));

    tokio::time::sleep(Duration::from_secs(1)).await;
    let figures = request(&api, "GET", "/v1/queues/figures?within_s=5", "").await;
    let queue = &figures["items"][0];
    let reported = queue["service_level"].as_f64().expect("a percentage") / 100.0;
    assert_eq!(queue["answered"], CALLS, "{queue}");
    assert!(
        (reported - share(Duration::from_secs(5))).abs() < 0.01,
        "{queue}"
    );
    level
}

/// A node without links, whose heartbeats would take most of the test's time.
async fn start_node(world: &mut World, agents: usize) -> InMemory {
    let config = NodeConfig {
        cluster: None,
        floating: Vec::new(),
        ..Plan::default().config(1)
    };
    let environment = world.node(&Process::new(1, 1), &MemDisk::default(), None, &config);
    let node = Node::start(environment, config)
        .await
        .expect("the node starts");
    let api = InMemory::new(node, TOKEN.to_owned(), world.clock.clone());
    tokio::time::sleep(Duration::from_secs(2)).await;
    request(&api, "POST", "/v1/apply", RESOURCES).await;
    for index in 0..agents {
        let name = format!("agent{index}");
        let member = format!(
            "[[member]]\nname = '{name}'\ntrunk = 'office'\ntarget = 'sip:{name}@10.0.2.1'\ngroups = ['support']\nagent = true"
        );
        request(&api, "POST", "/v1/apply", &member).await;
        let path = format!("/v1/presence/{name}");
        request(&api, "POST", &path, r#"{"presence": "ready"}"#).await;
    }
    api
}

async fn request(api: &InMemory, method: &str, path: &str, body: &str) -> serde_json::Value {
    let format = if body.starts_with('{') {
        "json"
    } else {
        "toml"
    };
    let request = axum::http::Request::builder()
        .method(method)
        .uri(path)
        .header("authorization", format!("Bearer {TOKEN}"))
        .header("content-type", format!("application/{format}"))
        .header("content-length", body.len())
        .body(body.as_bytes().to_vec())
        .expect("a valid request");
    let response = api.handle(request).await.expect("a response");
    let text = String::from_utf8_lossy(response.body());
    assert!(response.status().is_success(), "{text}");
    serde_json::from_str(&text).expect("JSON")
}

/// Places the calls, which agents answer at once. Returns the wait of each.
async fn play(world: &World, calls: &[Call]) -> Vec<Duration> {
    let [mut carrier, mut pbx] = [plan::caller(0), plan::callee(0)].map(|address| {
        let server = (plan::DOMAIN, plan::sip_of(plan::node(1)));
        let mut agent = Agent::new(0, world.peers().network, (Transport::Udp, address), server);
        agent.automatic.push("BYE");
        agent
    });
    // Callers that hold get no ringing tone, which saves a packet every 20 ms.
    carrier.profile.is_holding = true;
    let mut unanswered = Vec::new();
    let mut talking_until = BTreeMap::new();
    let mut waits = Vec::new();
    let deadline = calls[CALLS - 1].at + Duration::from_secs(600);
    while waits.len() < CALLS || !talking_until.is_empty() {
        tokio::time::sleep(POLL).await;
        let now = world.clock.now();
        assert!(now < deadline, "only {} calls are answered", waits.len());
        carrier.poll(now);
        pbx.poll(now);

        while calls
            .get(carrier.dialogs.len())
            .is_some_and(|call| now >= call.at)
        {
            carrier.user = format!("{CALLERS}{:04}", carrier.dialogs.len());
            let dialog = carrier.begin("+31201234567");
            send(&mut carrier, dialog, "INVITE");
            unanswered.push(dialog);
        }
        for dialog in std::mem::take(&mut unanswered) {
            match carrier.dialogs[dialog]
                .take()
                .and_then(|response| response.status())
            {
                Some(200) => send(&mut carrier, dialog, "ACK"),
                _ => unanswered.push(dialog),
            }
        }
        while let Some(dialog) = pbx.new.pop_front() {
            let invite = pbx.dialogs[dialog].take().expect("it has begun the dialog");
            let digits = invite.user_in("From").trim_start_matches(CALLERS);
            let index: usize = digits.parse().expect("a caller's number");
            pbx.respond(dialog, 200);
            waits.push(now.since(calls[index].at));
            talking_until.insert(index, now + calls[index].talks.max(POLL));
        }
        for (dialog, _) in talking_until.extract_if(.., |_, until| now >= *until) {
            send(&mut carrier, dialog, "BYE");
        }
    }
    waits
}

fn send(agent: &mut Agent, dialog: usize, method: &str) {
    let request = agent.request(dialog, method);
    agent.send(dialog, &request);
}

const TOKEN: &str = "the-operator-of-a-simulated-node";
/// A caller's number ends with the index of its call.
const CALLERS: &str = "+3161234";
const RESOURCES: &str = r#"
[[gateway]]
name = "carrier"
targets = ["sip:10.0.1.1"]
networks = ["10.0.1.1"]

[[trunk]]
name = "office"
access.networks = ["10.0.2.1"]

[[group]]
name = "support"
strategy = "longest-idle"

[[flow]]
name = "support"
steps = [{ queue = { targets = ["group:support"] } }]

[[number]]
e164 = "+31201234567"
trunk = "office"
delivery = ["flow:support"]
"#;
