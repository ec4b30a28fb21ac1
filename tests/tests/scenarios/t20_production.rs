//! Runs the commands of docs/start/production.md, each on the machine that its first line names.
//!
//! The machines are network namespaces with a directory each. Scripts stand in for `apt`, `chown`, `scp`, `systemctl`
//! and `aws`.

use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};

use peer::load::LoadArgs;
use tempfile::TempDir;
use tests::held_calls::HeldCalls;
use tests::netns::Net;
use tests::{lane, node, source, wait};

const MACHINES: [&str; 3] = ["machine-1", "machine-2", "machine-3"];

/// It adds the settings for a busy machine to the page's node file.
const SYSTEMCTL: &str = r#"
case $* in *restart*) ;; *) exit 0 ;; esac
{ sed "/^\[cluster]/a detect = '$DETECT'" $HOME/etc/banyan/node.toml; echo "$OVERLOAD"; } > $HOME/etc/banyan/running.toml
banyan server --config $HOME/etc/banyan/running.toml > $HOME/log 2>&1 &
case $* in *--no-block*) exit 0 ;; esac
until curl --fail --silent http://$NET.1$ID:8080/readyz; do sleep 0.2; done"#;

struct Site {
    /// Dropped first: it kills the servers.
    net: Net,
    dir: TempDir,
    /// The `export` lines that each machine's shell has run.
    exports: [String; 3],
}

impl Site {
    fn new(inside: &str, is_cloud: bool) -> Site {
        let net = Net::build(&[MACHINES.as_slice(), &["router", "carrier", "pbx"]].concat());
        let route = |network: &str| {
            if is_cloud {
                format!("via {network}.254")
            } else {
                "dev eth0".to_owned()
            }
        };
        net.nat("router", inside, &[10, 11, 12, 13]);
        for (id, machine) in (1..).zip(MACHINES) {
            net.renumber(machine, &format!("{inside}.1{id}/24"), &route(inside));
        }
        net.renumber("carrier", "198.51.100.20/24", &route("198.51.100"));
        net.renumber("pbx", "198.51.100.30/24", &route("198.51.100"));
        let site = Site {
            net,
            dir: lane::node_dir(),
            exports: Default::default(),
        };
        site.write_programs();
        site
    }

    fn write_programs(&self) {
        let bin = self.dir.path().join("bin");
        fs::create_dir(&bin).expect("it is ours");
        symlink(node::binary(), bin.join("banyan")).expect("it is ours");
        for (name, script) in [
            (
                "apt",
                "mkdir -p $HOME/etc/banyan $HOME/var/lib/banyan $HOME/var/backups",
            ),
            ("chown", ""),
            ("scp", "cp -p $2 $3 $HOME/../${4%%:*}/etc/banyan/"),
            ("systemctl", SYSTEMCTL),
            ("aws", &self.net.reroute_script(&["router"])),
        ] {
            fs::write(bin.join(name), format!("#!/bin/sh\n{script}\n")).expect("it is ours");
            fs::set_permissions(bin.join(name), fs::Permissions::from_mode(0o755))
                .expect("it is ours");
        }
    }

    /// Runs the blocks of these sections, and gives what they print.
    fn run(&mut self, sections: &[&str]) -> String {
        let page = fs::read_to_string(source::root().join("docs/start/production.md"))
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
                let machines: &[usize] = match block.lines().next().unwrap_or_default() {
                    "# on each machine" | "# on each machine, with its number" => &[0, 1, 2],
                    "# on machine 1" => &[0],
                    "# on machine 2" => &[1],
                    "# on machines 2 and 3" => &[1, 2],
                    first => {
                        assert_eq!(first, "# on the PBX's machine");
                        printed += &self.call(block);
                        continue;
                    }
                };
                for at in machines {
                    let block = block.replace("ID=1", &format!("ID={}", at + 1));
                    printed += &self.sh(MACHINES[*at], *at, &block);
                    let exports = block.lines().filter(|line| line.starts_with("export "));
                    self.exports[*at].extend(exports.map(|line| format!("{line}\n")));
                }
            }
        }
        printed
    }

    /// Runs the PBX's block while the carrier answers one call.
    fn call(&self, block: &str) -> String {
        let at = "198.51.100.20:5060".parse().expect("an address");
        let args = LoadArgs {
            calls: 0,
            awaits: 1,
            ..LoadArgs::new(at, at)
        };
        let carrier = HeldCalls::start_on(&self.net, "carrier", args);
        let printed = self.sh("pbx", 0, block);
        assert!(carrier.finish().is_good());
        for (at, machine) in MACHINES.into_iter().enumerate() {
            self.sh(
                machine,
                at,
                "until banyan get cdrs -o json | grep -q sip_status; do sleep 0.5; done",
            );
        }
        printed
    }

    /// Runs commands in a host's namespace, with the files of a machine.
    fn sh(&self, host: &str, machine: usize, block: &str) -> String {
        let home = self.dir.path().join(MACHINES[machine]);
        fs::create_dir_all(&home).expect("it is ours");
        let hooks = source::root().join("deploy/hooks");
        let mut script = format!("{}{block}", self.exports[machine]);
        for path in ["/etc/banyan", "/var/lib/banyan", "/var/backups"] {
            script = script.replace(path, &format!("{}{path}", home.display()));
        }
        let script = script.replace("/usr/lib/banyan/hooks", &hooks.to_string_lossy());
        let path = format!(
            "{}/bin:{}",
            self.dir.path().display(),
            std::env::var("PATH").unwrap_or_default()
        );
        let mut shell = self.net.command(host, "timeout");
        shell
            .args([
                "--foreground",
                &wait::DEADLINE.as_secs().to_string(),
                "sh",
                "-ec",
                &script,
            ])
            .current_dir(&home)
            .env_clear();
        shell
            .env("PATH", path)
            .env("HOME", &home)
            .env("DETECT", format!("{}ms", lane::DETECT.as_millis()))
            .env("OVERLOAD", lane::overload_table())
            .env("BANYAN_HOOKS_CONF", home.join("etc/banyan/hooks.conf"));
        let output = shell.output().expect("there is a shell");
        let printed =
            String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        let log = fs::read_to_string(home.join("log")).unwrap_or_default();
        assert!(
            output.status.success(),
            "on {host}:\n{block}\n{printed}\n{log}"
        );
        printed
    }

    fn first_call(&mut self) {
        let printed = self.run(&["The first call"]);
        assert!(
            printed.contains("INVITE") && printed.contains("BYE"),
            "{printed}"
        );
        let records = self.sh(MACHINES[0], 0, "banyan get cdrs -o json");
        let records: serde_json::Value = serde_json::from_str(&records).expect("JSON");
        assert_eq!(
            (&records[0]["sip_status"], &records[1]),
            (&200.into(), &serde_json::Value::Null),
            "{records}"
        );
    }
}

#[test]
fn t20_the_production_page_leads_to_a_first_call_on_bare_metal() {
    let mut site = Site::new("192.0.2", false);
    site.run(&["Install", "On bare metal", "Ports", "Start"]);
    site.first_call();
    let printed = site.run(&["Sizing", "Backups", "Monitoring"]);
    assert!(printed.contains("banyan_calls"), "{printed}");
}

#[test]
fn t20_the_production_page_leads_to_a_first_call_behind_a_clouds_nat() {
    let mut site = Site::new("10.0.0", true);
    site.run(&["Install", "In a cloud", "Ports", "Start"]);
    site.first_call();
}

#[test]
fn t20_the_production_page_grows_one_node_to_three() {
    let mut site = Site::new("192.0.2", false);
    let printed = site.run(&[
        "Install",
        "On bare metal",
        "Ports",
        "From one node to three",
    ]);
    assert!(printed.contains("node-3"), "{printed}");
    let nodes = site.sh(MACHINES[0], 0, "banyan get nodes -o json");
    assert_eq!(
        serde_json::from_str::<Vec<serde_json::Value>>(&nodes)
            .unwrap()
            .len(),
        3
    );
}
