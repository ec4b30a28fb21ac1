//! The cluster-wide list of rejected sources. Each node tracks and logs its own, and sends them to any node that
//! queries it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use call::NodeId;
use tokio::sync::mpsc::{self, UnboundedSender};

use crate::lock;
use crate::messages::NodeMessage;
use crate::observe::refused_sources::{LogBatch, Refusal, RequestSummary, Rule};
use crate::sip::incoming::Incoming;
use crate::site::Site;

/// Records that the sender of a request was rejected; `why` gives the detail for a rule with several causes.
pub(crate) fn note(site: &Site, incoming: &Incoming<'_>, rule: Rule, why: &str) {
    let summary = || RequestSummary::of(&incoming.message);
    lock(&site.refused).note(site.now(), incoming.flow.remote.ip(), rule, summary, why);
}

/// The sources that the nodes of a cluster have rejected.
#[derive(Clone, Debug, Default)]
pub struct Refused {
    /// By node, most recent first.
    pub refusals: Vec<(NodeId, Refusal)>,
    /// The nodes that did not answer.
    pub silent: BTreeSet<NodeId>,
}

/// One node's reply to a query.
type Reply = (NodeId, Vec<Refusal>);

/// Queries other nodes for their rejected sources, and replies to their queries.
pub(crate) struct Refusals {
    site: Arc<Site>,
    queries: Mutex<Queries>,
}

/// Queries that wait for replies.
#[derive(Default)]
struct Queries {
    last: u32,
    open: BTreeMap<u32, UnboundedSender<Reply>>,
}

impl Refusals {
    /// Creates it with no open queries.
    pub(crate) fn new(site: Arc<Site>) -> Refusals {
        Refusals {
            site,
            queries: Mutex::default(),
        }
    }

    /// Logs the sources that were rejected recently.
    pub(crate) fn report(&self) {
        let LogBatch { lines, more } =
            lock(&self.site.refused).due_lines(self.site.now(), self.site.wall());
        for Refusal {
            source,
            rule,
            count,
            method,
            number,
            from,
            advice,
            ..
        } in lines
        {
            // Strings are logged in quotes, so that text from a peer can't imitate a log field.
            tracing::info!(%source, rule, count, method, number, from, "request rejected: {advice}");
        }
        if more > 0 {
            tracing::info!(
                more,
                "more sources were rejected; `banyan get refused` lists them"
            );
        }
    }

    /// Collects the rejected sources of all nodes. Nodes that do not reply in time are listed separately.
    pub(crate) async fn collect_from_all(&self) -> Refused {
        let own = self.site.cluster.node();
        let own_refusals = self.own().into_iter().map(|refusal| (own, refusal));
        let mut all = Refused {
            refusals: own_refusals.collect(),
            silent: BTreeSet::new(),
        };
        let (sender, mut receiver) = mpsc::unbounded_channel();
        let query = lock(&self.queries).open(sender);
        let frame = NodeMessage::RefusalsQuery(query).encode();
        let mut pending = BTreeSet::new();
        for node in self.site.cluster.other_nodes() {
            let is_sent = self.site.cluster.send_query(node, frame.clone());
            if is_sent {
                pending.insert(node);
            } else {
                all.silent.insert(node);
            }
        }
        let mut timeout = self.site.sleep(REPLY_TIMEOUT);
        while !pending.is_empty() {
            tokio::select! {
                biased;
                Some((node, refusals)) = receiver.recv() => {
                    if pending.remove(&node) {
                        all.refusals.extend(refusals.into_iter().map(|refusal| (node, refusal)));
                    }
                }
                () = &mut timeout => break,
            }
        }
        lock(&self.queries).open.remove(&query);
        all.silent.append(&mut pending);
        all
    }

    fn own(&self) -> Vec<Refusal> {
        let mut own = lock(&self.site.refused).list(self.site.now(), self.site.wall());
        own.truncate(REPLY_ENTRIES_MAX);
        own
    }

    /// Replies to another node. If the reply is lost, this node is listed as silent.
    pub(crate) fn receive_query(&self, from: NodeId, query: u32) {
        let reply = NodeMessage::RefusalsReply(query, self.own());
        self.site.cluster.send_query(from, reply.encode());
    }

    pub(crate) fn receive_reply(&self, from: NodeId, query: u32, refusals: Vec<Refusal>) {
        if let Some(sender) = lock(&self.queries).open.get(&query) {
            // The requester may have gone.
            let _ = sender.send((from, refusals));
        }
    }
}

impl Queries {
    fn open(&mut self, sender: UnboundedSender<Reply>) -> u32 {
        // Drops queries whose requester has gone.
        self.open.retain(|_, sender| !sender.is_closed());
        self.last = self.last.wrapping_add(1);
        self.open.insert(self.last, sender);
        self.last
    }
}

/// The timeout for the other nodes' replies.
const REPLY_TIMEOUT: Duration = Duration::from_secs(1);
/// The maximum number of entries in a reply, most recent first: about half a MiB.
const REPLY_ENTRIES_MAX: usize = 1_000;
