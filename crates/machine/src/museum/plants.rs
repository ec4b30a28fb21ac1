//! What can be planted: each name is asked for somewhere in the code (`tests/tests/architecture.rs`), and each bug is
//! caught by the simulation (`cargo xtask museum`).

use super::Plant;

/// All of them, by what they break: promises, homes and leases, replication, limits, records, dialogs.
pub static PLANTS: [Plant; 141] = [
    plant("answer-before-commit", "the caller hears 200 before the answer is committed", "I-9", 1),
    plant("ack-before-commit", "the callee's 2xx is acknowledged before the answer is committed", "I-9", 2),
    plant("trying-before-admission", "the caller hears 100 before its call is admitted", "I-9", 1),
    plant(
        "invite-before-attempt",
        "the next callee gets its INVITE before the attempt is committed",
        "I-9",
        10,
    ),
    plant("refusal-before-commit", "the caller hears a final refusal before the end is committed", "I-9", 1),
    plant("bye-answered-before-commit", "a BYE is answered before the end is committed", "I-9", 1),
    plant("epoch-unchecked", "what a former holder proposes is applied", "I-7", 42),
    plant("epoch-unchanged", "a home changes hands without a new epoch", "I-7", 1),
    plant(
        "lost-home-kept",
        "a node does not leave a home that another holds",
        "I-7, sipwise/rtpengine#522",
        46,
    ),
    plant(
        "timers-of-a-former-holder",
        "calls of a home that moved live on at its former holder, timers and all",
        "kamailio/kamailio#3656, #2080",
        10,
    ),
    plant("threads-keep-a-lost-home", "only the main thread hears that a home is another node's", "I-7", 10),
    plant("lease-ignored", "a node speaks without a lease", "I-33", 1),
    plant("lease-counts-from-the-answer", "a lease counts from the answer and not from the asking", "I-7", 1),
    plant(
        "pause-unnoticed",
        "what a process stood still does not count against its lease",
        "pauses are faults",
        2,
    ),
    plant("lease-without-quorum", "a leader grants leases without a quorum behind it", "I-33", 4),
    plant("lease-for-the-evicted", "a leader grants a lease to a node that was evicted", "I-7", 14),
    plant(
        "eviction-without-waiting",
        "a node is evicted at the first hint, while its lease still runs",
        "I-7",
        14,
    ),
    plant("order-of-hashes", "homes of a dead node are given away in the order of a random hash", "I-31", 5),
    plant("time-turned-back", "the cluster's time follows a new leader's clock back", "I-5", 17),
    plant("sequence-unchecked", "a batch is applied as often as it comes", "OpenSIPS/opensips#2863", 1),
    plant(
        "batch-abandoned",
        "a batch whose leader died is given up, not sent again",
        "kamailio/kamailio#2547",
        12,
    ),
    plant("copy-admitted", "a copy of an INVITE that was decided is admitted as another call", "I-13", 1),
    plant("copy-answered", "a copy of an INVITE hears 482 where another call has it", "I-13", 1),
    plant(
        "one-name-for-two-calls",
        "names of calls do not say which life of a node drew them",
        "kamailio/kamailio#2757",
        2,
    ),
    plant("durable-before-the-sync", "the log says that entries are durable before they are", "I-8", 6),
    plant("vote-forgotten", "a vote is not written down", "I-32", 2),
    plant("torn-tail-believed", "a torn group of the log passes for a whole one", "crash within a write", 2)
        .within("--only torn-write --busy"),
    plant(
        "leader-restored",
        "a leader that restarts leads on without an election",
        "openraft, enable_leader_restore",
        3,
    ),
    plant(
        "slot-released-twice",
        "the end of a call gives its slots back twice",
        "OpenSIPS/opensips#1937, jambonz/sbc-inbound#177",
        1,
    ),
    plant("slot-leaked-by-cancel", "a cancelled call keeps its slot", "jambonz/sbc-outbound#226", 1),
    plant("slot-leaked-by-failover", "a target that failed keeps the call's slot", "I-4", 4),
    plant(
        "slots-die-with-their-node",
        "calls that change hands count no more",
        "hnimminh/libresbc#214, reversed",
        3,
    ),
    plant("limit-passed-by-one", "one call more than the limit is admitted", "I-1", 14),
    plant("limit-reached-too-early", "the last slot is never given", "I-2", 7).within("--busy"),
    plant("lowered-limit-drops-calls", "a limit lowered below its use ends calls", "I-6", 352),
    plant(
        "call-counted-twice",
        "a call counts twice in its trunk's rate windows",
        "OpenSIPS/opensips#2900",
        1,
    ),
    plant(
        "windows-cleared-by-reload",
        "rate windows begin anew when resources are put in place",
        "OpenSIPS/opensips#2243",
        2,
    ),
    plant("cdr-twice", "a call that was diverted has two CDRs", "Metaswitch/sprout#1199", 4),
    plant("cdr-missing-of-cancelled", "a cancelled call has no CDR", "jambonz/sbc-outbound#203", 1),
    plant(
        "cdr-lost-on-a-full-disk",
        "what a full disk refused of the CDR files is not written later",
        "I-29",
        1,
    )
    .within("--only disk-full --busy"),
    plant("bill-negative", "a call may end before it was answered, if civil time jumps", "I-30", 15),
    plant("money-passed-over", "a call is let in though its tenant has no money left", "I-50", 128),
    plant("money-kept-aside", "a cancelled call keeps the money that was set aside for it", "I-50", 67),
    plant("cost-taken-twice", "a tenant pays twice for a call", "I-50", 67),
    plant("menu-begins-anew", "a successor reads a menu from its beginning", "I-51", 66),
    plant("cseq-reused", "a successor goes on with its predecessor's CSeqs", "signalwire/freeswitch#1833", 5),
    plant("tags-swapped", "a successor swaps the tags of the caller's leg", "signalwire/freeswitch#2037", 1)
        .within("--only crash"),
    plant(
        "routes-reversed",
        "a successor reverses the route set of the caller's leg",
        "signalwire/freeswitch#2443",
        24,
    ),
    plant(
        "bridge-lost",
        "a successor does not tell the caller of the callee's BYE",
        "signalwire/freeswitch#2403",
        24,
    ),
    plant("deadlines-while-mute", "a callee's time runs out while nobody can hear it", "I-41", 147)
        .within("--busy --manner slow --faults 55"),
    plant("left-unasked", "a successor does not ask a peer over TCP whether it is still there", "I-8", 140)
        .within("--busy"),
    plant("branch-drawn-anew", "a successor's copy of the INVITE has another branch", "I-41", 2),
    plant("answer-not-repeated", "a successor does not repeat the 200 that has no ACK", "I-8", 10)
        .within("--only crash --busy"),
    plant("ack-not-repeated", "a callee that repeats its 2xx gets no ACK", "I-8", 52),
    plant(
        "cancel-forgotten",
        "a successor does not know that the caller gave up",
        "OpenSIPS/opensips#1388",
        687,
    ),
    plant("ringing-left-behind", "a successor takes answered calls only", "signalwire/freeswitch#723", 1),
    plant("update-forgotten", "a changed session is not recorded", "signalwire/freeswitch#755, #1141", 88),
    plant(
        "sentences-cut-short",
        "a home is given away before what was proposed there is said",
        "livekit/agents#3020",
        1,
    )
    .within("--only restart --busy"),
    plant(
        "resumed-without-address",
        "a node that is resumed as it gives up its own address lets go of it",
        "I-8",
        1,
    )
    .within("--only drain-resume --busy"),
    plant("drained-keeps-its-homes", "a drained node keeps its homes", "livekit/agents#3020", 14),
    plant(
        "late-answer-ignored",
        "an answer that crosses a CANCEL gets neither ACK nor BYE",
        "OpenSIPS/opensips#2867, I-15",
        528,
    ),
    plant(
        "refusal-unacknowledged",
        "a refusal is not acknowledged before the next target is tried",
        "signalwire/freeswitch#2144",
        150,
    ),
    plant(
        "refused-call-never-forgotten",
        "a refusal that nobody acknowledges is repeated for ever",
        "OpenSIPS/opensips#3343, timer H",
        4,
    )
    .within("--only peer-cut --busy"),
    plant("redirect-trusted-by-name", "a trusted name in a 302 is called wherever it leads", "I-25", 10),
    plant(
        "redirect-trusted-by-its-ending",
        "a name in a 302 is trusted if it ends as a trusted one does",
        "I-25",
        10,
    ),
    plant("redirect-hops-uncounted", "nobody counts how often a call is sent on", "I-25", 62),
    plant("redirect-loop-unnoticed", "a call is sent on to where it has been", "I-25", 10),
    plant("redirect-after-ringing", "a redirect is followed though its caller hears ringing", "I-26", 37)
        .within("--busy"),
    plant("redirect-sheds-its-slots", "a call that is sent on gives its gateway's slot back", "I-25", 10),
    plant("redirect-forgotten", "a successor does not know where a redirect led", "I-25", 21),
    plant("stranger-forwarded-to", "a call that a trunk forwards goes to the stranger itself", "I-25", 10),
    plant("forwarding-uncounted", "no trunk's windows count a call that it forwards", "I-1, toll fraud", 10),
    plant("forwarding-unbilled", "a call that a trunk forwards has no CDR of its own", "I-28", 10),
    plant("down-tried-first", "targets that are known to be down keep their place in a plan", "I-24", 4)
        .within("--only peer-cut"),
    plant("insides-shown", "what a network keeps to itself passes to the other side", "I-38, ES2020-01", 1),
    plant("help-is-limited", "an emergency call needs a free slot", "I-27", 15),
    plant("everyone-registers", "every node registers each account, whoever has claimed it", "I-23", 9),
    plant(
        "register-without-backoff",
        "a REGISTER that failed is sent again at once",
        "I-23, RFC 5626 section 4.5",
        97,
    ),
    plant(
        "any-realm-answered",
        "a registrar's challenge is answered whatever its realm",
        "I-35, digest leak",
        9,
    ),
    plant("claim-outlives-its-home", "what a dead node registered is registered by nobody", "I-22", 23),
    plant(
        "bindings-die-with-their-node",
        "a binding is lost with the node that heard the REGISTER",
        "I-8",
        19,
    ),
    plant("stranger-answered", "a source that nobody knows hears an answer", "I-36", 9),
    plant(
        "prack-left-to-the-caller",
        "a callee's reliable 183 gets no PRACK where the caller takes none",
        "RFC 3262 section 4",
        10,
    )
    .within("--manner early-answer"),
    plant(
        "plain-answer-is-final",
        "a caller that had the answer in a plain 183 gets none with its 200",
        "RFC 3261 section 13.2.1",
        50,
    ),
    plant(
        "late-offer-unanswered",
        "a 2xx that holds the offer is acknowledged at once, without an answer",
        "RFC 3261 section 13.2.2.4",
        53,
    ),
    plant("fork-left-up", "a second place's 2xx is taken for a copy of the first's", "I-44", 52),
    plant(
        "early-update-unnoticed",
        "what an UPDATE changes while it rings is answered, and forgotten",
        "I-42, RFC 3311",
        3,
    )
    .within("--manner update"),
    plant(
        "answer-to-the-source-port",
        "whoever does not ask for rport is answered as if it did",
        "I-43, RFC 3261 section 18.2.2",
        85,
    ),
    plant(
        "nonce-count-stands",
        "each request counts as the first use of its nonce",
        "RFC 7616 section 3.4",
        151,
    ),
    plant("prack-unheard", "a reliable 183 goes on being repeated after its PRACK", "RFC 3262 section 3", 11),
    plant(
        "moved-contact-ignored",
        "a peer that has moved is asked where it was",
        "I-43, RFC 3261 section 12.2",
        542,
    ),
    plant(
        "route-set-learnt-again",
        "the answer to a re-INVITE changes the route set",
        "I-43, RFC 3261 section 12.2",
        24,
    ),
    plant(
        "strict-router-taken-for-loose",
        "a strict router is asked as if it were a loose one",
        "I-43, RFC 3261 section 16.12",
        11,
    ),
    plant(
        "version-believed",
        "another description under the same version counts as repeated",
        "I-42, RFC 3264 section 8",
        129,
    ),
    plant(
        "odd-lines-passed-on",
        "the lines of a description stay in the order that its author had",
        "RFC 8866 section 5",
        11,
    ),
    plant(
        "zero-hold-unseen",
        "a hold by 0.0.0.0 is hidden behind an address of ours",
        "I-42, RFC 3264 section 8.4",
        53,
    ),
    plant(
        "refused-stream-left-out",
        "an answer has no line for a stream that is refused",
        "RFC 3264 section 6",
        85,
    ),
    plant("phone-context-ignored", "a local number loses its country", "RFC 3966 section 5.1.5", 43),
    plant(
        "empty-lines-end-a-stream",
        "an empty line before a message ends its connection",
        "I-49, RFC 3261 section 7.5",
        50,
    ),
    plant("followers-sleep-on", "a follower whose leader grants nothing gets no ticks again", "healing", 3),
    plant("votes-in-one-zone", "votes are given without a look at zones", "healing", 105),
    plant("log-overstated", "a candidate says that its log is longer than any", "I-45", 16),
    plant("batch-at-own-time", "each node applies a batch at its own civil time", "I-46", 15),
    plant("newcomer-says-nothing", "a node that waits with an empty disk does not say what for", "I-47", 8),
    plant("used-id-taken-again", "an id is taken again with another disk", "I-48", 8),
    plant("older-copy-trusted", "a disk that was set back takes part as if it were not", "I-48", 1)
        .within("--only copy-restored"),
    plant(
        "needed-node-removed",
        "a living node is removed though the others are too few without it",
        "an operator who names the wrong one",
        73,
    ),
    plant(
        "refusal-holds-the-home",
        "a refusal without an ACK keeps a node that stops from handing over",
        "I-8",
        654,
    ),
    plant(
        "yielded-home-entered",
        "a home that is given away while it is taken in gets its address",
        "I-7",
        113,
    ),
    plant(
        "abandoned-call-begins",
        "a call that is given up before it first runs binds its ports",
        "healing",
        395,
    )
    .within("--nodes 9 --calls 11 --faults 1,2,3,4,5,6,7,8,9,11,12,13,14,16"),
    of_shards("nonce-not-recalled", "the main group uses a nonce that it has lent", "I-54", 1634),
    of_shards("shard-nonce-forgotten", "a shard lets a second call in with the same nonce", "I-54", 1634),
    of_shards("shard-commits-for-the-mute", "a shard ends calls of a node that can't say BYE", "I-56", 969),
    of_shards("letters-read-twice", "mail between groups that comes again is read again", "I-28, I-52", 3),
    of_shards("token-spent-twice", "a shard keeps the token of a call that it lets in", "I-52", 2),
    of_shards("returned-tokens-kept", "a shard keeps the tokens that it says it has returned", "I-52", 2),
    of_shards("shard-changes-slots", "a shard sends a call on to another gateway by itself", "I-4", 10),
    plant("shard-unfenced", "a shard takes calls of a home's former holder", "I-7", 3)
        .within("--only isolation --nodes 6 --busy"),
    plant("lent-room-used", "the main group gives away room that is lent", "I-1", 301)
        .within("--nodes 9 --busy"),
    plant("lent-room-not-recalled", "calls are refused while room is only lent", "I-2", 7)
        .within("--nodes 6 --busy"),
    of_shards("lent-money-kept-aside", "the money of a loan does not come back with it", "I-50", 233),
    of_shards("loans-outlast-limits", "a lower limit recalls nothing", "I-6", 597),
    of_shards("loans-for-ever", "a loan that no call needs stays lent", "healing", 2),
    plant("withdrawal-forgotten", "a call that both groups let in counts twice", "I-3", 1)
        .within("--only shard-split --busy"),
    of_shards("shard-gone-with-its-calls", "a shard that is closed is gone at once", "I-8", 8),
    of_shards("shard-calls-uncounted", "calls of shards count in no window", "I-1", 2),
    plant("cdr-from-both-groups", "a call that both groups end leaves two records", "I-28", 4)
        .within("--only shard-split --busy"),
    plant(
        "late-call-rings-too",
        "a call that comes late from a shard rings beside its repetition",
        "I-13",
        2,
    )
    .within("--only shard-crash-at-invite --busy"),
    of_shards("shard-in-one-zone", "shards are founded without a look at zones", "healing", 3),
    of_shards("shard-stays-short", "a shard stays open though a node of it is gone", "healing", 2),
    plant("stalled-shard-awaited", "calls wait for a shard that does not answer", "I-55", 4)
        .within("--only shard-split --busy"),
    plant("fetched-before-the-news", "a call goes to the main group before that has heard of it", "I-8", 1)
        .within("--only shard-moved --busy"),
    of_shards("shard-keeps-its-leader", "nobody succeeds the leader of a shard", "healing", 4),
    plant("home-opened-early", "a home is opened before its calls have come from their shard", "I-57", 4)
        .within("--only shard-crash --busy"),
    of_shards("no-ports-spared", "a new call gets the port of one that only a shard knows", "I-37", 1064),
    of_shards(
        "salvaged-without-the-last-entries",
        "a lost shard's calls lack what its log has",
        "I-31",
        1790,
    ),
    of_shards(
        "shard-log-not-given-again",
        "a shard's leader holds a follower to what it has forgotten",
        "openraft's assertion",
        853,
    ),
    of_shards(
        "callee-is-a-stranger",
        "the late BYE of a callee that no gateway admits gets no answer",
        "I-8",
        1655,
    ),
    plant(
        "bye-into-the-old-connection",
        "a callee's 2xx on another connection does not draw our BYE there",
        "I-10",
        142,
    )
    .within("--nodes 15"),
    of_shards(
        "challenged-call-rings",
        "a late call rings though its caller was challenged anew",
        "I-13",
        779,
    ),
    plant("only-the-leader-carries", "mail waits for a shard's leader that is gone", "I-55", 3)
        .within("--only shard-crash --busy"),
];

const fn of_shards(name: &'static str, what: &'static str, lesson: &'static str, seed: u64) -> Plant {
    plant(name, what, lesson, seed).within("--nodes 9")
}

impl Plant {
    const fn within(self, world: &'static str) -> Plant {
        Plant { world, ..self }
    }
}

const fn plant(name: &'static str, what: &'static str, lesson: &'static str, seed: u64) -> Plant {
    Plant { name, what, lesson, seed, world: "" }
}
