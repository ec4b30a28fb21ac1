//! I-34: commands use no version that a member's program does not support.

use cluster::State;

use super::{Invariant, View};

/// I-34, in each replica.
#[derive(Clone, Copy, Debug)]
pub struct VersionSupported;

fn unsupported_version(
    version: u32,
    supports: impl IntoIterator<Item = (u64, u32)>,
) -> Option<String> {
    let mut known = supports.into_iter();
    let (node, supported) = known.find(|(_, supported)| *supported < version)?;
    Some(format!(
        "commands are at version {version}, and node {node} knows {supported}"
    ))
}

fn check_state(state: &State) -> Option<String> {
    unsupported_version(
        state.apply_version(),
        state.nodes().map(|(id, node)| (id.0, node.supports)),
    )
}

impl Invariant for VersionSupported {
    fn inspect(&mut self, view: &View<'_>) -> Option<String> {
        view.changed
            .iter()
            .find_map(|node| node.cluster().read(check_state))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn i34_a_member_with_an_older_version_is_found() {
        assert_eq!(unsupported_version(1, [(1, 1), (2, 2)]), None);
        assert!(unsupported_version(2, [(1, 2), (2, 1)]).is_some());
    }
}
