//! DNS and web pages, as a ladder sets them.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use env::BoxFuture;
use node::Resolve;
use simulation::world::services::{Health, Service, Services};
use trunk::locate::{Naptr, RecordKind, Srv};
use trunk::{Answer, Question, Records};

/// The DNS records and web pages that nodes can reach. Every DNS record has a TTL of 2 s.
#[derive(Clone)]
pub struct Internet {
    dns: Arc<Mutex<State>>,
    services: Arc<Services>,
}

#[derive(Default)]
struct State {
    names: BTreeMap<String, Records>,
    is_dns_down: bool,
    /// The latency of a query.
    dns_delay: Duration,
}

impl Internet {
    pub(super) fn new(services: Arc<Services>) -> Internet {
        Internet {
            dns: Arc::default(),
            services,
        }
    }

    /// Replaces the address of a name.
    pub fn host(&self, name: &str, address: &str) {
        self.lock()
            .names
            .entry(name.to_owned())
            .or_default()
            .addresses = vec![address.parse().expect("an address")];
    }

    /// Adds an SRV record.
    pub fn srv(&self, name: &str, (priority, weight): (u16, u16), host: &str, port: u16) {
        let record = Srv {
            priority,
            weight,
            port,
            host: host.to_owned(),
        };
        self.lock()
            .names
            .entry(name.to_owned())
            .or_default()
            .srv
            .push(record);
    }

    /// Adds a NAPTR record that leads to SRV records.
    pub fn naptr(
        &self,
        name: &str,
        (order, preference): (u16, u16),
        service: &str,
        replacement: &str,
    ) {
        let flags = "s".to_owned();
        let service = service.to_owned();
        let replacement = replacement.to_owned();
        let record = Naptr {
            order,
            preference,
            flags,
            service,
            regexp: String::new(),
            replacement,
        };
        self.lock()
            .names
            .entry(name.to_owned())
            .or_default()
            .naptr
            .push(record);
    }

    /// Replaces the NAPTR records of a name with one ENUM record for `pstn:tel`.
    pub fn enum_record(&self, name: &str, regexp: &str) {
        let flags = "u".to_owned();
        let service = "E2U+pstn:tel".to_owned();
        let regexp = regexp.to_owned();
        let record = Naptr {
            order: 10,
            preference: 100,
            flags,
            service,
            regexp,
            replacement: String::new(),
        };
        self.lock().names.entry(name.to_owned()).or_default().naptr = vec![record];
    }

    /// From now on each query times out, as the system's does when its servers are silent.
    pub fn silence_dns(&self) {
        self.stop_dns();
        self.lock().dns_delay = Duration::from_secs(2);
    }

    /// No name server answers from now on.
    pub fn stop_dns(&self) {
        self.lock().is_dns_down = true;
    }

    /// Each page takes this long from now on.
    pub fn delay_pages(&self, delay: Duration) {
        self.services
            .set_health(Service::Lookups, Health::Slow(delay));
    }

    /// The URLs that were fetched since the last call.
    pub fn fetched(&self) -> Vec<String> {
        self.services.take_fetched()
    }

    /// Publishes a page, or with a path a file.
    pub fn page(&self, url: &str, text: &str) {
        self.services.put_page(url, text);
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.dns.lock().expect("no holder of this lock panics")
    }
}

impl Resolve for Internet {
    fn look_up(&self, question: Question) -> BoxFuture<'static, Answer> {
        let state = self.lock();
        let all = state.names.get(&question.name).cloned().unwrap_or_default();
        let mut found = Records::default();
        match question.kind {
            RecordKind::Address | RecordKind::Host => {
                found.addresses = question.name.parse().map_or(all.addresses, |ip| vec![ip])
            }
            RecordKind::Srv => found.srv = all.srv,
            RecordKind::Naptr => found.naptr = all.naptr,
        }
        let answer = if state.is_dns_down {
            Answer::Failed
        } else {
            Answer::Resolved(found, Duration::from_secs(2))
        };
        let delay = state.dns_delay;
        Box::pin(async move {
            if !delay.is_zero() {
                tokio::time::sleep(delay).await;
            }
            answer
        })
    }
}
