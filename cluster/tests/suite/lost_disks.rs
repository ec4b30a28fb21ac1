//! Lost disks, and plausible operator actions after that: nothing committed is lost.

use cluster::{ChangeError, Cluster, Waiting};
use record::NodeId;

use crate::net::peer;
use crate::nodes::{Nodes, has, put};
use crate::support::{World, pause, virtually};

type Coming = tokio::task::JoinHandle<(World, Cluster)>;

/// Starts a node's next incarnation; also returns its start-up message.
fn begin(nodes: &mut Nodes, id: u64) -> (Coming, Waiting) {
    let mut waiting = Waiting::default();
    let coming = nodes.begin(id, |config| waiting = config.waiting.clone());
    (coming, waiting)
}

/// The first start of three empty nodes takes three handshakes and an election.
#[test]
fn three_empty_nodes_found_a_cluster_at_once() {
    virtually(|| async {
        let began = tokio::time::Instant::now();
        let nodes = Nodes::found(200, 3).await;
        put(nodes.node(nodes.leader().await), "t").await;
        assert!(began.elapsed().as_millis() < 500, "{:?}", began.elapsed());
    });
}

#[test]
fn two_of_three_empty_nodes_report_that_they_wait_for_the_third() {
    virtually(|| async {
        let mut nodes = Nodes::found(201, 3).await;
        for id in 1..=3 {
            nodes.kill(id);
        }
        nodes.disks.clear();
        let (first, waiting) = begin(&mut nodes, 1);
        let (second, _) = begin(&mut nodes, 2);
        pause(5_000).await;
        assert!(!first.is_finished() && !second.is_finished());
        assert!(
            waiting
                .message()
                .contains("No response yet from 3@10.0.0.3:7000"),
            "{}",
            waiting.message()
        );
        let (third, _) = begin(&mut nodes, 3);
        for (id, coming) in [(1, first), (2, second), (3, third)] {
            nodes.up.insert(id, coming.await.unwrap());
        }
        assert_eq!(waiting.message(), "");
        put(nodes.node(2), "t").await;
        nodes.agree().await;
    });
}

/// Two of three nodes committed a change. One of them loses its disk, and starts with the node that never received it.
#[test]
fn an_empty_disk_makes_no_majority_that_forgets_what_was_committed() {
    virtually(|| async {
        for lost in [1, 2] {
            let mut nodes = Nodes::found(210 + lost, 3).await;
            nodes.leader().await;
            nodes.kill(3);
            put(nodes.node(lost), "t").await;
            nodes.kill(1);
            nodes.kill(2);
            nodes.disks.remove(&lost);
            let (empty, waiting) = begin(&mut nodes, lost);
            let (third, _) = begin(&mut nodes, 3);
            pause(10_000).await;
            assert!(
                !empty.is_finished() && !third.is_finished(),
                "they are no majority"
            );
            assert!(
                waiting
                    .message()
                    .contains(&format!("the id {lost} was used")),
                "{}",
                waiting.message()
            );

            nodes.start(3 - lost).await;
            nodes.up.insert(3, third.await.unwrap());
            assert!(has(nodes.node(3), "t") && has(nodes.node(3 - lost), "t"));
            assert!(
                !empty.is_finished(),
                "it has no vote, and no leader replicates to it"
            );

            // Under its old id it does not come back, be it removed or not; under the next it does.
            let used = Err(ChangeError::Used {
                node: NodeId(lost),
                next: NodeId(4),
            });
            assert_eq!(nodes.node(3).join(NodeId(lost), peer(lost).at).await, used);
            nodes.node(3).remove(NodeId(lost)).await.unwrap();
            assert_eq!(nodes.node(3).join(NodeId(lost), peer(lost).at).await, used);
            nodes.net.kill(lost);
            let (coming, waiting) = begin(&mut nodes, 4);
            pause(1_000).await;
            assert!(
                waiting.message().contains("`banyan node join 4@"),
                "{}",
                waiting.message()
            );
            nodes.node(3).join(NodeId(4), peer(4).at).await.unwrap();
            nodes.up.insert(4, coming.await.unwrap());
            nodes.agree().await;
            assert!(has(nodes.node(4), "t"));
            // A majority that needs it.
            nodes.kill(3);
            put(nodes.node(4), "u").await;
        }
    });
}

/// The first node's file names no peers, and its old log lists it as the only voter.
#[test]
fn the_first_node_of_a_grown_cluster_does_not_found_another_when_its_disk_is_lost() {
    virtually(|| async {
        let mut nodes = Nodes::found(220, 1).await;
        put(nodes.node(1), "t").await;
        for id in [2, 3] {
            let coming = nodes.begin(id, |config| config.joins = true);
            nodes.node(1).join(NodeId(id), peer(id).at).await.unwrap();
            nodes.up.insert(id, coming.await.unwrap());
        }
        nodes.kill(1);
        nodes.disks.remove(&1);
        let (empty, waiting) = begin(&mut nodes, 1);
        pause(20_000).await;
        assert!(!empty.is_finished());
        assert!(
            waiting.message().contains("the id 1 was used"),
            "{}",
            waiting.message()
        );
        put(nodes.node(2), "u").await;
        nodes.agree().await;
        assert!(has(nodes.node(3), "t") && has(nodes.node(3), "u"));
    });
}

/// A machine is set back to a snapshot of it, a follower's and a leader's, and the others went on.
#[test]
fn an_older_copy_of_a_disk_is_refused_by_what_the_others_remember_and_stays_refused() {
    virtually(|| async {
        for (turn, seed) in [230, 231].into_iter().enumerate() {
            let mut nodes = Nodes::found(seed, 3).await;
            let node = (nodes.leader().await + turn as u64 * 2) % 3 + 1;
            put(nodes.node(node), "t").await;
            nodes.agree().await;
            nodes.kill(node);
            let copy = nodes.disks[&node].copy();
            nodes.start(node).await;
            put(nodes.node(node), "u").await;
            pause(500).await;
            nodes.kill(node);
            let newest = nodes.disks.insert(node, copy).expect("it was killed");
            let (world, config) = nodes.prepare(node, |_| ());
            let refused = world
                .try_open(config)
                .await
                .err()
                .expect("it lacks what it had")
                .to_string();
            assert!(
                refused.contains("older copy: it ends at entry"),
                "{refused}"
            );

            // No other node is up to remember.
            let others: Vec<u64> = nodes.up.keys().copied().collect();
            for id in &others {
                nodes.kill(*id);
            }
            let copy = world.disk.copy();
            nodes.disks.insert(node, copy);
            let (world, config) = nodes.prepare(node, |_| ());
            let again = world
                .try_open(config)
                .await
                .err()
                .expect("it is noted")
                .to_string();
            assert!(refused.ends_with(&again), "{again}");

            nodes.disks.insert(node, newest);
            nodes.start_all().await;
            nodes.agree().await;
            assert!(has(nodes.node(node), "u"));
        }
    });
}

#[test]
fn an_older_copy_is_refused_although_no_node_responds_at_its_start() {
    virtually(|| async {
        let mut nodes = Nodes::found(232, 3).await;
        let node = nodes.leader().await % 3 + 1;
        put(nodes.node(node), "t").await;
        pause(2_000).await;
        nodes.kill(node);
        let copy = nodes.disks[&node].copy();
        nodes.start(node).await;
        put(nodes.node(node), "u").await;
        pause(500).await;
        nodes.kill(node);
        nodes.disks.insert(node, copy);

        nodes.net.isolate(node);
        let (world, config) = nodes.prepare(node, |_| ());
        let opening = tokio::spawn(async move { world.try_open(config).await.err() });
        pause(5_000).await;
        nodes.net.heal();
        pause(2_000).await;
        assert!(opening.is_finished());
        let refused = opening.await.unwrap().expect("it lacks what it had");
        assert!(refused.to_string().contains("older copy"), "{refused}");
        put(nodes.node(nodes.leader().await), "v").await;
    });
}

/// The cluster has changed its members twice, and its first leader is gone with them, when the next ends while it lets a node
/// in.
#[test]
fn a_join_that_the_leaders_death_interrupts_is_finished_by_the_next_leader() {
    virtually(|| async {
        for (turn, seed) in (240..252).enumerate() {
            let mut nodes = Nodes::found(seed, 3).await;
            let coming = nodes.begin(4, |config| config.joins = true);
            nodes.node(2).join(NodeId(4), peer(4).at).await.unwrap();
            nodes.up.insert(4, coming.await.unwrap());
            for gone in [1, 3] {
                // The old leader is dead and does not respond, and no link-down event reports it.
                nodes.node(2).remove(NodeId(gone)).await.unwrap();
                nodes.kill(gone);
            }
            let leader = nodes.leader().await;
            let coming = nodes.begin(5, |config| config.joins = true);
            let other = nodes.node(6 - leader).clone();
            let asked = tokio::spawn(async move { other.join(NodeId(5), peer(5).at).await });
            pause(30 + 7 * turn as u64).await;
            nodes.kill(leader);
            nodes.start(leader).await;
            // The request may fail because the leader has stopped.
            drop(asked.await);
            let mut joined = Err(ChangeError::NoLeader);
            for _ in 0..3 {
                if joined.is_err() {
                    joined = nodes.node(leader).join(NodeId(5), peer(5).at).await;
                }
            }
            assert_eq!(joined, Ok(()), "seed {seed}");
            nodes.up.insert(5, coming.await.unwrap());
            nodes.agree().await;
        }
    });
}
