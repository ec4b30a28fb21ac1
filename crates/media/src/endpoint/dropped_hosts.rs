//! Selects the hosts whose dropped media is reported. Anybody can send to a port, and each report costs a commit.

use std::net::IpAddr;

/// The unknown hosts that have sent to one port, with the number of their packets.
#[derive(Debug, Default)]
pub(super) struct DroppedHosts(Vec<(IpAddr, u8)>);

impl DroppedHosts {
    /// Counts a dropped packet. Returns true once for a host that keeps sending.
    pub fn count(&mut self, host: IpAddr) -> bool {
        if let Some((_, packets)) = self.0.iter_mut().find(|(known, _)| *known == host) {
            *packets = packets.saturating_add(1);
            return *packets == PACKETS_MIN;
        }
        if self.0.len() == HOSTS_MAX {
            // The single packets of port scans must not hide a stream.
            self.0.retain(|(_, packets)| *packets >= PACKETS_MIN);
        }
        if self.0.len() < HOSTS_MAX {
            self.0.push((host, 1));
        }
        false
    }
}

const HOSTS_MAX: usize = 3;
/// More than the packets that overtake a peer's new SDP.
const PACKETS_MIN: u8 = 10;
