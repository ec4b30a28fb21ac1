//! Lists, plays, verifies and deletes recordings. Each requires a separate right; playing and deleting are audited.

mod calls;
mod delete;
mod list;
mod locate;
pub(crate) mod play;
pub(crate) mod routes;
mod storage;

use node::NodeHandle;
use trunk::Resource;
use trunk::settings::RecordingFormat;

/// Why a node can neither record a call nor find a recording.
pub(crate) const NO_STORAGE: &str = "the node file has no [recording], so this node has no storage for recordings: add \
    that table with `directory` or `s3` on every node, and restart each";

/// A warning if one of these resources records to files, and this node has no storage for them.
pub(crate) fn missing_storage_warning(node: &NodeHandle, resources: &[Resource]) -> Option<String> {
    if node.config().recordings.is_some() {
        return None;
    }
    resources.iter().find_map(|resource| {
        let (name, settings) = match resource {
            Resource::Trunk(trunk) => (&trunk.name, &trunk.settings),
            Resource::Gateway(gateway) => (&gateway.name, &gateway.settings),
            _ => return None,
        };
        (settings.recording.file != RecordingFormat::Off).then(|| {
            format!(
                "{} {name} has `recording.file`, but the node file has no [recording], so no file is written; add it on every node",
                resource.kind()
            )
        })
    })
}
