//! The advice to set `limits.paid_legs` where a trunk may transfer.

use trunk::Trunk;
use trunk::settings::TransferMode;

use crate::load::Item;
use crate::syntax::problem::Problems;

/// A transfer frees the transferor's channel, so `limits.concurrent` does not bound the legs that such a trunk pays for.
pub(crate) fn check(item: &Item, trunk: &Trunk, problems: &mut Problems<'_>) {
    let may_refer = trunk
        .access
        .methods
        .iter()
        .any(|method| method.eq_ignore_ascii_case("REFER"));
    let may_transfer =
        may_refer && trunk.transfer.mode != TransferMode::Pass && trunk.destinations.pstn;
    if !may_transfer || trunk.limits.paid_legs.is_some() {
        return;
    }
    let hint = match trunk.limits.concurrent {
        Some(concurrent) => format!("set limits.paid_legs = {}", concurrent.saturating_mul(2)),
        None => "set limits.concurrent, and limits.paid_legs to twice that".to_owned(),
    };
    let message = "by transfers, this trunk can hold any number of legs to carriers".to_owned();
    problems.warning(
        item.file,
        &item.node.span_at(&["access", "methods"], None),
        message,
        Some(hint),
    );
}

#[cfg(test)]
mod tests {
    use crate::{Source, check};

    fn hints(lines: &str) -> Vec<String> {
        let text = format!("[[trunk]]\nname = 't'\nlimits.concurrent = 5\n{lines}\n");
        let checked = check(&[Source {
            path: "r.toml".into(),
            text,
        }]);
        checked
            .problems
            .into_iter()
            .filter_map(|problem| problem.hint)
            .collect()
    }

    #[test]
    fn only_a_trunk_whose_transfers_reach_carriers_is_advised() {
        let refers = "access.methods = ['INVITE', 'BYE', 'REFER']";
        assert_eq!(hints(refers), ["set limits.paid_legs = 10"]);
        assert!(hints("").is_empty());
        for line in [
            "limits.paid_legs = 10",
            "transfer.mode = 'pass'",
            "destinations.pstn = false",
        ] {
            assert!(hints(&format!("{refers}\n{line}")).is_empty(), "{line}");
        }
    }
}
