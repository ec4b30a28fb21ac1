//! The events of a call, which its CDR lists by name.

use std::fmt::Display;

/// Declares each event with its form in the manual and its meaning.
macro_rules! events {
    ($($variant:ident $form:literal $meaning:literal)+) => {
        /// Something notable that happened during a call. Programs match the names, so they never change.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum CdrEvent {
            $(#[doc = $meaning] $variant,)+
        }

        impl CdrEvent {
            /// Its name, followed by a colon and a placeholder if it has a detail.
            const fn form(self) -> &'static str {
                match self {
                    $(CdrEvent::$variant => $form,)+
                }
            }
        }

        #[cfg(test)]
        const TABLE: &[(&str, &str)] = &[$(($form, $meaning)),+];
    };
}

events! {
    Transferred "transferred" "A leg was replaced by a [transfer](../calls/transfer.md), or leads to a call that was."
    TransferRefused "transfer-refused" "A transfer by the API, or the second target of a placed call, was refused."
    TransferFailed "transfer-failed" "The target of a transfer did not answer, or a limit kept it from being called."
    TransferNotRenegotiated "transfer-not-renegotiated" "A party refused the re-INVITE that fits its session to the other one, or tells it of a recording."
    Transcoded "transcoded" "The audio was transcoded."
    Latched "latched" "A party's media came from another address than its SDP has."
    OneWayAudio "one-way-audio" "One party sent no media for `media.silence`."
    NoAudioFromCaller "no-audio-from-caller" "That party was the caller."
    NoAudioFromCallee "no-audio-from-callee" "That party was the callee."
    MediaDroppedFromCaller "media-dropped-from-caller:ADDRESS" "Media from [a third address](media-behaviour.md#media-from-a-third-address) was dropped at the caller's port. A tenant sees the name alone."
    MediaDroppedFromCallee "media-dropped-from-callee:ADDRESS" "The same at the callee's port."
    PrivateAddressFromCaller "private-address-from-caller" "The caller's messages name a private address that is not their source."
    PrivateAddressFromCallee "private-address-from-callee" "The same of the callee."
    SrtpForged "srtp-forged" "SRTP packets failed authentication, and were dropped."
    CallerGone "caller-gone" "The caller lost its connection while the call rang, and did not come back."
    CallerRetried "caller-retried" "The caller lost its connection while the call rang, and continued it with [a second INVITE](../operate/failures.md#two-srv-records)."
    TakenOver "taken-over:SEQ:FROM-TO" "The call's address left its node in [takeover](../operate/takeovers.md) `SEQ`, and no node served the call between these seconds after `started_at`."
    Rehomed "rehomed" "The call moved to another address, and both parties accepted that."
    NotRehomed "not-rehomed" "A party could not be given the call's new address."
    MovedToNodeAddress "moved-to-node-address" "A party was given a node's own address while the virtual IP was moving."
    FormerSource "former-source" "A target refused or ignored the address of its registration, or the virtual IP of a placed call, and was [tried from another](../operate/source-addresses.md#the-second-try)."
    OutsideRegion "outside-region" "The node had no address in a trunk's `region`."
    TargetRefused "target-refused:WHY" "A host was skipped because [its tenant may not name it](../operate/tenants.md#targets-that-a-tenant-sets): `foreign-address` or `private-address`."
    ForwardRefused "forward-refused" "A number among the targets was skipped, as when its trunk is suspended or the number is blocked."
    RedirectAfterRinging "redirect-after-ringing" "A redirect was not followed, because the callee had rung."
    RedirectHops "redirect-hops" "A redirect was not followed, because too many came in a row."
    RedirectUntrusted "redirect-untrusted" "A redirect was not followed, because its Contact is not in `redirect.trusted`, or is in `redirect.deny`."
    RedirectUnauthorized "redirect-unauthorized" "A redirect was not followed, because the trunk may not forward the call there."
    RedirectLoop "redirect-loop" "A redirect was not followed, because its Contact had been called."
    RedirectHeaderDropped "redirect-header-dropped:NAME" "A header field of a redirect or of its Contact was [not passed on](../connect/redirect-server.md#header-fields)."
    RedirectSkipped "redirect-skipped" "A Contact of a redirect was not called, because its host is [known not to respond](../connect/redirect-server.md#a-dead-pbx)."
    LookupFailed "lookup-failed" "A look-up service gave no valid answer."
    LookupTargetRefused "lookup-target-refused" "A look-up service named a target that the trunk may not call."
    PortabilityFailed "portability-failed" "A [portability look-up](../connect/portability.md) after the call's admission gave no usable result."
    FlowWithoutTarget "flow-without-target" "A step of a flow had no target that could be called."
    FlowLimited "flow-limited:LIMIT" "A limit kept a step of a flow from calling its targets: `concurrent`, `tenant_concurrent`, `member_busy`, `no_member`, `paid_legs`, `per_second`, `per_minute`, `per_hour`, `per_day`, `per_week`, `credit`, `unpriced`, `cap_per_hour` or `cap_per_day`. With `unknown`, its node died before the result of the limits was recorded."
    PromptMissing "prompt-missing" "A prompt could not be played."
    QueueOverflow "queue-overflow" "The caller waited for `max_wait`, or the queue was full or had nobody to answer."
    QueueEmpty "queue-empty" "No agent of a queue with `when_empty = \"overflow\"` was logged in and ready."
    QueueFull "queue-full" "The queue had `max_length` callers."
    WaitingShareUsed "waiting-share-used" "A flow was skipped, since the customer's waiting callers had their [share of the ports](../calls/queues.md#share-of-the-media-ports)."
    Recorded "recorded" "The call was recorded to a file."
    Siprec "siprec" "A SIPREC recorder accepted the call."
    RecordingPaused "recording-paused" "A pause was ordered."
    RecordingDelayed "recording-delayed" "The storage failed or was slow, so audio waited in the node's [spool](../calls/recording-storage.md#the-spool)."
    RecordingGap "recording-gap:FROM-TO" "The file lacks the audio between these seconds."
    RecordingFailed "recording-failed:WHY" "`storage`: audio could not be spooled, or the directory was not mounted. `codec`: the audio [could not be decoded](../calls/recording.md#codecs)."
    SiprecFailed "siprec-failed:WHY" "A SIPREC recorder failed. `WHY` is a reason such as `unreachable`, `refused`, or `codec` if it does not accept the call's codec."
    StreamFailed "stream-failed:WHY" "A bot or a listen-only stream failed. `WHY` is a reason such as `unreachable`, `timeout`, or `codec` if the audio could not be decoded."
    StreamStalled "stream-stalled" "A listen-only stream did not [confirm its audio](../calls/call-control.md#listen-only-streams) within 1 s. It got that audio late, or not at all."
    BalanceUsedUp "balance-used-up" "The price was lowered to the money that the tenant had left."
    CapReached "cap-reached" "The price was lowered to what a spending cap left."
}

impl CdrEvent {
    /// Its name, which is all that a CDR has of an event without a detail.
    pub fn name(self) -> &'static str {
        let form = self.form();
        form.split_once(':').map_or(form, |(name, _)| name)
    }

    /// The text of an event that has a detail.
    pub fn with(self, detail: impl Display) -> String {
        debug_assert!(self.form().contains(':'), "{self:?} has no detail");
        format!("{}:{detail}", self.name())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The table is the end of its page. `BANYAN_PAGES=write` writes it.
    #[test]
    fn the_manual_lists_every_event() {
        let path = concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/../../docs/reference/cdr-fields.md"
        );
        let page = std::fs::read_to_string(path).unwrap();
        let heading = "| event | meaning |\n| --- | --- |\n";
        let (before, listed) = page.split_once(heading).unwrap();
        let rows: String = TABLE
            .iter()
            .map(|(form, meaning)| format!("| `{form}` | {meaning} |\n"))
            .collect();
        if std::env::var("BANYAN_PAGES").is_ok_and(|value| value == "write") {
            return std::fs::write(path, format!("{before}{heading}{rows}")).unwrap();
        }
        assert!(
            listed == rows,
            "docs/reference/cdr-fields.md lacks an event: run with BANYAN_PAGES=write"
        );
    }
}
