//! Logs the homes whose media ports are used up, with the key that widens their range.

use std::collections::BTreeMap;
use std::time::Duration;

use call::HomeId;
use machine::Instant;

use crate::site::Site;
use crate::site::home::Homes;

/// The times at which homes were last logged.
#[derive(Default)]
pub(crate) struct PortShortages(BTreeMap<HomeId, Instant>);

impl PortShortages {
    /// Logs each home that has no ports for a new call. It is called periodically.
    pub(crate) fn log(&mut self, site: &Site, homes: &Homes) {
        let now = site.now();
        self.0.retain(|_, at| now.since(*at) < REPEAT);
        for home in homes.all() {
            if home.ports.room() > 0 || self.0.contains_key(&home.id) {
                continue;
            }
            self.0.insert(home.id, now);
            let key = if site.config.is_own(home.media) {
                "media.ports".to_owned()
            } else {
                format!("media_ports of home {}", home.name)
            };
            tracing::warn!(home = %home.name, "no media ports are free, so new calls get 503: widen {key}");
        }
    }
}

/// The time after which a lasting shortage is logged again.
const REPEAT: Duration = Duration::from_secs(60);
