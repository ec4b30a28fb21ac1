//! The part of a bounded pool that one tenant may hold.

/// A fraction of what the other holders leave of a pool.
///
/// Nothing is set aside for an idle tenant, so the rule is the same for two tenants as for 10,000. The first busy tenant stops
/// at its fraction of the pool, and the next one at its fraction of the rest.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Share {
    /// The pool is divided into this many parts, of which one stays free.
    parts: u64,
}

impl Share {
    /// For pools that ordinary use does not fill.
    pub const THREE_QUARTERS: Share = Share { parts: 4 };
    /// For the capacity to carry calls, most of which one large tenant may need.
    pub const NINE_TENTHS: Share = Share { parts: 10 };

    /// The most that a tenant may hold while `free` more are unused.
    pub const fn limit(self, held: u64, free: u64) -> u64 {
        let available = held.saturating_add(free);
        available - available.div_ceil(self.parts)
    }

    /// Whether a tenant may take `wanted` more. One that holds nothing always may, so that the last places can be used.
    pub const fn allows(self, held: u64, wanted: u64, free: u64) -> bool {
        held == 0 || held.saturating_add(wanted) <= self.limit(held, free)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What tenants get that take single places in turn, each until it is refused.
    fn fill(share: Share, mut free: u64) -> Vec<u64> {
        let mut all = Vec::new();
        while free > 0 {
            let mut held = 0;
            while free > 0 && share.allows(held, 1, free) {
                held += 1;
                free -= 1;
            }
            all.push(held);
        }
        all
    }

    #[test]
    fn each_tenant_leaves_a_part_of_the_remainder_and_the_last_unit_can_be_taken() {
        assert_eq!(fill(Share::THREE_QUARTERS, 200), [150, 37, 9, 3, 1]);
        assert_eq!(fill(Share::NINE_TENTHS, 1_000), [900, 90, 9, 1]);
        assert_eq!(fill(Share::NINE_TENTHS, 3), [2, 1]);
        assert_eq!(fill(Share::NINE_TENTHS, 1), [1]);
    }
}
