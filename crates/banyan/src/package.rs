//! The folders of the package, as `deploy/banyan.service` uses them.

use std::path::PathBuf;

/// The folder of the node file and the secrets.
pub fn config_dir() -> PathBuf {
    root().join("etc/banyan")
}

/// The service's node file.
pub fn node_file() -> PathBuf {
    config_dir().join("node.toml")
}

/// The service's working directory, which belongs to its user. Relative paths of the node file begin here.
pub fn state_dir() -> PathBuf {
    root().join("var/lib/banyan")
}

fn root() -> PathBuf {
    let named = std::env::var_os("BANYAN_ROOT").and_then(|root| std::path::absolute(root).ok());
    named.unwrap_or_else(|| PathBuf::from("/"))
}
