//! The media actor of a call that plays, records or is paused panics, and the audio goes on.

use std::net::SocketAddr;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use call::{Action, CallId, Control, Input, Side};
use env::{Attachment, AttachmentOutput, AttachmentServices, Consumer, Feedback};
use tokio::net::UdpSocket;
use tokio::time::{Interval, interval, timeout};
use trunk::settings::RecordingFormat;

use super::Bench;
use super::bench::{PATIENCE, SDP};
use super::supervision::media;
use crate::calls::actor::call::Msg as CallMsg;
use crate::calls::actor::media::{MediaHandle, Msg};
use crate::lock;

/// A-law for 32,256 (G.711 table 1a, scaled to 16 bits).
const LOUD: u8 = 0xAA;
/// A-law for 5,504.
const QUIET: u8 = 0x80;
const PACKET_TIME: Duration = Duration::from_millis(20);

/// A storage that keeps only the highest sample of all recordings.
#[derive(Clone, Default)]
struct Peak(Arc<Mutex<i16>>);

impl AttachmentServices for Peak {
    fn open(&self, _: &Attachment, _: Arc<dyn Feedback>) -> Option<Box<dyn Consumer>> {
        Some(Box::new(self.clone()))
    }
}

impl Consumer for Peak {
    fn take(&self, output: AttachmentOutput) {
        if let AttachmentOutput::Part { samples, .. } = output {
            let mut peak = lock(&self.0);
            *peak = samples.into_iter().fold(*peak, i16::max);
        }
    }
}

/// An anchored call whose peers have RTP sockets.
struct AudioCall {
    bench: Bench,
    id: CallId,
    caller: UdpSocket,
    callee: UdpSocket,
    /// The address that the caller sends to.
    relay: SocketAddr,
    peak: Peak,
    pace: Interval,
    sequence: u16,
    orders: u64,
}

impl AudioCall {
    async fn answered() -> AudioCall {
        let peak = Peak::default();
        let bench = Bench::recording(Arc::new(peak.clone())).await;
        bench.apply_with_media("anchored", "").await;
        let caller = UdpSocket::bind("127.0.0.2:0").await.expect("loopback");
        let callee = UdpSocket::bind("127.0.0.3:0").await.expect("loopback");
        let dialog = bench
            .answered_with("audio", &sdp(&caller), &sdp(&callee))
            .await;
        let parts = &bench.node.parts;
        let record = parts.site.cluster.record(dialog.call).expect("committed");
        let home = parts.homes.get(record.home).expect("held");
        let port = record.admit.ports.as_ref().expect("anchored").ingress[0];
        AudioCall {
            bench,
            id: dialog.call,
            caller,
            callee,
            relay: SocketAddr::new(home.media, port),
            peak,
            pace: interval(PACKET_TIME),
            sequence: 0,
            orders: 0,
        }
    }

    /// Repeats an order until the record has its decision, as the API does.
    async fn order(&mut self, action: Action) {
        self.orders += 1;
        let order = Control {
            // The low bits are a fingerprint, and do not distinguish orders.
            id: self.orders << 32,
            tenant: None,
            action,
        };
        let parts = &self.bench.node.parts;
        let decision = || {
            let record = parts.site.cluster.record(self.id)?;
            let orders = &record.services.as_ref()?.orders;
            orders.iter().find(|done| done.id == order.id).cloned()
        };
        let decided = async {
            let mut retry = interval(PACKET_TIME);
            loop {
                retry.tick().await;
                if let Some(done) = decision() {
                    break done;
                }
                let input = Input::Control(Box::new(order.clone()));
                parts.calls.send(self.id, CallMsg::Input(input));
            }
        };
        let done = timeout(PATIENCE, decided).await.expect("a decision");
        assert_eq!(done.refusal, None);
    }

    /// Runs `work` on the session's thread, and waits until the actor has handled what that has sent.
    async fn on_session(&self, work: impl FnOnce(&MediaHandle) + Send + 'static) {
        let session = media(&self.bench, self.id);
        let own_session = session.clone();
        let (done, is_done) = tokio::sync::oneshot::channel();
        let thread = self.bench.node.parts.calls.of(self.id).expect("live");
        thread.run_on_thread(move |_| {
            work(&own_session);
            let _ = done.send(());
        });
        is_done.await.expect("the thread runs");
        self.bench
            .until("the actor stops", || session.actor().is_none())
            .await;
    }

    async fn crash_media_actor(&self) {
        let before = self.bench.actor(self.id);
        self.on_session(|session| session.send(Msg::Panic)).await;
        assert_eq!(self.bench.node.counters().failed.load(Ordering::Relaxed), 1);
        assert_eq!(self.bench.actor(self.id), before);
    }

    /// The caller sends 200 ms of one sample, and the callee must receive each packet.
    async fn talk(&mut self, sample: u8) {
        for _ in 0..10 {
            self.pace.tick().await;
            self.sequence += 1;
            let mut packet = vec![0x80, 8];
            packet.extend(self.sequence.to_be_bytes());
            packet.extend((u32::from(self.sequence) * 160).to_be_bytes());
            packet.extend(7_u32.to_be_bytes());
            packet.extend([sample; 160]);
            self.caller
                .send_to(&packet, self.relay)
                .await
                .expect("sent");
            assert_eq!(receive(&self.callee).await[12..], [sample; 160]);
        }
    }

    /// Talks quietly until the recording has audio, which must not be the loud one.
    async fn expect_quiet_recording(&mut self) {
        let recorded = async {
            while *lock(&self.peak.0) < 5_000 {
                self.talk(QUIET).await;
            }
        };
        timeout(PATIENCE, recorded).await.expect("recorded audio");
        assert!(*lock(&self.peak.0) < 10_000, "audio of a pause is recorded");
    }
}

fn sdp(socket: &UdpSocket) -> String {
    let address = socket.local_addr().expect("bound");
    SDP.replace("127.0.0.2", &address.ip().to_string())
        .replace("40000", &address.port().to_string())
}

async fn receive(socket: &UdpSocket) -> Vec<u8> {
    let mut packet = vec![0; 2_048];
    let received = timeout(PATIENCE, socket.recv(&mut packet)).await;
    packet.truncate(received.expect("RTP arrives").expect("received"));
    packet
}

fn sequence_of(packet: &[u8]) -> u16 {
    u16::from_be_bytes([packet[2], packet[3]])
}

#[tokio::test]
async fn a_playback_has_no_gap_when_its_media_actor_panics() {
    let mut call = AudioCall::answered().await;
    call.order(Action::Hold(Side::Ingress, None)).await;
    // The hold is in effect before its music, so the first packets may be of another source.
    for _ in 0..10 {
        receive(&call.caller).await;
    }
    let first = receive(&call.caller).await;
    call.crash_media_actor().await;
    for count in 1..=50 {
        let packet = receive(&call.caller).await;
        assert_eq!(
            sequence_of(&packet),
            sequence_of(&first).wrapping_add(count)
        );
        assert_eq!(packet[8..12], first[8..12], "the SSRC stays");
    }
}

#[tokio::test]
async fn a_recording_continues_when_its_media_actor_panics() {
    let mut call = AudioCall::answered().await;
    call.order(Action::Record(RecordingFormat::Wav, None)).await;
    call.crash_media_actor().await;
    call.expect_quiet_recording().await;
}

#[tokio::test]
async fn a_pause_holds_when_its_media_actor_panics() {
    let mut call = AudioCall::answered().await;
    call.order(Action::Record(RecordingFormat::Wav, None)).await;
    call.order(Action::Pause(true)).await;
    call.talk(LOUD).await;
    call.crash_media_actor().await;
    call.talk(LOUD).await;
    // Loss concealment must have no loud packet to repeat after the pause.
    call.talk(QUIET).await;
    call.order(Action::Pause(false)).await;
    call.expect_quiet_recording().await;
}

#[tokio::test]
async fn a_waiting_resume_does_not_end_a_later_pause() {
    let mut call = AudioCall::answered().await;
    call.order(Action::Record(RecordingFormat::Wav, None)).await;
    call.order(Action::Pause(true)).await;
    let relay = call.bench.node.parts.site.world.relay.clone();
    call.on_session(move |session| {
        session.send(Msg::Resume(0));
        session.pause(&*relay, 0, &[]);
    })
    .await;
    call.talk(LOUD).await;
    call.talk(QUIET).await;
    call.order(Action::Pause(false)).await;
    call.expect_quiet_recording().await;
}

#[tokio::test]
async fn a_failed_media_actor_ends_a_pause_that_the_record_lacks() {
    let mut call = AudioCall::answered().await;
    call.order(Action::Record(RecordingFormat::Wav, None)).await;
    // As if the resume had panicked.
    let relay = call.bench.node.parts.site.world.relay.clone();
    call.on_session(move |session| session.pause(&*relay, 0, &[]))
        .await;
    call.crash_media_actor().await;
    call.expect_quiet_recording().await;
}

#[tokio::test]
async fn a_failed_media_actor_starts_the_playback_of_the_record() {
    let mut call = AudioCall::answered().await;
    call.order(Action::Hold(Side::Ingress, None)).await;
    // As if the start had panicked.
    call.on_session(|session| session.send(Msg::Play(0, None)))
        .await;
    while call.caller.try_recv(&mut [0; 2_048]).is_ok() {}
    call.crash_media_actor().await;
    for _ in 0..50 {
        receive(&call.caller).await;
    }
}
