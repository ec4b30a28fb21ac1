//! The NAT rules of the host's firewall.

use std::io;
use std::time::Duration;

use syscall::netlink::{DUMP, Netlink};

use super::find_number;
use super::rule::NatRule;

/// The NAT rules at one time.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Ruleset {
    pub rules: Vec<NatRule>,
    /// Whether `iptables-legacy` has a `nat` table, whose rules are not read. Only root can tell.
    pub has_legacy_table: bool,
}

/// Follows the changes of the rules.
pub(crate) struct RulesetReader {
    /// `None` in a kernel without nftables, where each further request would try to load its module.
    netlink: Option<Netlink>,
    /// The number that the kernel changes with each transaction.
    generation: Option<u32>,
    ruleset: Ruleset,
}

impl RulesetReader {
    pub fn open() -> RulesetReader {
        let mut netlink = Netlink::netfilter().ok();
        // A timeout does not show that the kernel lacks nftables. The first refresh asks again.
        if let Some(Err(error)) = netlink.as_mut().map(generation)
            && !matches!(
                error.kind(),
                io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut | io::ErrorKind::Interrupted
            )
        {
            tracing::debug!(%error, "nftables can't be read, so only tracked NAT is seen");
            netlink = None;
        }
        RulesetReader {
            netlink,
            generation: None,
            ruleset: Ruleset::default(),
        }
    }

    /// The rules at the last [`RulesetReader::refresh`].
    pub const fn ruleset(&self) -> &Ruleset {
        &self.ruleset
    }

    /// Reads the rules if they have changed. Returns a pause that keeps a large, changing ruleset from occupying a core.
    pub fn refresh(&mut self) -> io::Result<Duration> {
        self.ruleset.has_legacy_table = LEGACY_TABLES.into_iter().any(|path| {
            std::fs::read_to_string(path).is_ok_and(|names| names.lines().any(|name| name == "nat"))
        });
        let Some(netlink) = &mut self.netlink else {
            return Ok(Duration::ZERO);
        };
        // It is read first, so that a change during the dump causes another one.
        let generation = Some(generation(netlink)?);
        if generation == self.generation {
            return Ok(Duration::ZERO);
        }
        let all = netlink.request(NFT_MSG_GETRULE, DUMP, &ALL_FAMILIES)?;
        self.ruleset.rules = all.iter().filter_map(|body| NatRule::read(body)).collect();
        self.generation = generation;
        Ok(PAUSE_PER_RULE.saturating_mul(u32::try_from(all.len()).unwrap_or(u32::MAX)))
    }
}

fn generation(netlink: &mut Netlink) -> io::Result<u32> {
    let answer = netlink
        .request(NFT_MSG_GETGEN, 0, &ALL_FAMILIES)?
        .pop()
        .unwrap_or_default();
    let attributes = answer.get(ALL_FAMILIES.len()..).unwrap_or_default();
    find_number(attributes, NFTA_GEN_ID).ok_or_else(|| io::ErrorKind::InvalidData.into())
}

const LEGACY_TABLES: [&str; 2] = [
    "/proc/thread-self/net/ip_tables_names",
    "/proc/thread-self/net/ip6_tables_names",
];
const PAUSE_PER_RULE: Duration = Duration::from_micros(100);

/// An nfgenmsg.
const ALL_FAMILIES: [u8; 4] = [0; 4];
const NFNL_SUBSYS_NFTABLES: u16 = 10;
const NFT_MSG_GETRULE: u16 = NFNL_SUBSYS_NFTABLES << 8 | 7;
const NFT_MSG_GETGEN: u16 = NFNL_SUBSYS_NFTABLES << 8 | 16;
const NFTA_GEN_ID: u16 = 1;
