//! Calls at each floating home of a cluster at once, held until the test ends them, without media of ours: so that many fit.

use peer::load::LoadArgs;

use crate::held_calls::HeldCalls;
use crate::trio::Trio;

/// As many calls at each of the homes 1 to `homes`.
#[derive(Debug, Clone, Copy)]
pub struct HomeLoad {
    /// Number of homes.
    pub homes: u8,
    /// Calls per home.
    pub each: usize,
    /// New calls a second per home.
    pub rate: f64,
}

/// The calls of a crowd, under way.
#[derive(Debug)]
pub struct Calls {
    home_load: HomeLoad,
    loads: Vec<HeldCalls>,
}

impl HomeLoad {
    /// The cluster's resources: one trunk with a source address per home, and a gateway per home.
    pub fn resources(&self, trio: &Trio) -> String {
        let gateways = (1..=self.homes).map(|home| {
            let at = trio.peer(CALLEES + home);
            let ip = at.ip();
            let prefix = prefix(home);
            format!(
                "[[gateway]]\nname = \"carrier-{home}\"\ntargets = [\"sip:{at}\"]\nnetworks = [\"{ip}/32\"]\n\
                 prefixes = [\"{prefix}\"]\nconcurrent = 100000\n[gateway.media]\nmode = \"direct\"\n\n"
            )
        });
        let networks =
            (1..=self.homes).map(|home| format!("\"{}/32\"", trio.peer(CALLERS + home).ip()));
        let networks = networks.collect::<Vec<_>>().join(", ");
        gateways.collect::<String>()
            + &format!(
                "[[trunk]]\nname = \"office\"\ncaller_ids = [\"+31201234567\"]\n\
                 [trunk.access]\nnetworks = [{networks}]\nauth = [\"address\"]\n\
                 [trunk.limits]\nconcurrent = 100000\nper_minute = 1000000\nper_hour = 10000000\n\
                 [trunk.media]\nmode = \"direct\"\n"
            )
    }

    /// Places the calls and waits until each is answered.
    ///
    /// # Panics
    /// When some are not.
    pub fn call(self, trio: &Trio) -> Calls {
        let load = |home| {
            let args = LoadArgs {
                callee_listen: Some(trio.peer(CALLEES + home)),
                to: format!("{}555", prefix(home)),
                calls: self.each as u64,
                rate: self.rate,
                ..LoadArgs::new(trio.home(home), trio.peer(CALLERS + home))
            };
            HeldCalls::start(args)
        };
        let calls = Calls {
            home_load: self,
            loads: (1..=self.homes).map(load).collect(),
        };
        for load in &calls.loads {
            load.await_answered(self.each as u64);
        }
        trio.await_replication();
        calls
    }

    /// The total number of calls.
    pub fn size(&self) -> usize {
        usize::from(self.homes) * self.each
    }
}

impl Calls {
    /// Hangs up all calls, which must still be up, and waits for one record of each on every node.
    ///
    /// # Panics
    /// When a call or a record is lost.
    pub fn all_complete(self, trio: &Trio) {
        let each = self.home_load.each as u64;
        for load in self.loads {
            let report = load.hang_up();
            println!("{report:?}");
            assert_eq!(
                (report.answered, report.completed),
                (each, each),
                "{:?}",
                report.failed
            );
            assert!(report.failed.is_empty(), "{:?}", report.failed);
        }
        let records = trio.settle(self.home_load.size());
        assert_eq!(records.len(), self.home_load.size(), "one record a call");
        assert!(
            records
                .iter()
                .all(|record| record.status() == 200 && record.answered())
        );
    }
}

fn prefix(home: u8) -> String {
    format!("+4930{home}")
}

const CALLERS: u8 = 20;
const CALLEES: u8 = 30;
