//! A node whose data directory is a small file system that only it sees, in a mount namespace of its own.

use std::fs::{self, File};
use std::io::Write;
use std::path::PathBuf;
use std::process::Command;

use crate::node::{Node, binary};
use crate::process::Process;

/// The prefix for a node's command line.
pub fn launcher(size: &str) -> Vec<String> {
    launcher_for("data", size)
}

/// The same for another folder beside the node's file.
pub fn launcher_for(folder: &str, size: &str) -> Vec<String> {
    let mut words = vec!["unshare".to_owned()];
    if !rustix::process::geteuid().is_root() {
        words.push("--map-root-user".to_owned());
    }
    // The remaining arguments are `binary server --config FILE`.
    let script = format!(
        "data=$(dirname \"$4\")/{folder} && mkdir -p \"$data\" && mount -t tmpfs -o size={size} none \"$data\" && exec \"$@\""
    );
    words.extend(["--mount", "--propagation", "private", "sh", "-c"].map(str::to_owned));
    words.extend([script, "sh".to_owned()]);
    words
}

/// The same with a disk that can fail like a physical one: ext4 on a file, which an error makes read-only. Only for root.
pub fn fragile(size: &str) -> Vec<String> {
    let mut words = launcher(size);
    let script = format!(
        "data=$(dirname \"$4\")/data && mkdir -p \"$data\" && truncate -s {size} \"$data.img\" && \
         mkfs.ext4 -q -F \"$data.img\" && mount -o loop,errors=remount-ro \"$data.img\" \"$data\" && exec \"$@\""
    );
    let index = words.len() - 2;
    words[index] = script;
    words
}

/// Blocks all writes to a [`fragile`] disk until called with false.
///
/// # Panics
/// When the file system can't be frozen.
pub fn freeze(node: &Node, frozen: bool) {
    let id = node.process().map_or(0, Process::id).to_string();
    let word = if frozen { "--freeze" } else { "--unfreeze" };
    let mut command = Command::new("nsenter");
    command
        .args(["--mount", "--target", &id, "fsfreeze", word])
        .arg(node.data_dir());
    assert!(
        command.status().is_ok_and(|status| status.success()),
        "fsfreeze {word}"
    );
}

/// An error on a [`fragile`] disk: it is read-only from now on.
///
/// # Panics
/// When the system has no such switch.
pub fn damage(node: &Node) {
    let id = node.process().map_or(0, Process::id);
    let mounts = fs::read_to_string(format!("/proc/{id}/mounts")).unwrap_or_default();
    let data = node.data_dir().display().to_string();
    let device = mounts.lines().find_map(|line| {
        let (device, rest) = line.split_once(' ')?;
        rest.starts_with(&data)
            .then(|| device.trim_start_matches("/dev/").to_owned())
    });
    let switch = format!(
        "/sys/fs/ext4/{}/trigger_fs_error",
        device.expect("it is mounted")
    );
    fs::write(switch, "a test").expect("ext4 has a switch for this");
}

/// Starts a node so.
///
/// # Panics
/// When `unshare` can't be started.
pub fn start(node: &mut Node, size: &str) {
    start_with(node, size, &[]);
}

/// The same with more in its environment.
///
/// # Panics
/// As [`start`].
pub fn start_with(node: &mut Node, size: &str, environment: &[(&str, String)]) {
    let words = launcher(size);
    let (program, words) = words.split_first().expect("the launcher has a name");
    let mut command = Command::new(program);
    let config = node.dir().join("node.toml");
    command
        .args(words)
        .arg(binary())
        .args(["server", "--config"])
        .arg(config);
    command.envs(environment.iter().map(|(key, value)| (key, value)));
    node.spawn_command(&mut command);
}

/// Fills the node's file system, through the kernel's view of the process.
///
/// # Panics
/// When it can't be seen.
pub fn fill(node: &Node) {
    fill_leaving(node, 0);
}

/// The same, with this many bytes left.
///
/// # Panics
/// As [`fill`].
pub fn fill_leaving(node: &Node, left: u64) {
    fill_folder(node, "data", left);
}

/// The same for another folder beside the node's file.
///
/// # Panics
/// As [`fill`].
pub fn fill_folder(node: &Node, folder: &str, left: u64) {
    let mut filler =
        File::create(filler(node, folder)).expect("the node's file system can be seen");
    let block = [1_u8; 65_536];
    let has_room = |file: &File| {
        let stats = rustix::fs::fstatvfs(file).expect("the node's file system can be seen");
        stats.f_bavail * stats.f_frsize > left
    };
    while has_room(&filler) && filler.write_all(&block).is_ok() {}
}

/// Makes room again.
///
/// # Panics
/// When it was not filled.
pub fn empty(node: &Node) {
    empty_folder(node, "data");
}

/// The same for another folder beside the node's file.
///
/// # Panics
/// As [`empty`].
pub fn empty_folder(node: &Node, folder: &str) {
    fs::remove_file(filler(node, folder)).expect("it was filled");
}

/// The path of a node's private mount, as seen from outside its namespace.
pub fn seen(node: &Node, folder: &str) -> PathBuf {
    let id = node.process().map_or(0, Process::id);
    format!("/proc/{id}/root{}/{folder}", node.dir().display()).into()
}

fn filler(node: &Node, folder: &str) -> PathBuf {
    seen(node, folder).join("filler")
}
