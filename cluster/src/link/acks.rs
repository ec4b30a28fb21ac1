//! Fewer datagrams that carry only an ACK (draft-ietf-quic-ack-frequency).
//!
//! By default, the second packet of a frame gets an ACK at once (RFC 9000 §13.2.2). That costs a system call and wakes the
//! sender, although Raft's response follows a moment later and could carry it.

use std::any::Any;
use std::sync::Arc;
use std::time::Instant;

use quinn::congestion::{Controller, ControllerFactory, CubicConfig};
use quinn::{AckFrequencyConfig, TransportConfig, VarInt};
use quinn_proto::RttEstimator;

/// Asks peers to delay their ACKs for several packets, and leaves room for those packets in the congestion window.
pub(super) fn configure(transport: &mut TransportConfig) {
    let mut acks = AckFrequencyConfig::default();
    acks.ack_eliciting_threshold(VarInt::from_u32(UNACKED_MAX))
        // A gap is still reported at once.
        .reordering_threshold(VarInt::from_u32(1));
    transport
        .ack_frequency_config(Some(acks))
        .congestion_controller_factory(Arc::new(WidenedCubic));
}

/// Builds a [`Widened`] CUBIC controller for each connection.
struct WidenedCubic;

impl ControllerFactory for WidenedCubic {
    fn build(self: Arc<Self>, now: Instant, current_mtu: u16) -> Box<dyn Controller> {
        let cubic = Arc::new(CubicConfig::default()).build(now, current_mtu);
        Box::new(Widened(cubic))
    }
}

/// A controller whose window also holds the packets that the peer need not acknowledge yet.
///
/// Losses shrink a window to two packets. Without the addition, a commit would then wait for the peer's ACK timer.
struct Widened(Box<dyn Controller>);

impl Controller for Widened {
    fn on_sent(&mut self, now: Instant, bytes: u64, last_packet_number: u64) {
        self.0.on_sent(now, bytes, last_packet_number);
    }

    fn on_ack(
        &mut self,
        now: Instant,
        sent: Instant,
        bytes: u64,
        app_limited: bool,
        rtt: &RttEstimator,
    ) {
        self.0.on_ack(now, sent, bytes, app_limited, rtt);
    }

    fn on_end_acks(
        &mut self,
        now: Instant,
        in_flight: u64,
        app_limited: bool,
        largest_acked: Option<u64>,
    ) {
        self.0
            .on_end_acks(now, in_flight, app_limited, largest_acked);
    }

    fn on_congestion_event(
        &mut self,
        now: Instant,
        sent: Instant,
        is_persistent: bool,
        lost_bytes: u64,
    ) {
        self.0
            .on_congestion_event(now, sent, is_persistent, lost_bytes);
    }

    fn on_mtu_update(&mut self, new_mtu: u16) {
        self.0.on_mtu_update(new_mtu);
    }

    fn window(&self) -> u64 {
        self.0.window().saturating_add(UNACKED_BYTES_MAX)
    }

    fn clone_box(&self) -> Box<dyn Controller> {
        Box::new(Widened(self.0.clone_box()))
    }

    fn initial_window(&self) -> u64 {
        self.0.initial_window().saturating_add(UNACKED_BYTES_MAX)
    }

    fn into_any(self: Box<Self>) -> Box<dyn Any> {
        self
    }
}

/// The number of packets that a peer may receive without an immediate ACK. Most rounds have fewer.
const UNACKED_MAX: u32 = 7;
/// The largest packet that quinn's MTU discovery tries.
const PACKET_BYTES_MAX: u16 = 1452;
const UNACKED_BYTES_MAX: u64 = UNACKED_MAX as u64 * PACKET_BYTES_MAX as u64;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_smallest_window_holds_enough_packets_for_an_immediate_ack() {
        let now = tokio::time::Instant::now().into_std();
        let mut controller = Arc::new(WidenedCubic).build(now, PACKET_BYTES_MAX);
        controller.on_congestion_event(now, now, true, 1);
        assert!(controller.window() < controller.initial_window());
        // quinn sends no packet that would fill the window.
        let packets = (controller.window() - 1) / u64::from(PACKET_BYTES_MAX);
        assert_eq!(packets, u64::from(UNACKED_MAX) + 1);
    }
}
