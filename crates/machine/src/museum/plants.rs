//! What can be planted: each name is asked for somewhere in the code (`tests/tests/architecture.rs`), and each bug is
//! caught by the simulation or by the test that it names (`cargo xtask museum`).

use super::Plant;

/// All of them, by what they break: promises, homes and leases, replication, limits, records, dialogs.
pub static PLANTS: &[Plant] = &[
    plant("answer-before-commit", "the caller hears 200 before the answer is committed", "I-9"),
    plant("ack-before-commit", "the callee's 2xx is acknowledged before the answer is committed", "I-9"),
    plant("trying-before-admission", "the caller hears 100 before its call is admitted", "I-9"),
    plant("invite-before-attempt", "the next callee gets its INVITE before the attempt is committed", "I-9"),
    plant("refusal-before-commit", "the caller hears a final refusal before the end is committed", "I-9"),
    plant("bye-answered-before-commit", "a BYE is answered before the end is committed", "I-9"),
    plant("reinvite-trying-before-commit", "a re-INVITE gets its 100 before it is committed", "I-9"),
    plant("snapshot-without-prices", "a snapshot is read without the tariffs of live calls", "I-31"),
    plant("snapshot-term-forgotten", "a node that starts from a snapshot misses the end of its term", "I-31"),
    plant("srtp-marks-forgotten", "a successor's SRTP indices begin at 0", "I-42, I-98"),
    plant("srtcp-index-restarts", "a successor's SRTCP indices begin at 0", "I-100"),
    plant("adopted-end-unattended", "an adopted call that is closing gets no actor", "I-11"),
    plant("drain-moves-ringing-call", "a drain gives up a node's own address while a call rings there", "I-85"),
    plant("billed-until-takeover", "a peer whose BYE was lost with its node is billed until the takeover", "I-71"),
    plant("former-legs-rollovers-kept", "after a takeover, a leg that replaces another continues its SRTP indices", "I-66")
        .by_test("a_leg_that_is_added_after_a_takeover_counts_its_rollovers_from_0"),
    plant("session-timer-restarts", "a session timer ignores the time since its commit", "I-17, I-98"),
    plant("ringing-session-timer-forgotten", "a call that is restored while it rings gets no session timer", "I-98, I-99"),
    plant("ringing-forgotten", "a successor forgets that its caller has had an 18x", "I-26, I-98"),
    plant("old-remote-target-kept", "the record keeps a leg's former Contact", "I-43, I-98"),
    plant("former-contact-stays", "a successor does not unregister the former Contact", "I-22"),
    plant("orphan-not-announced", "a call that leaves a lost holder's shard is not restored", "I-8")
        .within("--only shard-crash --busy"),
    plant("epoch-unchecked", "what a former holder proposes is applied", "I-7"),
    plant("epoch-unchanged", "a home changes hands without a new epoch", "I-7"),
    plant("lost-home-kept", "a node does not leave a home that another holds", "I-7, sipwise/rtpengine#522"),
    plant(
        "timers-of-a-former-holder",
        "calls of a home that moved live on at its former holder, timers and all",
        "kamailio/kamailio#3656, #2080",
    ),
    plant("threads-keep-a-lost-home", "only the main thread hears that a home is another node's", "I-7"),
    plant("kept-address-announced", "an address is announced without a lease", "I-63"),
    plant("announcement-ignored", "an address is kept after another machine has announced it", "I-63"),
    plant("kept-address-comes-back", "an address that was given up is kept again without a lease", "I-63")
        .by_test("an_announcement_of_another_machine_ends_a_kept_address_until_the_next_lease"),
    plant("kept-without-limit", "an address is kept for longer than keep_floating_for", "I-63"),
    plant("announcement-not-repeated", "a new holder stops announcing while the old one is away", "I-63"),
    plant("kept-call-runs-its-timers", "a call at a kept address sends by its own timers", "I-63"),
    plant("kept-end-unreported", "the next holder is not told of a BYE at a kept address", "I-63"),
    plant("lease-ignored", "a node speaks without a lease", "I-33"),
    plant("lease-counts-from-the-answer", "a lease counts from the answer and not from the asking", "I-7"),
    plant(
        "pause-unnoticed",
        "what a process stood still does not count against its lease",
        "pauses are faults",
    ),
    plant("lease-without-quorum", "a leader grants leases without a quorum behind it", "I-33"),
    plant("lease-for-the-evicted", "a leader grants a lease to a node that was evicted", "I-7"),
    plant(
        "eviction-without-waiting",
        "a node is evicted at the first hint, while its lease still runs",
        "I-7",
    ),
    plant("order-of-hashes", "homes of a dead node are given away in the order of a random hash", "I-31"),
    plant("time-turned-back", "the cluster's time follows a new leader's clock back", "I-5")
        .by_test("a_new_leaders_old_stamp_does_not_set_the_time_before_that_of_the_state"),
    plant("sequence-unchecked", "a batch is applied as often as it comes", "OpenSIPS/opensips#2863"),
    plant(
        "batch-abandoned",
        "a batch whose leader died is given up, not sent again",
        "kamailio/kamailio#2547",
    ),
    plant("copy-admitted", "a copy of an INVITE that was decided is admitted as another call", "I-13"),
    plant("copy-answered", "a copy of an INVITE hears 482 where another call has it", "I-13"),
    plant("handed-again-before-the-fence", "an INVITE goes to another node while a shard may have admitted it", "I-13"),
    plant(
        "one-name-for-two-calls",
        "names of calls do not say which life of a node drew them",
        "kamailio/kamailio#2757",
    ),
    plant("durable-before-the-sync", "the log says that entries are durable before they are", "I-8"),
    plant("vote-forgotten", "a vote is not written down", "I-32"),
    plant("torn-tail-believed", "a torn group of the log passes for a whole one", "crash within a write")
        .within("--only torn-write --busy"),
    plant(
        "leader-restored",
        "a leader that restarts leads on without an election",
        "openraft, enable_leader_restore",
    ),
    plant(
        "slot-released-twice",
        "the end of a call gives its slots back twice",
        "OpenSIPS/opensips#1937, jambonz/sbc-inbound#177",
    ),
    plant("slot-leaked-by-cancel", "a cancelled call keeps its slot", "jambonz/sbc-outbound#226"),
    plant("slot-leaked-by-failover", "a target that failed keeps the call's slot", "I-4"),
    plant(
        "slots-die-with-their-node",
        "calls that change hands count no more",
        "hnimminh/libresbc#214, reversed",
    ),
    plant("limit-passed-by-one", "one call more than the limit is admitted", "I-1"),
    plant("limit-reached-too-early", "the last slot is never given", "I-2").within("--busy"),
    plant("paid-legs-unlimited", "legs to carriers take no slot of `limits.paid_legs`", "I-1"),
    plant("second-too-short", "`limits.per_second` counts a tenth of a second", "I-1"),
    plant("tenant-limit-passed", "a tenant gets one channel more than its limit", "I-1"),
    plant("gateway-rate-ignored", "a gateway's rate limits refuse nothing", "futel/asteriskserver#212"),
    plant("lowered-limit-drops-calls", "a limit lowered below its use ends calls", "I-6"),
    plant("call-counted-twice", "a call counts twice in its trunk's rate windows", "OpenSIPS/opensips#2900"),
    plant(
        "windows-cleared-by-reload",
        "rate windows begin anew when resources are put in place",
        "OpenSIPS/opensips#2243",
    ),
    plant("cdr-twice", "a call that was diverted has two CDRs", "Metaswitch/sprout#1199"),
    plant("cdr-missing-of-cancelled", "a cancelled call has no CDR", "jambonz/sbc-outbound#203"),
    plant(
        "cdr-lost-on-a-full-disk",
        "what a full disk refused of the CDR files is not written later",
        "I-29",
    )
    .within("--only disk-full --busy"),
    plant("bill-negative", "a call may end before it was answered, if civil time jumps", "I-30"),
    plant("money-passed-over", "a call is let in though its tenant has no money left", "I-50"),
    plant("money-kept-aside", "a cancelled call keeps the money that was set aside for it", "I-50"),
    plant("cost-taken-twice", "a tenant pays twice for a call", "I-50"),
    plant("menu-begins-anew", "a successor reads a menu from its beginning", "I-51").within(CONVERSATIONS),
    plant("cseq-reused", "a successor goes on with its predecessor's CSeqs", "signalwire/freeswitch#1833"),
    plant("tags-swapped", "a successor swaps the tags of the caller's leg", "signalwire/freeswitch#2037")
        .within("--only crash"),
    plant(
        "routes-reversed",
        "a successor reverses the route set of the caller's leg",
        "signalwire/freeswitch#2443",
    ),
    plant(
        "bridge-lost",
        "a successor does not tell the caller of the callee's BYE",
        "signalwire/freeswitch#2403",
    ),
    plant("deadlines-while-mute", "a callee's time runs out while nobody can hear it", "I-41")
        .by_test("a_callee_is_not_given_up_for_its_silence_while_the_node_has_no_lease"),
    plant("left-unasked", "a successor does not ask a peer whether it is still there", "I-8")
        .within("--busy"),
    plant("branch-drawn-anew", "a successor's copy of the INVITE has another branch", "I-41"),
    plant("answer-not-repeated", "a successor does not repeat the 200 that has no ACK", "I-8")
        .within("--only crash --busy"),
    plant("ack-not-repeated", "a callee that repeats its 2xx gets no ACK", "I-8"),
    plant("cancel-forgotten", "a successor does not know that the caller gave up", "OpenSIPS/opensips#1388"),
    plant("ringing-left-behind", "a successor takes answered calls only", "signalwire/freeswitch#723"),
    plant("update-forgotten", "a changed session is not recorded", "signalwire/freeswitch#755, #1141"),
    plant(
        "sentences-cut-short",
        "a home is given away before what was proposed there is said",
        "livekit/agents#3020",
    )
    .within("--only restart --busy"),
    plant(
        "resumed-without-address",
        "a node that is resumed as it gives up its own address lets go of it",
        "I-8",
    )
    .within("--only drain-resume --busy"),
    plant("failing-address-kept", "a node whose hook fails keeps the home", "I-95"),
    plant("failing-address-circles", "a home whose hook fails everywhere goes from node to node", "I-95")
        .by_test("an_address_that_fails_everywhere_stays_at_one_node_which_retries_less_and_less"),
    plant("former-holder-is-a-claim", "a takeover makes the new holder report another machine's claim", "I-7")
        .by_test("an_address_is_probed_three_times_once_its_former_holder_has_lost_it"),
    plant("drained-keeps-its-homes", "a drained node keeps its homes", "livekit/agents#3020"),
    plant(
        "late-answer-ignored",
        "an answer that crosses a CANCEL gets neither ACK nor BYE",
        "OpenSIPS/opensips#2867, I-15",
    ),
    plant(
        "refusal-unacknowledged",
        "a refusal is not acknowledged before the next target is tried",
        "signalwire/freeswitch#2144",
    ),
    plant(
        "refused-call-never-forgotten",
        "a refusal that nobody acknowledges is repeated for ever",
        "OpenSIPS/opensips#3343, timer H",
    )
    .within("--only peer-cut --busy"),
    plant("redirect-trusted-by-name", "a trusted name in a 302 is called wherever it leads", "I-25"),
    plant(
        "redirect-trusted-by-its-ending",
        "a name in a 302 is trusted if it ends as a trusted one does",
        "I-25",
    ),
    plant("redirect-hops-uncounted", "nobody counts how often a call is sent on", "I-25"),
    plant("redirect-loop-unnoticed", "a call is sent on to where it has been", "I-25"),
    plant("redirect-after-ringing", "a redirect is followed though its caller hears ringing", "I-26")
        .within("--busy"),
    plant("redirect-sheds-its-slots", "a call that is sent on gives its gateway's slot back", "I-25"),
    plant("redirect-forgotten", "a successor does not know where a redirect led", "I-25"),
    plant("stranger-forwarded-to", "a call that a trunk forwards goes to the stranger itself", "I-25"),
    plant("forwarding-uncounted", "no trunk's windows count a call that it forwards", "I-1, toll fraud"),
    plant("forwarding-unbilled", "a call that a trunk forwards has no CDR of its own", "I-28"),
    plant("down-tried-first", "targets that are known to be down keep their place in a plan", "I-24")
        .within("--only peer-cut"),
    plant("insides-shown", "what a network keeps to itself passes to the other side", "I-38, ES2020-01"),
    plant("help-is-limited", "an emergency call needs a free slot", "I-27"),
    plant("everyone-registers", "every node registers each account, whoever has claimed it", "I-23"),
    plant(
        "register-without-backoff",
        "a REGISTER that failed is sent again at once",
        "I-23, RFC 5626 section 4.5",
    ),
    plant(
        "any-realm-answered",
        "a registrar's challenge is answered whatever its realm",
        "I-35, digest leak",
    ),
    plant("claim-outlives-its-home", "what a dead node registered is registered by nobody", "I-22"),
    plant("bindings-die-with-their-node", "a binding is lost with the node that heard the REGISTER", "I-8"),
    plant("stranger-answered", "a source that nobody knows hears an answer", "I-36"),
    plant(
        "prack-left-to-the-caller",
        "a callee's reliable 183 gets no PRACK where the caller takes none",
        "RFC 3262 section 4",
    )
    .within("--manner early-answer"),
    plant(
        "plain-answer-is-final",
        "a caller that had the answer in a plain 183 gets none with its 200",
        "RFC 3261 section 13.2.1",
    )
    .within("--manner plain-answer"),
    plant(
        "late-offer-unanswered",
        "a 2xx that holds the offer is acknowledged at once, without an answer",
        "RFC 3261 section 13.2.2.4",
    )
    .within("--manner late-offer"),
    plant("fork-left-up", "a second place's 2xx is taken for a copy of the first's", "I-44")
        .within("--manner fork"),
    plant(
        "early-update-unnoticed",
        "what an UPDATE changes while it rings is answered, and forgotten",
        "I-42, RFC 3311",
    )
    .within("--manner update"),
    plant(
        "answer-to-the-source-port",
        "whoever does not ask for rport is answered as if it did",
        "I-43, RFC 3261 section 18.2.2",
    )
    .within("--manner port"),
    plant("second-account-forgotten", "a successor sends the credentials of a gateway's first account", "I-98")
        .by_test("a_call_through_the_second_account_keeps_its_credentials_after_a_takeover"),
    plant("deleted-trunk-stops-recording", "a forwarded call is not recorded if its trunk is deleted while it rings", "I-68")
        .by_test("a_forwarded_call_is_recorded_although_its_trunk_is_deleted_while_it_rings"),
    plant("nonce-count-stands", "each request counts as the first use of its nonce", "RFC 7616 section 3.4")
        .within("--manner challenge"),
    plant("prack-unheard", "a reliable 183 goes on being repeated after its PRACK", "RFC 3262 section 3"),
    plant(
        "moved-contact-ignored",
        "a peer that has moved is asked where it was",
        "I-43, RFC 3261 section 12.2",
    )
    .within("--manner contact"),
    plant(
        "route-set-learnt-again",
        "the answer to a re-INVITE changes the route set",
        "I-43, RFC 3261 section 12.2",
    ),
    plant(
        "strict-router-taken-for-loose",
        "a strict router is asked as if it were a loose one",
        "I-43, RFC 3261 section 16.12",
    ),
    plant(
        "version-believed",
        "another description under the same version counts as repeated",
        "I-42, RFC 3264 section 8",
    )
    .within("--manner same-version"),
    plant(
        "odd-lines-passed-on",
        "the lines of a description stay in the order that its author had",
        "RFC 8866 section 5",
    ),
    plant(
        "zero-hold-unseen",
        "a hold by 0.0.0.0 is hidden behind an address of ours",
        "I-42, RFC 3264 section 8.4",
    )
    .within("--manner zero-hold"),
    plant(
        "refused-stream-left-out",
        "an answer has no line for a stream that is refused",
        "RFC 3264 section 6",
    )
    .within("--manner streams"),
    plant("phone-context-ignored", "a local number loses its country", "RFC 3966 section 5.1.5")
        .within("--manner number"),
    plant(
        "empty-lines-end-a-stream",
        "an empty line before a message ends its connection",
        "I-49, RFC 3261 section 7.5",
    )
    .within("--manner ping"),
    plant("followers-sleep-on", "a follower never stands for election", "healing"),
    plant("election-timer-fixed", "the election timeout does not grow after a failed election", "I-59")
        .by_test("the_wait_doubles_with_each_vote_until_a_leader_sends"),
    plant("emergency-needs-the-log", "a node that can't write its log refuses an emergency call", "I-27"),
    plant("forward-without-payer", "a leg that a delivery list forwards names no payer", "I-58")
        .within(CONVERSATIONS),
    plant(
        "transfer-forgotten",
        "a successor does not continue a transfer whose target is being called",
        "I-61",
    )
    .within(CONVERSATIONS),
    plant("refer-passed-before-commit", "a REFER is passed on before its CSeq is committed", "I-61")
        .within(CONVERSATIONS),
    plant("transferor-keeps-channel", "a leg that a transfer has replaced keeps its slot", "I-62")
        .within(CONVERSATIONS),
    plant("recorder-invited-again", "a successor begins a second dialog with the recorder", "I-64")
        .within(CONVERSATIONS),
    plant("queue-in-any-order", "a freed channel goes to whichever caller asks first", "I-65")
        .within(CONVERSATIONS),
    plant("record-deleted-at-end", "a call's record is deleted while it still owes a response", "I-83"),
    plant("dismissal-forgotten", "a successor does not release a callee that its predecessor has given up", "I-83"),
    plant("reinvite-forgotten", "a successor does not respond to a re-INVITE that has got its 100", "I-8")
        .within(CONVERSATIONS),
    plant("other-law-dropped", "no audio passes between PCMA and PCMU", "I-66").within(CONVERSATIONS),
    plant("info-digit-twice", "a digit that came as INFO is sent twice", "I-67").within(CONVERSATIONS),
    plant("spool-not-copied", "the second node gets no audio", "I-68").within(CONVERSATIONS),
    plant("file-written-without-consent", "a node writes a file while another has audio of it", "I-68")
        .by_test("the_file_of_a_call_that_ends_at_its_takeover_waits_for_the_copy"),
    plant("recording-not-continued", "a successor does not continue a file", "I-68").within(CONVERSATIONS),
    plant("hold-forgotten", "a successor does not continue the API's hold", "I-66").within(CONVERSATIONS),
    plant("pause-forgotten", "a successor records a paused call", "I-69").within(CONVERSATIONS),
    plant("agent-gets-two-calls", "an agent has a second channel", "I-90"),
    plant("agent-stays-busy", "a waiting caller keeps the channel of the agent that missed it", "I-91"),
    plant("own-call-leaves-agent-free", "an agent that dials out gets a queue's caller", "I-90"),
    plant("absent-agent-stays-ready", "an agent is not paused after `pause_after` misses", "I-93"),
    plant("failing-pbx-keeps-its-place", "a group offers its calls to a PBX that has just failed", "I-97"),
    plant("fewest-calls-takes-turns", "`fewest-calls` chooses the member that was idle longest", "I-97"),
    plant("free-agent-wakes-nobody", "an agent that becomes free gives no waiting caller a turn", "I-92"),
    plant("queue-tries-once", "a queue does not call a busy target again", "I-70").within(CONVERSATIONS),
    plant("longest-wait-ignored-while-ringing", "a queue does not overflow while a target rings", "I-70")
        .within(CONVERSATIONS),
    plant("last-second-free", "a second that has begun is not charged", "I-71").within(CONVERSATIONS),
    plant("band-ignored", "the rate of a time band never applies", "I-71").within(CONVERSATIONS),
    plant("events-forgotten", "a successor drops the committed events of a call", "I-72")
        .within(CONVERSATIONS),
    plant("menu-key-forgotten", "the key that a caller has chosen is not recorded", "I-72").within(CONVERSATIONS),
    plant("ringing-counts-as-answered", "a target that rings when the caller leaves a flow has answered", "I-72")
        .by_test("each_way_of_ending_has_its_outcome"),
    plant("prompt-for-the-other-leg", "the API's prompt is played to the wrong party", "I-73")
        .within(CONVERSATIONS),
    plant("tenant-id-reused", "a new tenant has the id of the deleted one of its name", "I-80")
        .within(CONVERSATIONS),
    plant("late-command-by-name", "a late command changes the next tenant of a name", "I-80")
        .by_test("late_requests_change_nothing_of_the_next_tenant_of_the_name"),
    plant("late-audit-entry-by-name", "a late audit entry goes to the next tenant of a name", "I-80")
        .by_test("late_requests_change_nothing_of_the_next_tenant_of_the_name"),
    plant("late-attempt-by-name", "a late attempt is shown to the next owner of its trunk", "I-80")
        .by_test("a_late_attempt_of_a_flow_does_not_reach_the_trunks_next_tenant"),
    plant("late-shard-call-by-name", "a shard's late call is shown to the next owner of its trunk", "I-80")
        .by_test("a_late_call_in_a_shard_is_not_given_to_the_next_owner_of_the_trunk"),
    plant("other-leg-traced", "a trace shows a tenant the leg of another", "I-80").within(CONVERSATIONS),
    plant("statement-number-skipped", "a number is skipped between two months", "I-81").within(CONVERSATIONS),
    plant("warning-names-callee", "a Warning names the full trunk of another tenant", "I-80")
        .within(CONVERSATIONS),
    plant("failed-batch-skipped", "a batch that the sink refused counts as delivered", "I-75"),
    plant("sink-backlog-skipped", "a new deliverer begins after the newest CDR", "I-75"),
    plant("only-resources-restored", "a restore leaves out balances and tokens", "I-76"),
    plant(
        "request-overtakes-lost-one",
        "a request is sent before an earlier one whose first copy never left",
        "I-12",
    )
    .by_test("a_lost_request_is_repeated_before_a_later_one"),
    plant(
        "former-leader-awaited",
        "a voter that is linked to a former leader refuses a leader that it does not know",
        "I-47",
    ),
    plant("moved-peer-not-followed", "requests go to the port that a peer behind NAT has left", "I-19"),
    plant("draft-is-seen", "the rows of a large change count before it is activated", "I-60"),
    plant("votes-in-one-zone", "votes are given without a look at zones", "healing"),
    plant("older-snapshot-kept", "a snapshot whose build ends late replaces a newer one", "I-45")
        .by_test("an_older_snapshot_does_not_replace_a_newer_one"),
    plant("late-entries-show-the-time", "a starting node takes the time of entries from before an outage for the present", "I-71")
        .by_test("an_outage_is_billed_although_a_node_starts_with_the_entries_from_before_it"),
    plant("log-overstated", "a candidate says that its log is longer than any", "I-45"),
    plant("batch-at-own-time", "each node applies a batch at its own civil time", "I-46"),
    plant("newcomer-says-nothing", "a node that waits with an empty disk does not say what for", "I-47"),
    plant("used-id-taken-again", "an id is taken again with another disk", "I-48"),
    plant("older-copy-trusted", "a disk that was set back takes part as if it were not", "I-48")
        .within("--only copy-restored"),
    plant(
        "needed-node-removed",
        "a living node is removed though the others are too few without it",
        "an operator who names the wrong one",
    ),
    plant(
        "refusal-holds-the-home",
        "a refusal without an ACK keeps a node that stops from handing over",
        "I-8",
    ),
    plant("yielded-home-entered", "a home that is given away while it is taken in gets its address", "I-7")
        .by_test("a_home_that_the_node_no_longer_holds_is_not_opened"),
    plant("abandoned-call-begins", "a call that is given up before it first runs binds its ports", "healing")
        .by_test("a_call_that_is_given_up_before_its_actor_has_run_binds_no_ports"),
    of_shards("nonce-not-recalled", "the main group uses a nonce that it has lent", "I-54"),
    of_shards("shard-nonce-forgotten", "a shard lets a second call in with the same nonce", "I-54"),
    of_shards("shard-commits-for-the-mute", "a shard ends calls of a node that can't say BYE", "I-56"),
    of_shards("letters-read-twice", "mail between groups that comes again is read again", "I-28, I-52"),
    of_shards("token-spent-twice", "a shard keeps the token of a call that it lets in", "I-52"),
    of_shards("returned-tokens-kept", "a shard keeps the tokens that it says it has returned", "I-52"),
    of_shards("shard-changes-slots", "a shard sends a call on to another gateway by itself", "I-4"),
    plant("shard-unfenced", "a shard takes calls of a home's former holder", "I-7")
        .within("--only isolation --nodes 6 --busy"),
    plant("frozen-call-unfetched", "a command of a frozen call overtakes its record", "I-8")
        .by_test("a_frozen_call_ends_before_its_turn_to_move_and_leaves_one_record"),
    plant("lent-room-used", "the main group gives away room that is lent", "I-1").within("--nodes 9 --busy"),
    plant("lent-room-not-recalled", "calls are refused while room is only lent", "I-2")
        .within("--nodes 6 --busy"),
    of_shards("lent-money-kept-aside", "the money of a loan does not come back with it", "I-50"),
    of_shards("loans-outlast-limits", "a lower limit recalls nothing", "I-6"),
    of_shards("loans-for-ever", "a loan that no call needs stays lent", "healing"),
    plant("withdrawal-forgotten", "a call that both groups let in counts twice", "I-3")
        .within("--only shard-split --busy"),
    of_shards("shard-gone-with-its-calls", "a shard that is closed is gone at once", "I-8"),
    of_shards("shard-calls-uncounted", "calls of shards count in no window", "I-1"),
    of_shards("shard-gateway-calls-uncounted", "calls of shards count in no window of a gateway", "I-1"),
    plant("shard-caller-takes-a-busy-channel", "a shard's queued caller gets a channel above the limit", "I-1")
        .by_test("callers_in_a_shard_get_the_agent_in_order_and_stay_there"),
    plant("cdr-from-both-groups", "a call that both groups end leaves two records", "I-28")
        .within("--only shard-split --busy"),
    plant("late-call-rings-too", "a call that comes late from a shard rings beside its repetition", "I-13")
        .within("--only shard-crash-at-invite --busy"),
    of_shards("shard-in-one-zone", "shards are founded without a look at zones", "healing"),
    of_shards("shard-stays-short", "a shard stays open though a node of it is gone", "healing"),
    plant("stalled-shard-awaited", "calls wait for a shard that does not answer", "I-55")
        .within("--only shard-split --busy"),
    plant("fetched-before-the-news", "a call goes to the main group before that has heard of it", "I-8")
        .within("--only shard-moved --busy"),
    of_shards("shard-keeps-its-leader", "nobody succeeds the leader of a shard", "healing"),
    plant("home-opened-early", "a home is opened before its calls have come from their shard", "I-57")
        .within("--only shard-crash --busy"),
    plant("no-ports-spared", "a new call gets the port of one that only a shard knows", "I-37")
        .by_test("a_call_with_a_spare_port_is_the_main_groups"),
    plant("restored-ports-unreserved", "a call takes the ports of one that is still being restored", "I-37")
        .by_test("a_takeover_reserves_the_ports_before_any_actor_runs"),
    plant("free-ports-unwatched", "a port that still receives goes to the next call", "I-37")
        .by_test("a_successor_watches_free_ports_before_its_first_call"),
    plant("earlier-stream-forwarded", "a call gets the stream of its port's last call", "I-37")
        .by_test("an_earlier_stream_stays_out_of_the_next_call_also_after_a_takeover"),
    plant("foreign-stream-forgotten", "a successor forwards the stream of an earlier call", "I-37")
        .by_test("an_earlier_stream_stays_out_of_the_next_call_also_after_a_takeover"),
    plant("leg-ignores-registration", "an INVITE leaves from its call's home, which a NAT does not admit", "I-82"),
    plant("former-source-untried", "a peer that admits only the call's home gets no call", "I-82")
        .by_test("a_leg_that_gets_403_or_no_response_is_tried_again_from_the_home_of_its_call"),
    plant("moved-source-unnoticed", "a call outlasts the address to which its peer sends the BYE", "I-82")
        .by_test("an_answered_call_leaves_nothing_behind_at_own_addresses"),
    plant("salvaged-without-the-last-entries", "a lost shard's calls lack what its log has", "I-31")
        .by_test("the_last_node_of_a_shard_brings_the_last_change_of_a_call_though_it_has_restarted"),
    plant(
        "shard-log-not-given-again",
        "a shard's leader holds a follower to what it has forgotten",
        "openraft's assertion",
    )
    .by_test("a_node_whose_shard_log_was_set_back_is_given_it_again"),
    plant("callee-is-a-stranger", "the late BYE of a callee that no gateway admits gets no answer", "I-8")
        .by_test("a_late_bye_from_an_unknown_address_gets_481_only_if_it_is_a_callees"),
    plant(
        "bye-into-the-old-connection",
        "a callee's 2xx on another connection does not draw our BYE there",
        "I-10",
    )
    .by_test("a_callee_that_repeats_its_2xx_on_another_connection_gets_the_bye_there_once"),
    of_shards("challenged-call-rings", "a late call rings though its caller was challenged anew", "I-13"),
    plant("only-the-leader-carries", "mail waits for a shard's leader that is gone", "I-55")
        .within("--only shard-crash --busy"),
    of_shards(
        "emergency-in-two-batches",
        "an emergency call that had no majority is committed in two batches",
        "I-13",
    ),
    plant(
        "copy-with-credentials-challenged",
        "a successor challenges a retransmitted INVITE that was decided",
        "I-13",
    )
    .by_test("a_retransmitted_invite_with_credentials_is_not_challenged_by_a_node_that_has_only_its_record"),
    plant(
        "yielding-home-left-early",
        "a home that waits to cancel a callee is left when another home moves",
        "I-8",
    )
    .by_test("a_node_that_stops_waits_also_when_another_home_moves_meanwhile"),
    plant(
        "dialled-before-the-address",
        "a successor opens connections before the address of its home is up",
        "I-8",
    )
    .by_test("messages_wait_for_their_address_without_a_limit"),
    plant("abandoned-callee-left", "a home moves while a cancelled callee has not responded", "I-8")
        .by_test("a_node_that_stops_waits_to_cancel_a_silent_callee"),
    plant("second-invite-unrecorded", "a successor responds to the INVITE that its caller has given up", "I-8")
        .by_test("a_second_invite_at_another_home_outlives_the_calls_node"),
    plant("second-invite-takes-open-call", "a second INVITE takes the place of one that still has its connection", "I-8")
        .by_test("a_second_invite_is_a_new_call_while_the_first_has_its_connection"),
    plant("half-open-caller-doubled", "a second INVITE is a new call if the first one's connection is half-open", "I-12"),
    plant("second-invite-overtakes-handed", "a second INVITE is a new call until the first, spread one is admitted", "I-13")
        .by_test("a_second_invite_waits_for_the_admission_of_the_first"),
    plant("refusal-with-two-tags", "the copy of a refused INVITE is refused under another tag", "I-13")
        .by_test("the_copy_of_a_refused_invite_gets_the_same_tag_from_any_node"),
    plant("unsent-answer-billed", "a caller pays for a call whose 200 never left the node", "I-71")
        .by_test("a_caller_whose_200_waits_for_a_lease_pays_only_if_it_joins_the_call"),
    plant("stale-answer-moves-call", "a linked call keeps the media address of a dead node", "I-70"),
    plant("held-sends-dropped", "a message for a connection is dropped while the node has no lease", "I-8")
        .by_test("held_messages_are_sent_once_and_in_order"),
    plant(
        "source-port-dialled",
        "a lost connection is opened again to the port that it came from",
        "RFC 3261 section 18.2.2",
    )
    .by_test("an_in_dialog_request_without_a_connection_goes_to_its_next_hop"),
    plant(
        "moved-sdp-uncommitted",
        "a call sends the SDP of its new home before that is committed",
        "RFC 3264 section 8",
    )
    .by_test("a_third_home_uses_an_unused_sdp_version"),
    plant("newcomer-votes", "a node with an empty disk votes before it has the log", "I-32"),
    plant("lost-attempt-resumed", "a flow's cancelled INVITE is repeated with other SDP", "I-12")
        .by_test("a_successor_of_the_new_home_does_not_repeat_the_cancelled_invite"),
    plant(
        "rehomed-before-the-attempt",
        "a ringing call commits its new home apart from its next attempt",
        "I-41",
    )
    .by_test("a_ringing_call_whose_second_home_dies_too_is_cancelled_where_it_was"),
    plant(
        "reinvite-repeated-after-bye",
        "an unanswered re-INVITE is retransmitted after the BYE",
        "RFC 3261 section 12.2.2",
    )
    .by_test("a_reinvite_without_an_answer_is_repeated_until_the_bye_and_no_longer"),
    plant(
        "refusal-forgotten",
        "a successor does not know the status with which an INVITE was refused",
        "I-8",
    )
    .by_test("a_repeated_invite_gets_the_same_refusal_unless_it_was_answered_first"),
    plant(
        "late-heartbeat-answer-ignored",
        "an answer to a heartbeat counts only before the next heartbeat",
        "healing",
    )
    .by_test("an_acknowledgement_counts_from_when_its_request_was_sent"),
    plant(
        "drain-requested-once",
        "a node that stops without a majority does not request its drain again",
        "I-8",
    )
    .by_test("a_node_that_stops_without_a_majority_hands_over_when_there_is_one_again"),
    plant(
        "late-bye-not-repeated",
        "a late 2xx that is repeated on a new connection gets ACK and no BYE",
        "I-15",
    )
    .by_test("a_late_callee_that_lost_its_connection_gets_ack_and_bye_again"),
    plant(
        "timer-outlives-its-call",
        "a timer that is set while an earlier one is due is never cleared",
        "healing",
    ),
    plant("redirect-contact-twice", "a Contact that a 302 names twice is called twice", "I-25"),
    plant("redirect-waiting-contact-twice", "a Contact that two redirects name is called twice", "I-25"),
    plant(
        "redirect-ack-forgotten",
        "a successor does not acknowledge a repeated 302",
        "RFC 3261 section 17.1.1.3",
    )
    .by_test("ps22_a_redirect_that_is_repeated_to_a_successor_is_acknowledged"),
    plant(
        "half-change-kept",
        "a removal does not finish a change of voters that was left half done",
        "healing",
    ),
    plant(
        "unknown-leader-refused",
        "a voter refuses links from a leader that its log does not know",
        "healing",
    ),
    plant(
        "successor-uses-its-clock",
        "a call that is taken over is timed by its new node's wall clock",
        "I-50",
    ),
    plant("own-clock-dates", "a node dates calls by its own clock against the majority", "I-77")
        .by_test("a_node_with_a_wrong_clock_dates_calls_by_the_majority"),
    plant("outage-not-counted", "the windows of limits stand still while all nodes are off", "I-78"),
    plant("link-blamed-without-witness", "all nodes become unready when probes between them fail", "I-79")
        .by_test("a_home_stays_when_no_node_has_a_working_link"),
    plant("dead-link-tolerated", "a home stays at a link that passes nothing", "I-79"),
    plant("disputed-outage-billed", "an outage is billed by clocks that disagree", "I-77")
        .by_test("an_outage_is_not_billed_by_clocks_that_disagree"),
    plant(
        "refused-step-restarts-flow",
        "a flow begins again if its node dies after a limit has refused a step",
        "I-65",
    )
    .by_test("a_flow_whose_target_is_full_does_not_begin_again_after_a_takeover"),
    plant("refused-step-unreported", "a limit's refusal of a step is lost with its node", "I-8")
        .by_test("a_flow_whose_target_is_full_does_not_begin_again_after_a_takeover"),
    plant("query-outlives-its-home", "a look-up is retransmitted through the home's next holder", "I-83")
        .by_test("a_query_ends_when_its_node_loses_the_home"),
    plant("evicted-start-fails", "a node that is evicted while it starts exits", "healing")
        .by_test("a_node_that_is_cut_off_while_it_starts_serves_afterwards"),
    plant("restored-before-addresses", "a restarted node moves a leg away from another node's living address", "I-82")
        .by_test("a_restarted_node_keeps_a_leg_at_the_registration_of_another_node"),
    plant("date-times-call-before-calendar", "a wrong clock changes the duration of a call from before the calendar", "I-71")
        .by_test("a_call_from_before_the_calendar_lasts_as_long_whatever_the_clocks_show"),
    plant("member-trunk-pays", "an incoming call is billed on the trunk of the member that answers", "I-94"),
    plant("suspended-attempt-resumed", "a successor dials for a call that a suspension ends", "I-58")
        .by_test("a_successor_does_not_dial_for_a_call_that_a_suspension_ends"),
    plant("part-lost-in-election", "a recording loses 400 ms to a shorter loss of the lease", "I-68")
        .by_test("a_recording_on_a_survivor_has_no_gap_when_the_leader_dies"),
    plant("call-leaks-memory", "each call leaks 2 KiB", "memory is bounded")
        .by_test("a_long_load_leaks_no_resources"),
    // Mistakes of the simulation itself, which would show as false alarms.
    plant("abandoned-callee-unexcused", "the ACK to an abandoned callee counts as an early promise", "I-9")
        .by_test("i9_only_a_callee_that_is_given_up_is_acknowledged_before_an_answer_is_committed"),
    plant("unheld-address-refuses", "a floating address without a holder refuses connections", "RFC 6298")
        .by_test("a_syn_to_a_floating_address_is_repeated_until_it_has_a_listener"),
    plant("ringing-shortens-prompt", "a successor skips as much of the next prompt as a target has rung", "I-51")
        .by_test("a_prompt_after_a_target_that_rings_through_a_takeover_is_played_whole"),
];

const fn of_shards(name: &'static str, what: &'static str, lesson: &'static str) -> Plant {
    plant(name, what, lesson).within("--nodes 9")
}

impl Plant {
    const fn within(self, world: &'static str) -> Plant {
        Plant { world, ..self }
    }

    const fn by_test(self, test: &'static str) -> Plant {
        Plant {
            test: Some(test),
            ..self
        }
    }
}

const fn plant(name: &'static str, what: &'static str, lesson: &'static str) -> Plant {
    Plant {
        name,
        what,
        lesson,
        world: "",
        test: None,
    }
}

/// Worlds in which conversations meet crashes.
const CONVERSATIONS: &str = "--only crash --calls 0 --conversations";
