//! The machines of docs/start/production.md: network namespaces, each with a folder for the package's files.
//!
//! Scripts stand in for `apt`, `chown`, `scp`, `systemctl`, `timedatectl` and `aws`.

use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};

use tempfile::TempDir;

use crate::netns::Net;
use crate::{lane, node, source, wait};

/// The hosts of the nodes. Further hosts are `router`, `carrier` and `pbx`.
pub const MACHINES: [&str; 3] = ["machine-1", "machine-2", "machine-3"];

/// As `deploy/package/postinst`.
const APT: &str = r#"
mkdir -p $HOME/etc $HOME/var/lib $HOME/var/backups
install -d -m 750 -o $OWNER -g $OWNER $HOME/var/lib/banyan
install -d -m 750 -g $OWNER $HOME/etc/banyan
install -m 640 -g $OWNER "$DEPLOY/node.toml" $HOME/etc/banyan/
systemctl --no-block restart banyan"#;

/// It adds the settings for a busy machine, unless a join has copied them. The mount makes the program accessible to the
/// server's user, and exists only in the mount namespace of `ip netns exec`.
const SYSTEMCTL: &str = r#"
test -z "$NO_SYSTEMD"
case $* in enable*) exit ;; kill*) signal=KILL ;; *) signal=TERM ;; esac
if [ -e $HOME/pid ]; then
    pid=$(cat $HOME/pid) && rm $HOME/pid
    kill -$signal $pid
    while grep -qs '^State:.[^Z]' /proc/$pid/status; do sleep 0.05; done
fi
case $* in *restart*) ;; *) exit 0 ;; esac
file=$HOME/etc/banyan/running.toml
cp -p $HOME/etc/banyan/node.toml $file
grep -q '^detect' $file || { sed -i "/^\[cluster]/a detect = '$DETECT'" $file; echo "$OVERLOAD" >> $file; }
mount --bind $HOME/../bin/banyan $HOME/../banyan
cd $HOME/var/lib/banyan
setpriv --reuid $OWNER --regid $OWNER --clear-groups --inh-caps +net_admin,+net_raw --ambient-caps +net_admin,+net_raw \
    $HOME/../banyan server --config $file >> $HOME/log 2>&1 &
echo $! > $HOME/pid
case $* in *--no-block*) exit ;; esac
until banyan node status; do sleep 0.2; done"#;

/// The machines. Their processes end when this is dropped.
pub struct Machines {
    /// Their network. It is dropped first, which kills the servers.
    pub net: Net,
    dir: TempDir,
    is_cloud: bool,
}

impl Machines {
    /// Machines in 192.0.2.0/24, or in 10.0.0.0/24 behind a cloud's NAT.
    pub fn new(is_cloud: bool) -> Machines {
        let inside = if is_cloud { "10.0.0" } else { "192.0.2" };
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
        let machines = Machines {
            net,
            dir: lane::node_dir(),
            is_cloud,
        };
        machines.write_programs().expect("the folder is ours");
        machines
    }

    fn write_programs(&self) -> std::io::Result<()> {
        let public = || fs::Permissions::from_mode(0o755);
        fs::set_permissions(self.dir.path(), public())?;
        fs::write(self.dir.path().join("banyan"), "")?;
        let bin = self.dir.path().join("bin");
        fs::create_dir(&bin)?;
        symlink(node::binary(), bin.join("banyan"))?;
        for (name, script) in [
            ("apt", APT),
            ("chown", "shift; /bin/chown $OWNER \"$@\""),
            ("scp", "cp -p $2 $3 $HOME/../${4%%:*}/etc/banyan/"),
            ("systemctl", SYSTEMCTL),
            ("timedatectl", "echo yes"),
            (
                "aws",
                &format!("set +e\n{}", self.net.reroute_script(&["router"])),
            ),
        ] {
            fs::write(bin.join(name), format!("#!/bin/sh -e\n{script}\n"))?;
            fs::set_permissions(bin.join(name), public())?;
        }
        Ok(())
    }

    /// Runs commands on a host, and returns what they print.
    ///
    /// # Panics
    /// When one fails.
    #[track_caller]
    pub fn sh(&self, host: &str, commands: &str) -> String {
        let home = self.dir.path().join(host);
        fs::create_dir_all(&home).expect("it is ours");
        let deploy = source::root().join("deploy");
        let mut script = commands.replace("/usr/lib/banyan", &deploy.to_string_lossy());
        for path in [
            "/etc/banyan",
            "/etc/nftables.conf",
            "/var/lib/banyan",
            "/var/backups",
        ] {
            script = script.replace(path, &format!("{}{path}", home.display()));
        }
        if self.is_cloud {
            script = script
                .replace("NODES=192.0.2.", "NODES=10.0.0.")
                .replace("VIP:-192.0.2.", "VIP:-203.0.113.");
        }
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
            .env_clear()
            .env("PATH", path)
            .env("HOME", &home)
            .env("BANYAN_ROOT", &home)
            .env("DEPLOY", deploy)
            // The script for `aws` enters the router's namespace, which only root may.
            .env("OWNER", if self.is_cloud { "0" } else { "65534" })
            .env("DETECT", format!("{}ms", lane::DETECT.as_millis()))
            .env("OVERLOAD", lane::overload_table())
            .env("BANYAN_HOOKS_CONF", home.join("etc/banyan/hooks.conf"));
        let output = shell.output().expect("there is a shell");
        let printed =
            String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        let log = fs::read_to_string(home.join("log")).unwrap_or_default();
        assert!(
            output.status.success(),
            "on {host}:\n{commands}\n{printed}\n{log}"
        );
        printed
    }

    /// The items of `banyan get` on a host.
    #[track_caller]
    pub fn items(&self, host: &str, kind: &str) -> Vec<serde_json::Value> {
        serde_json::from_str(&self.sh(host, &format!("banyan get {kind} -o json"))).expect("JSON")
    }

    /// The number of voters that machine 1 knows.
    pub fn voters(&self) -> usize {
        let nodes = self.items(MACHINES[0], "nodes");
        nodes.iter().filter(|node| node["voter"] == true).count()
    }
}

/// The join token in the output of a command.
pub fn join_token(printed: &str) -> Option<&str> {
    printed
        .split_whitespace()
        .find(|word| word.starts_with("banyan-join-"))
}
