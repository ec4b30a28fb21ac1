//! A tenant transfers one conversation several times by the API, and pauses its recordings.

use tests::ladder::Client;

use super::{Ladder, Leg, Peer, json, seconds};

const CUSTOMER: usize = 0;
const AGENT: usize = 1;
const COLLEAGUE: usize = 2;
/// Its trunk is another tenant's.
const PARTNER: usize = 3;
const NUMBERS: [&str; 4] = [
    "+31612345678",
    "+31201110001",
    "+31201110002",
    "+31201110003",
];
const ADDRESSES: [&str; 4] = ["198.51.100.1", "192.0.2.1", "192.0.2.2", "192.0.2.3"];
const HERTZ: [f64; 4] = [440.0, 700.0, 1_100.0, 1_500.0];

const RESOURCES: &str = "
    tenant = [{ name = 'shop' }, { name = 'partner' }]
    gateway = [{ name = 'carrier', targets = ['sip:198.51.100.1'], networks = ['198.51.100.1/32'] }]
    number = [{ e164 = '+31201110001', trunk = 'shop', delivery = ['sip:192.0.2.1'] },
              { e164 = '+31201110002', trunk = 'shop', delivery = ['sip:192.0.2.2'] },
              { e164 = '+31201110003', trunk = 'partner', delivery = ['sip:192.0.2.3'] }]
    [[trunk]]
    name = 'shop'
    tenant = 'shop'
    recording.file = 'wav'
    default_caller_id = '+31201110001'
    access.networks = ['192.0.2.1/32']
    [[trunk]]
    name = 'partner'
    tenant = 'partner'
    recording.file = 'wav'
    default_caller_id = '+31201110003'
    access.networks = ['192.0.2.3/32']";

/// The four parties, and a client with a token of `shop`.
struct Centre<'a> {
    ladder: &'a Ladder,
    peers: [Peer<'a>; 4],
    shop: Client<'a>,
}

impl<'a> Centre<'a> {
    fn new(ladder: &'a Ladder) -> Centre<'a> {
        let peers = std::array::from_fn(|party| ladder.udp(ADDRESSES[party]).named(NUMBERS[party]));
        Centre {
            ladder,
            peers,
            shop: ladder.api().for_tenant("shop"),
        }
    }

    /// Returns the target's leg.
    fn transfer(&self, id: &str, customer: Leg<'_>, leaving: Leg<'_>, target: usize) -> Leg<'a> {
        self.shop
            .order(id, "transfer", &json!({ "to": NUMBERS[target] }));
        let leg = self.answer(target);
        leaving.receives("BYE").responds(200);
        self.talk(customer, leg, target);
        leg
    }

    fn answer(&self, party: usize) -> Leg<'a> {
        self.peers[party].is_called().responds(200).receives("ACK")
    }

    fn talk(&self, customer: Leg<'_>, leg: Leg<'_>, party: usize) {
        self.ladder.wait(seconds(1));
        customer.sends_tone(HERTZ[CUSTOMER], 1_000).packets();
        leg.sends_tone(HERTZ[party], 1_000);
        customer.received_audio().has(HERTZ[party], 900);
    }

    /// Pauses or resumes. With the response, every recording has this state.
    fn set_recording(&self, id: &str, action: &str, expected: &str) {
        self.shop
            .order(id, "recording", &json!({ "action": action }));
        let states = self.ladder.api().of_calls("recording");
        assert!(
            !states.is_empty() && states.iter().all(|state| state == expected),
            "{action}: {states:?}"
        );
    }

    /// The parties whose audio is in a tenant's files, of which there are at least `count`.
    fn recorded(&self, tenant: &str, count: usize) -> Vec<usize> {
        let files = self.ladder.recordings(tenant);
        assert!(files.len() >= count, "{} files", files.len());
        (0..4)
            .filter(|party| {
                files
                    .iter()
                    .flatten()
                    .any(|track| track.tone_ms(HERTZ[*party]) > 0)
            })
            .collect()
    }
}

#[test]
fn a_pause_lasts_through_transfers_and_spares_another_tenant() {
    let ladder = Ladder::new(1, RESOURCES);
    let centre = Centre::new(&ladder);
    let customer = centre.peers[CUSTOMER].calls(NUMBERS[AGENT]);
    let agent = centre.peers[AGENT].answers(customer);
    centre.talk(customer, agent, AGENT);
    let id = centre.shop.only_call();
    centre.set_recording(&id, "pause", "paused");
    let colleague = centre.transfer(&id, customer, agent, COLLEAGUE);
    let partner = centre.transfer(&id, customer, colleague, PARTNER);
    centre
        .shop
        .order(&id, "recording", &json!({ "action": "pause" }));
    assert!(
        ladder
            .api()
            .of_calls("recording")
            .contains(&"on".to_owned())
    );
    customer.hangs_up_on(partner);
    assert_eq!(centre.recorded("shop", 2), [CUSTOMER, AGENT]);
    assert_eq!(centre.recorded("partner", 1), [CUSTOMER, PARTNER]);
    assert!(ladder.api().of_calls("id").is_empty() && !ladder.records().is_empty());
}

#[test]
fn outgoing_and_placed_calls_keep_the_customer_and_pause_by_any_id() {
    for is_placed in [false, true] {
        let ladder = Ladder::new(1, RESOURCES);
        let centre = Centre::new(&ladder);
        let (customer, agent, id) = if is_placed {
            let wanted =
                json!({ "trunk": "shop", "from": NUMBERS[CUSTOMER], "to": NUMBERS[AGENT] });
            let placed = centre.shop.with_key("one").post("/v1/calls", &wanted);
            (
                centre.answer(CUSTOMER),
                centre.answer(AGENT),
                placed["id"].as_str().expect("an id").to_owned(),
            )
        } else {
            let agent = centre.peers[AGENT].calls(NUMBERS[CUSTOMER]);
            (
                centre.peers[CUSTOMER].answers(agent),
                agent,
                centre.shop.only_call(),
            )
        };
        centre.talk(customer, agent, AGENT);
        let colleague = centre.transfer(&id, customer, agent, COLLEAGUE);
        assert_eq!(
            ladder.api().of_calls("recording").len(),
            2,
            "the first recording continues"
        );
        for any in ladder.api().of_calls("id") {
            centre.set_recording(&any, "pause", "paused");
            centre.set_recording(&any, "resume", "on");
        }
        centre.transfer(&id, customer, colleague, AGENT);
    }
}
