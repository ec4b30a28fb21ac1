//! The resource file of a tenant, as an operator would write it from the manual, and its prompts and web pages.

use std::time::Duration;

use super::oracle::Rate;
use crate::parties::tone::Tone;
use crate::parties::{Hosts, PASSWORD, codecs};
use crate::world::plan::numbers::{Number, Party};
use crate::world::plan::script::{Feature, Features, RING};
use crate::world::plan::{Device, resale};
use crate::world::services::Services;

/// The route from one of the tenant's numbers to a person.
pub(super) struct Delivery<'a> {
    hosts: &'a Hosts,
    pub number: Number,
    pub features: &'a Features,
}

impl<'a> Delivery<'a> {
    /// Those of all conversations of a tenant.
    pub fn all(hosts: &'a Hosts) -> impl Iterator<Item = Delivery<'a>> {
        hosts.script.conversations.iter().flat_map(move |script| {
            script
                .routes()
                .enumerate()
                .map(move |(route, features)| Delivery::new(hosts, script.id, route, features))
        })
    }

    pub const fn new(
        hosts: &'a Hosts,
        conversation: u8,
        route: usize,
        features: &'a Features,
    ) -> Delivery<'a> {
        Delivery {
            hosts,
            number: Number::new(conversation, Party::Staff, route),
            features,
        }
    }

    /// The name of its flow, if it needs one.
    pub fn flow(&self) -> Option<String> {
        let has_flow = self.features.has_any(&Feature::OF_FLOWS);
        has_flow.then(|| format!("flow{}-{}", self.number.conversation, self.number.route))
    }

    /// The name of its agent and of that agent's group, if its person is one.
    pub fn agent(&self) -> Option<String> {
        let Number {
            conversation,
            route,
            ..
        } = self.number;
        self.features
            .has(Feature::Agent)
            .then(|| format!("{}-agent{conversation}-{route}", self.hosts.name()))
    }

    /// The number that a telephone dials for it.
    pub fn dialled(&self) -> Number {
        self.number_of(if self.features.has(Feature::External) {
            Party::External
        } else {
            Party::Staff
        })
    }

    /// The target that the API is given for it.
    pub fn target(&self) -> String {
        match self.flow() {
            Some(flow) if self.lookup().is_none() => format!("flow:{flow}"),
            _ => self.dialled().to_string(),
        }
    }

    /// Whether its person is called at the trunk's account. Such an INVITE names no route, so a flow from which the API may
    /// take the caller leaves the account to the API's target.
    pub fn calls_account(&self) -> bool {
        let mut scripts = self.hosts.script.conversations.iter();
        let script = scripts
            .find(|script| script.id == self.number.conversation)
            .expect("it is the tenant's");
        self.hosts.is_registered()
            && !self
                .features
                .has_any(&[Feature::Forward, Feature::Redirect, Feature::External])
            && !(self.flow().is_some() && script.has_api_transfer_after(self.number.route))
    }

    fn lookup(&self) -> Option<String> {
        let has_lookup = self
            .features
            .has_any(&[Feature::Lookup, Feature::LookupFails]);
        has_lookup.then(|| format!("https://crm.example.com/{}", self.number))
    }

    fn targets(&self) -> Vec<String> {
        self.flow()
            .map_or_else(|| self.hunt(), |flow| vec![format!("flow:{flow}")])
    }

    /// Its addresses, with an agent's group in place of the last.
    fn hunt(&self) -> Vec<String> {
        let mut targets = self.addresses();
        if let Some(name) = self.agent() {
            targets.pop();
            targets.push(format!("group:{name}"));
        }
        targets
    }

    /// The person, behind the targets that don't take the call.
    fn addresses(&self) -> Vec<String> {
        let has = |feature| self.features.has(feature);
        let mut targets = Vec::new();
        if has(Feature::Schedule) {
            targets.push(format!(
                "{} outside {}",
                self.at_pbx(Party::Forbidden),
                self.hosts.name()
            ));
        }
        if has(Feature::Failover) {
            targets.push(self.at_pbx(Party::Broken));
        }
        if has(Feature::Absent) && !has(Feature::Overflow) {
            targets.push(self.at_pbx(Party::Absent));
        }
        if has(Feature::Forward) {
            targets.extend(
                [Party::Forbidden, Party::External]
                    .map(|party| format!("number:{}", self.number_of(party))),
            );
        } else if has(Feature::Redirect) {
            targets.push(self.at_pbx(Party::Moved));
        } else if self.calls_account() {
            targets.push("account:1".to_owned());
            if self.hosts.has(Feature::SecondAccount) {
                targets.push("account:2".to_owned());
            }
        } else {
            targets.push(self.at_pbx(Party::Staff));
        }
        targets
    }

    fn steps(&self) -> String {
        let has = |feature| self.features.has(feature);
        let mut steps = String::new();
        if has(Feature::MissingPrompt) {
            steps += "{ play = 'missing.wav' }, ";
        }
        if has(Feature::Menu) {
            steps += "{ play = 'first.wav' }, { play = 'second.wav' }, { gather = { timeout = '60s', '1' = 'next' } }, ";
        }
        if has(Feature::Bot) || has(Feature::BotFails) {
            steps += &format!(
                "{{ connect = 'stream:wss://bot.example.com/{}' }}, ",
                self.number
            );
        }
        let hunt = self.hunt();
        // The announcement is the same file as the music, so the checks of audio expect one tone.
        let queue =
            "queue = { music = 'music.wav', announce = 'music.wav', every = '6s', retry = '1s'";
        let last = if has(Feature::Overflow) {
            let agent = self.at_pbx(if has(Feature::Absent) {
                Party::Absent
            } else {
                Party::Busy
            });
            format!(
                "{queue}, targets = ['{agent}'], max_wait = '{}s', overflow = {hunt:?} }}",
                WAIT_MAX.as_secs()
            )
        } else if has(Feature::Queue) {
            format!(
                "{queue}, targets = {hunt:?}, ring = '{}s' }}",
                RING.as_secs()
            )
        } else {
            format!(
                "connect = {{ targets = {hunt:?}, ring = '{}s' }}",
                RING.as_secs()
            )
        };
        format!("[{steps}{{ {last} }}, {{ hangup = {{}} }}]")
    }

    fn toml(&self) -> String {
        let lookup = self.lookup().map(|url| format!("lookup:{url}"));
        let delivery: Vec<String> = lookup.into_iter().chain(self.targets()).collect();
        let flow = self
            .flow()
            .map(|flow| format!("[[flow]]\nname = '{flow}'\nsteps = {}\n", self.steps()));
        let number = format!(
            "[[number]]\ne164 = '{}'\ntrunk = '{}'\ndelivery = {delivery:?}\n",
            self.number,
            self.hosts.name()
        );
        number + &flow.unwrap_or_default() + &self.agent_toml().unwrap_or_default()
    }

    /// All persons of a registered PBX use its account, whose calls would be the agent's own without this member.
    pub fn pbx_member(&self) -> Option<String> {
        let name = self.agent()?;
        let is_account = self.addresses().pop()?.starts_with("account:");
        is_account.then(|| format!("{name}-pbx"))
    }

    fn agent_toml(&self) -> Option<String> {
        let name = self.agent()?;
        let tenant = self.hosts.name();
        let target = self.addresses().pop().expect("the person is the last");
        let pbx = self.pbx_member().map_or_else(String::new, |pbx| {
            format!("[[member]]\nname = '{pbx}'\ntrunk = '{tenant}'\ntarget = '{target}'\n")
        });
        Some(format!(
            "{pbx}[[group]]\nname = '{name}'\ntenant = '{tenant}'\n\
             [[member]]\nname = '{name}'\ntrunk = '{tenant}'\ntarget = '{target}'\n\
             groups = ['{name}']\nagent = true\nretry = '1s'\n"
        ))
    }

    const fn number_of(&self, party: Party) -> Number {
        Number {
            party,
            ..self.number
        }
    }

    fn at_pbx(&self, party: Party) -> String {
        self.hosts
            .uri(Device::Pbx, &self.number_of(party).to_string())
    }
}

/// All resources of a tenant.
pub(super) fn file(hosts: &Hosts, is_repriced: bool) -> String {
    let name = hosts.name();
    let mut text = format!(
        "[[schedule]]\nname = '{name}'\ntenant = '{name}'\ntime_zone = 'UTC'\n[[tenant]]\nname = '{name}'\n"
    );
    if hosts.has(Feature::Prepaid) {
        text += "credit = '0'\n";
    }
    if hosts.has(Feature::Cap) {
        text += &format!("cap_per_day = '{}'\n", amount(CAP));
    }
    text += &tariff(hosts, is_repriced);
    text += &trunk(hosts);
    text += &gateway(
        hosts,
        [Device::Carrier, Device::BrokenCarrier],
        &[Party::Customer],
    );
    text += &gateway(
        hosts,
        [Device::SecondCarrier, Device::BrokenSecondCarrier],
        &[Party::External, Party::Forbidden],
    );
    text + &Delivery::all(hosts)
        .map(|delivery| delivery.toml())
        .collect::<String>()
}

/// Publishes the prompts, and the answers of a tenant's look-ups.
pub(super) fn publish(hosts: &Hosts, services: &Services) {
    let menu = |first: u8| {
        [first, first + 1]
            .map(|part| Tone::Menu(part).samples(MENU_PART))
            .concat()
    };
    services.put_prompt("first.wav", menu(0));
    services.put_prompt("second.wav", menu(2));
    services.put_prompt("music.wav", Tone::Music.samples(Duration::from_secs(2)));
    services.put_prompt(
        "prompt.wav",
        Tone::Prompt.samples(Duration::from_millis(600)),
    );
    for delivery in Delivery::all(hosts).filter(|delivery| delivery.features.has(Feature::Lookup)) {
        let answer = serde_json::json!({ "targets": delivery.targets() });
        services.put_page(
            &delivery.lookup().expect("it has a look-up"),
            &answer.to_string(),
        );
    }
}

/// The number that the trunk presents in place of a foreign one.
pub(super) fn main_number(hosts: &Hosts) -> String {
    format!("+3120555010{}", hosts.index)
}

/// Millionths as a decimal number.
pub(super) fn amount(millionths: u64) -> String {
    format!("{}.{:06}", millionths / 1_000_000, millionths % 1_000_000)
}

fn tariff(hosts: &Hosts, is_repriced: bool) -> String {
    let rate = |prefix: &str, rate: Rate| {
        let per_minute = amount(60 * Rate::per_second(is_repriced));
        let is_incoming = rate == Rate::Incoming;
        if hosts.has(Feature::Resold) {
            let keys = format!("prefix = '{prefix}', incoming = {is_incoming}");
            return resale::rates(
                &hosts.name(),
                &keys,
                rate.setup(),
                Rate::per_second(is_repriced),
                rate.minimum(),
            );
        }
        format!(
            "{{ prefix = '{prefix}', incoming = {is_incoming}, setup = '{}', per_minute = '{per_minute}' }}",
            amount(rate.setup())
        )
    };
    let mut rates = vec!["{ prefix = '+31', per_minute = '0' }".to_owned()];
    // The base of a resold tariff always has an incoming rate, which only a toll-free trunk inherits.
    if hosts.has(Feature::TollFree) || hosts.has(Feature::Resold) {
        rates.push(rate("+31", Rate::Incoming));
    }
    for party in [Party::Customer, Party::External] {
        rates.extend(
            prefixes(hosts, &[party])
                .iter()
                .map(|prefix| rate(prefix, Rate::Outgoing)),
        );
        rates.push(rate(&Number::ported(party), Rate::Ported));
    }
    if hosts.has(Feature::Resold) {
        let keys = format!("inherit_incoming = {}\n", hosts.has(Feature::TollFree));
        return resale::toml(&hosts.name(), &rates.join(", "), &keys);
    }
    format!(
        "[[tariff]]\nname = '{}'\ncurrency = 'EUR'\nincrements = [1, 1]\nrates = [{}]\n",
        hosts.name(),
        rates.join(", ")
    )
}

fn trunk(hosts: &Hosts) -> String {
    let name = hosts.name();
    let number = main_number(hosts);
    // A tenant's token may name only the flows that this number has.
    let flows: Vec<String> = Delivery::all(hosts)
        .filter_map(|delivery| Some(format!("flow:{}", delivery.flow()?)))
        .collect();
    let networks =
        [Device::Pbx, Device::SecondBinding].map(|device| hosts.address(device).ip().to_string());
    let mut text = format!(
        "[[number]]\ne164 = '{number}'\ntrunk = '{name}'\ndelivery = {flows:?}\n\
         [[trunk]]\nname = '{name}'\ntenant = '{name}'\ntariff = '{name}'\ndefault_caller_id = '{number}'\n\
         access.networks = {networks:?}\nredirect = {{ follow = true, trusted = {networks:?} }}\n\
         destinations.deny_prefixes = {:?}\nlimits.concurrent = {}\n",
        prefixes(hosts, &[Party::Forbidden]),
        if hosts.has(Feature::OneChannel) {
            1
        } else {
            50
        },
    );
    if let Some(limit) = hosts.script.paid_legs {
        text += &format!("limits.paid_legs = {limit}\n");
    }
    text += &party_settings(hosts.features(Device::Pbx));
    let recorder = recorders(hosts);
    let mut accounts = [Device::SecondBinding, Device::Pbx]
        .map(|device| hosts.user(device))
        .map(|user| format!("{{ username = '{user}', password = '{PASSWORD}' }}"))
        .to_vec();
    accounts.dedup();
    let account = format!("account = [{}]", accounts.join(", "));
    let lines: [(&[Feature], &str); 8] = [
        (&[Feature::Direct], "media.mode = 'direct'"),
        (&[Feature::Digest], "access.auth = ['digest']"),
        (&[Feature::Bindings], "access.bindings = 2"),
        (
            &[
                Feature::Digest,
                Feature::Registered,
                Feature::Bindings,
                Feature::SecondAccount,
                Feature::BehindNat,
            ],
            &account,
        ),
        (
            &[Feature::File, Feature::Required],
            "recording.file = 'wav'",
        ),
        (&[Feature::Required], "recording.required = true"),
        (&[Feature::Siprec], &recorder),
        (&[Feature::PassRefer], "transfer.mode = 'pass'"),
    ];
    for (features, line) in lines {
        if hosts.script.trunk.has_any(features) {
            text += &format!("{line}\n");
        }
    }
    text
}

fn gateway(hosts: &Hosts, [device, broken]: [Device; 2], parties: &[Party]) -> String {
    let tenant = hosts.name();
    let name = format!("{tenant}-carrier{}", device as usize);
    let features = hosts.features(device);
    let mut targets = vec![hosts.uri(device, "")];
    if features.has(Feature::CarrierFailover) {
        targets.insert(0, hosts.uri(broken, ""));
    }
    let mut prefixes = prefixes(hosts, parties);
    prefixes.push(Number::ported(parties[0]));
    let mut route = format!(
        "[[route]]\nname = '{name}'\ntenant = '{tenant}'\nprefixes = {prefixes:?}\ngateways = ['{name}']\n"
    );
    if features.has(Feature::Portability) {
        route += &format!(
            "portability.servers = ['{}']\n",
            hosts.uri(Device::Portability, "")
        );
    }
    if device == Device::Carrier {
        prefixes.push("112".to_owned());
    }
    let address = hosts.address(device).ip();
    let mode = if hosts.has(Feature::Direct) {
        "direct"
    } else {
        "anchored"
    };
    let mut settings = party_settings(features);
    if features.has(Feature::Registrar) {
        settings += &format!(
            "register = true\naccount = [{{ username = '{name}', password = '{PASSWORD}' }}]\n"
        );
    }
    format!(
        "{route}[[gateway]]\nname = '{name}'\ntenant = '{tenant}'\ntargets = {targets:?}\nprefixes = {prefixes:?}\n\
         networks = ['{address}']\noutbound.number_parameters = ['npdi', 'rn']\nmedia.mode = '{mode}'\n{settings}"
    )
}

/// The keys of a trunk for its recorders.
fn recorders(hosts: &Hosts) -> String {
    let host = hosts.address(Device::Recorder).ip();
    let mut uris = vec![hosts.uri(Device::Recorder, "")];
    if hosts.has(Feature::DeadRecorder) {
        uris.insert(0, format!("sip:{host}:5999;transport=tcp"));
    }
    let mut keys = format!("recording.siprec = {uris:?}");
    if hosts.has(Feature::RecorderChallenges) {
        keys += &format!(
            "\nsiprec_credentials = {{ username = 'recorder-{host}', password = '{PASSWORD}' }}"
        );
    }
    keys
}

fn party_settings(features: &Features) -> String {
    let codecs: Vec<String> = codecs(features)
        .iter()
        .map(|codec| format!("{codec:?}").to_uppercase().replace("OPUS", "opus"))
        .collect();
    let mut text = format!(
        "access.methods = ['INVITE', 'BYE', 'REGISTER', 'OPTIONS', 'UPDATE', 'INFO', 'REFER', 'NOTIFY']\nmedia.codecs = {codecs:?}\n"
    );
    if features.has_any(&[Feature::SessionTimer, Feature::DialogCheck]) {
        text += "timers.session_expires = 90\n";
    }
    for (feature, line) in [
        (Feature::Info, "media.dtmf = 'info'\n"),
        (Feature::Inband, "media.dtmf = 'inband'\n"),
        (Feature::Srtp, "media.srtp = 'required'\n"),
        (Feature::DialogCheck, "timers.dialog_check = 'always'\n"),
    ] {
        if features.has(feature) {
            text += line;
        }
    }
    text
}

fn prefixes(hosts: &Hosts, parties: &[Party]) -> Vec<String> {
    let scripts = hosts.script.conversations.iter();
    scripts
        .flat_map(|script| {
            parties
                .iter()
                .map(|party| Number::prefix(script.id, *party))
        })
        .collect()
}

/// The length of each of a menu's four tones.
pub(super) const MENU_PART: Duration = Duration::from_millis(1_500);
/// The wait after which a queue overflows.
pub(super) const WAIT_MAX: Duration = Duration::from_secs(4);
/// The spending cap, in millionths.
pub(super) const CAP: u64 = 3_500_000;
/// The credit of a prepaid tenant, in millionths.
pub(super) const PAYMENT: u64 = 100_000_000;
