//! Runs the commands of the pages that set up a cluster, scale it out and add agents, each on the machine that its
//! first line names.

use std::fs;

use peer::load::LoadArgs;
use serde_json::Value;
use tests::held_calls::HeldCalls;
use tests::machines::{MACHINES, Machines, join_token};
use tests::{source, wait};

/// Audio is identified by its run, so both ends share one.
const RUN: u32 = 1;

struct Site {
    machines: Machines,
    /// The `export` lines that each machine's shell has run.
    exports: [String; 3],
    /// The same for the PBX's machine, once it plays the carrier too.
    test_machine: Option<String>,
}

impl Site {
    fn new(is_cloud: bool) -> Site {
        Site {
            machines: Machines::new(is_cloud),
            exports: Default::default(),
            test_machine: None,
        }
    }

    /// Runs the blocks of these sections of a page, and gives what they print.
    fn run(&mut self, page: &str, sections: &[&str]) -> String {
        let page = fs::read_to_string(source::root().join(format!("docs/{page}.md")))
            .expect("the page is there");
        let mut printed = String::new();
        for title in sections {
            let section = page
                .split("\n## ")
                .find(|section| section.starts_with(title))
                .expect("the page has that section");
            for block in section
                .split("```sh\n")
                .skip(1)
                .filter_map(|block| block.split("```").next())
            {
                let machines = match block.lines().next().unwrap_or_default() {
                    "# on each machine" | "# on each machine, with its number" => vec![0, 1, 2],
                    "# on machine 1" => vec![0],
                    "# on machine 2" => vec![1],
                    "# on machine 3" => vec![2],
                    "# on machines 2 and 3" => vec![1, 2],
                    "# on the holder" => vec![self.holder(0).expect("the home is held")],
                    // Any node accepts any command.
                    first if !first.starts_with("# on ") => vec![0],
                    first => {
                        assert_eq!(first, "# on the PBX's machine");
                        printed += &self.run_on_pbx(block);
                        if block.contains("banyan load") {
                            self.await_a_cdr();
                        }
                        continue;
                    }
                };
                for at in machines {
                    let mut block = block.replace("ID=1", &format!("ID={}", at + 1));
                    if let Some(token) = join_token(&printed) {
                        block = block.replace("join TOKEN", &format!("join {token}"));
                    }
                    printed += &self
                        .machines
                        .sh(MACHINES[at], &format!("{}{block}", self.exports[at]));
                    self.exports[at] += &exports(&block);
                }
            }
        }
        printed
    }

    /// The index of the machine that holds the virtual IP, according to the machine `asked`.
    fn holder(&self, asked: usize) -> Option<usize> {
        let homes = self.machines.items(MACHINES[asked], "homes");
        let home = homes.iter().find(|home| home["name"] == "sip")?;
        Some(home["holder"].as_u64()? as usize - 1)
    }

    /// A carrier that answers this many calls, with the audio of a run or without any.
    fn carrier(&self, calls: u64, run: Option<u32>) -> HeldCalls {
        let at = "198.51.100.20:5060".parse().expect("an address");
        let args = LoadArgs {
            calls: 0,
            awaits: calls,
            run,
            media: run.is_some(),
            ..LoadArgs::new(at, at)
        };
        HeldCalls::start_on(&self.machines.net, "carrier", args)
    }

    /// Lets the PBX call the carrier through the virtual IP, and waits until the calls are answered and have audio.
    fn dial(&self, calls: u64, run: u32) -> HeldCalls {
        let args = LoadArgs {
            calls,
            media: true,
            run: Some(run),
            from: "+31201234567".into(),
            to: "+31612345678".into(),
            ..LoadArgs::new(
                "192.0.2.10:5060".parse().expect("an address"),
                "198.51.100.30:5060".parse().expect("an address"),
            )
        };
        let caller = HeldCalls::start_on(&self.machines.net, "pbx", args);
        caller.await_answered(calls);
        caller.await_audio(calls as usize, 10);
        caller
    }

    /// Waits for this many CDRs.
    fn records(&self, count: usize) -> Vec<Value> {
        let records = || self.machines.items(MACHINES[0], "cdrs");
        wait::until("the calls have their CDRs", || records().len() == count);
        records()
    }

    /// Places calls, and checks that another node than the holder carries some. `earlier` calls have ended before.
    fn check_spreading(&self, earlier: usize) {
        // The holder keeps a fifth of the calls, so it keeps all of these once in ten million runs.
        const CALLS: usize = 10;
        let holder = self.holder(0).expect("the home is held");
        wait::until("the holder knows that the others have room", || {
            let nodes = self.machines.items(MACHINES[holder], "nodes");
            nodes.iter().all(|node| node["room"].as_u64() > Some(0))
        });
        // An earlier call's run would repeat its Call-ID.
        let run = RUN + 1;
        let carrier = self.carrier(CALLS as u64, Some(run));
        assert!(self.dial(CALLS as u64, run).hang_up().is_good());
        assert!(carrier.finish().is_good());
        let records = self.records(earlier + CALLS);
        let nodes: Vec<u64> = records[earlier..]
            .iter()
            .map(|record| record["node_start"].as_u64().expect("an id"))
            .collect();
        assert!(nodes.iter().any(|id| *id != holder as u64 + 1), "{nodes:?}");
    }

    /// Gives the carrier's address to the PBX's machine.
    fn use_test_machine(&mut self) {
        self.machines.sh("carrier", "ip address flush dev eth0");
        self.test_machine = Some(String::new());
        self.run("start/production", &["A test machine"]);
    }

    /// Runs a block of the PBX's machine. Unless that is a test machine, the carrier answers one call.
    fn run_on_pbx(&mut self, block: &str) -> String {
        if let Some(exported) = &mut self.test_machine {
            let printed = self.machines.sh("pbx", &format!("{exported}{block}"));
            *exported += &exports(block);
            return printed;
        }
        let carrier = self.carrier(1, None);
        let printed = self.machines.sh("pbx", block);
        assert!(carrier.finish().is_good());
        printed
    }

    fn await_a_cdr(&self) {
        for machine in MACHINES {
            self.machines.sh(
                machine,
                "until banyan get cdrs -o json | grep -q sip_status; do sleep 0.5; done",
            );
        }
    }

    fn first_call(&mut self) {
        let printed = self.run("start/production", &["The result", "The first call"]);
        assert!(
            printed.contains("INVITE") && printed.contains("BYE"),
            "{printed}"
        );
        let records = self.machines.items(MACHINES[0], "cdrs");
        assert_eq!(records.len(), 1, "{records:?}");
        assert_eq!(records[0]["sip_status"], 200);
    }

    fn keeps_floating(&self) -> [bool; 3] {
        MACHINES.map(|machine| {
            self.machines
                .sh(machine, "cat /etc/banyan/node.toml")
                .contains("keep-floating")
        })
    }
}

/// The lines of a block that last in its shell.
fn exports(block: &str) -> String {
    let lines = block.split_inclusive('\n');
    lines.filter(|line| line.starts_with("export ")).collect()
}

#[test]
fn the_production_page_leads_to_a_call_that_survives_its_node() {
    let mut site = Site::new(false);
    site.run("start/production", &["Install"]);
    site.run("start/firewall", &["Rules for nftables"]);
    let printed = site.run("start/production", &["On bare metal"]);
    assert!(
        printed.contains("Node 2 has joined as a learner"),
        "{printed}"
    );
    assert_eq!(site.keeps_floating(), [true; 3]);
    site.first_call();
    assert_eq!(site.machines.voters(), 3);
    let printed = site.run("start/production", &["Backups", "Monitoring"]);
    assert!(printed.contains("banyan_calls"), "{printed}");

    let carrier = site.carrier(1, Some(RUN));
    let pbx = site.dial(1, RUN);
    let killed = site.holder(0).unwrap();
    site.run("start/production", &["A takeover"]);
    pbx.await_audio(1, 25);
    carrier.await_audio(1, 10);
    wait::until("another node holds the virtual IP", || {
        site.holder((killed + 1) % 3)
            .is_some_and(|holder| holder != killed)
    });
    assert!(pbx.hang_up().is_good());
    assert!(carrier.finish().is_good());
}

#[test]
fn the_production_page_leads_to_a_first_call_behind_a_clouds_nat() {
    let mut site = Site::new(true);
    site.run("start/production", &["Install"]);
    site.run("start/firewall", &["Rules for nftables"]);
    site.run("start/cloud", &["Create the cluster"]);
    assert_eq!(site.keeps_floating(), [false; 3]);
    site.first_call();
}

#[test]
fn the_scale_out_page_spreads_the_calls_of_a_new_cluster() {
    let mut site = Site::new(false);
    site.run("start/production", &["Install"]);
    let printed = site.run("operate/scale-out", &["A new cluster"]);
    assert!(!printed.contains("standby"), "{printed}");
    for machine in MACHINES {
        let line = site
            .machines
            .sh(machine, "grep '^spread' /etc/banyan/node.toml");
        assert!(line.contains("spread = \"nodes\""), "{line}");
        let checked = site
            .machines
            .sh(machine, "banyan check /etc/banyan/node.toml");
        assert!(!checked.contains("warning"), "{checked}");
    }
    wait::until("the doctor lists the media address of each node", || {
        let printed = site.machines.sh(MACHINES[0], "banyan doctor || true");
        printed.contains("192.0.2.10, 192.0.2.11, 192.0.2.12, 192.0.2.13, UDP ports 10000-19999")
    });
    site.first_call();
    site.check_spreading(1);
}

#[test]
fn the_scale_out_page_changes_a_running_cluster_and_keeps_its_call() {
    let mut site = Site::new(false);
    site.run("start/production", &["Install", "On bare metal"]);
    site.first_call();
    let carrier = site.carrier(1, Some(RUN));
    let pbx = site.dial(1, RUN);

    site.run("operate/scale-out", &["A running cluster"]);
    pbx.await_audio(1, 10);
    carrier.await_audio(1, 10);
    assert!(pbx.hang_up().is_good());
    assert!(carrier.finish().is_good());
    site.check_spreading(2);
}

#[test]
fn the_agents_page_leads_to_a_call_that_an_agent_answers() {
    let mut site = Site::new(false);
    site.run("start/production", &["Install", "On bare metal"]);
    site.use_test_machine();
    site.first_call();
    site.run("start/production", &["Monitoring"]);
    site.run("calls/agents", &["Add an agent", "Import a list", "Log in"]);
    let listed = site
        .machines
        .sh(MACHINES[1], "banyan member list --group support");
    for (agent, activity) in [("anna ", "paused"), ("ana-nunez ", "logged-out")] {
        let row = listed.lines().find(|row| row.starts_with(agent));
        assert!(row.is_some_and(|row| row.contains(activity)), "{listed}");
    }

    // Only Ben has a telephone: his extension at the PBX.
    let printed = site.run("calls/agents", &["Call the queue"]);
    assert!(
        printed.contains("account:anna is not reachable: see `banyan get registrations`"),
        "{printed}"
    );
    assert_eq!(site.records(2)[1]["answered_by"], "ben");
    let days = site.run("calls/agents", &["An agent's day"]);
    assert!(days.contains("ben,"), "{days}");
}

#[test]
fn node_files_written_by_hand_found_a_cluster() {
    let mut site = Site::new(false);
    site.run("start/by-hand", &["Install", "The node file", "Start"]);
    assert_eq!(site.machines.voters(), 3);
}

#[test]
fn node_files_written_by_hand_grow_one_node_to_three() {
    let mut site = Site::new(false);
    let printed = site.run(
        "start/by-hand",
        &["Install", "The node file", "From one node to three"],
    );
    assert!(printed.contains("node 2 joined and votes"), "{printed}");
    assert!(printed.contains("node-3"), "{printed}");
    assert_eq!(site.machines.voters(), 3);
}
