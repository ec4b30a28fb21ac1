//! `node rebuild|alone`: what is done with a node's disk while its server does not run.

use std::path::Path;
use std::sync::Arc;

use cluster::{Config, Repair, RepairError, Seams};
use node::SystemClock;
use serde_json::json;

use crate::admin::record_backup::give_to_owner;
use crate::failure::{Failure, Result};
use crate::keys::cluster_keys;
use crate::output::print_text;
use crate::output::report::Report;
use crate::server::load;
use crate::server::system::{links, world};

/// `banyan node rebuild`: replaces this node's state by that of the others.
pub fn rebuild(file: &Path, report: Report) -> Result {
    with_disk(file, async |repair| {
        let index = repair.fetch_state().await.map_err(refused)?;
        let text = format!(
            "The state as of entry {index} is in place; what was there is kept as aside-*. Start the server."
        );
        report.print(&text, &json!({"applied": index}));
        Ok(())
    })
}

/// `banyan node alone`: makes this node the only member, if confirmed with `--yes`.
pub fn alone(file: &Path, is_confirmed: bool, report: Report) -> Result {
    with_disk(file, async |repair| {
        let at_risk = repair.describe_loss().map_err(refused)?;
        let result = |changed: bool| json!({"may_be_lost": at_risk, "changed": changed});
        if !is_confirmed {
            report.print(&at_risk, &result(false));
            return Err(Failure::General(
                "nothing was changed; add --yes if this is what you want".to_owned(),
            ));
        }
        if !report.is_json() {
            print_text(&at_risk);
        }
        repair.continue_alone().await.map_err(refused)?;
        report.print(
            "Done. Start the server, then `banyan node join` others under ids that were never used.",
            &result(true),
        );
        Ok(())
    })
}

fn with_disk(file: &Path, work: impl AsyncFnOnce(Repair) -> Result) -> Result {
    let file = load(file)?;
    let key = cluster_keys(&file)?;
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|error| Failure::General(format!("cannot start: {error}")))?;
    let result = runtime.block_on(async {
        let world = world(&file, Arc::new(SystemClock::start()), None)?;
        let links = links(&file, key)?.ok_or_else(|| {
            Failure::Usage(
                "the node file has no [cluster]: this command needs a member of a cluster"
                    .to_owned(),
            )
        })?;
        let seams = Seams {
            clock: world.clock.clone(),
            entropy: world.entropy.clone(),
            spawn: world.spawn.clone(),
            disk: world.disk.clone(),
            frames: Some(links),
        };
        let id = call::NodeId(file.node.id);
        let segment_len = Config::alone(id, file.node.name.clone()).segment_len;
        work(
            Repair::open(id, seams, segment_len)
                .await
                .map_err(refused)?,
        )
        .await
    });
    let data_dir = &file.node.data_dir;
    let owned = give_to_owner(data_dir).map_err(|error| {
        Failure::General(format!(
            "{}: {error}; give its files to the server's user",
            data_dir.display()
        ))
    });
    result.and(owned)
}

fn refused(error: RepairError) -> Failure {
    Failure::General(error.to_string())
}
