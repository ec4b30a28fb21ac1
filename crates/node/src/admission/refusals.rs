//! The cluster-wide list of rejected sources. Each node tracks and logs its own, and sends them to any node that
//! queries it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use call::NodeId;
use machine::WallTime;
use tokio::sync::mpsc::{self, UnboundedSender};

use crate::lock;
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
        let frame = [&[QUERY][..], &query.to_be_bytes()].concat();
        let nodes: Vec<NodeId> = self
            .site
            .cluster
            .read(|state| state.nodes().map(|(id, _)| id).collect());
        let mut pending = BTreeSet::new();
        for node in nodes.into_iter().filter(|node| *node != own) {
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

    /// Handles a frame from another node. False if it is of another kind.
    pub(crate) fn receive(&self, from: NodeId, bytes: &[u8]) -> bool {
        let Some((kind @ (&QUERY | &REPLY), rest)) = bytes.split_first() else {
            return false;
        };
        let Some((query, rest)) = rest.split_first_chunk() else {
            return true;
        };
        if *kind == QUERY {
            let mut reply = [&[REPLY][..], query].concat();
            reply.extend(write(&self.own()).into_bytes());
            // If the reply is lost, this node is listed as silent.
            self.site.cluster.send_query(from, reply);
        } else if let Some(sender) = lock(&self.queries).open.get(&u32::from_be_bytes(*query)) {
            // The requester may have gone.
            let _ = sender.send((from, read(rest)));
        }
        true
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

/// Encodes one line per entry, with tab-separated fields. Tabs and line ends inside fields are already escaped.
fn write(refusals: &[Refusal]) -> String {
    let mut out = String::new();
    for refusal in refusals {
        let Refusal {
            source,
            rule,
            count,
            first_at,
            last_at,
            method,
            number,
            from,
            advice,
        } = refusal;
        let first_at = first_at.0;
        let last_at = last_at.0;
        out += &format!(
            "{source}\t{rule}\t{count}\t{first_at}\t{last_at}\t{method}\t{number}\t{from}\t{advice}\n"
        );
    }
    out
}

/// Decodes the lines. Extra fields from a newer release are ignored, and unreadable lines are skipped.
fn read(bytes: &[u8]) -> Vec<Refusal> {
    let refusal = |line: &str| {
        let mut fields = line.split('\t');
        let mut field = || fields.next();
        Some(Refusal {
            source: field()?.parse().ok()?,
            rule: field()?.to_owned(),
            count: field()?.parse().ok()?,
            first_at: WallTime(field()?.parse().ok()?),
            last_at: WallTime(field()?.parse().ok()?),
            method: field()?.to_owned(),
            number: field()?.to_owned(),
            from: field()?.to_owned(),
            advice: field()?.to_owned(),
        })
    };
    String::from_utf8_lossy(bytes)
        .lines()
        .filter_map(refusal)
        .collect()
}

/// The kinds of these frames, beside those of `reporter.rs`.
const QUERY: u8 = 0x20;
const REPLY: u8 = 0x21;
/// The timeout for the other nodes' replies.
const REPLY_TIMEOUT: Duration = Duration::from_secs(1);
/// The maximum number of entries in a reply, most recent first: about half a MiB.
const REPLY_ENTRIES_MAX: usize = 1_000;

#[cfg(test)]
mod tests {
    use super::*;

    fn refusal() -> Refusal {
        Refusal {
            source: "2001:db8::7".parse().unwrap(),
            rule: "unknown_source".to_owned(),
            count: 3,
            first_at: WallTime(1_795_237_200_000),
            last_at: WallTime(1_795_237_260_000),
            method: "INVITE".to_owned(),
            number: String::new(),
            from: "a\\tb@example.org".to_owned(),
            advice: "no trunk admits it".to_owned(),
        }
    }

    #[test]
    fn refusals_read_back_and_a_torn_line_is_left_out() {
        let both = [
            refusal(),
            Refusal {
                count: 9,
                ..refusal()
            },
        ];
        let text = write(&both);
        assert_eq!(read(text.as_bytes()), both);
        let torn = text.replacen("\t3\t", "\tthree\t", 1);
        assert_eq!(read(torn.as_bytes()), both[1..]);
        assert_eq!(
            read(text.replace('\n', "\tmore\n").as_bytes()),
            both,
            "a newer release may add fields"
        );
    }
}
