//! Deterministic random numbers for weighted selection.

/// A sequence of draws from one: SplitMix64, so that every node orders the same gateways alike.
pub(crate) struct Draws(u64);

impl Draws {
    pub(crate) fn new(draw: u64) -> Draws {
        Draws(draw)
    }

    pub(crate) fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut mixed = self.0;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }

    /// Draws an index in proportion to its weight; 0 if all weights are zero.
    pub(crate) fn weighted(&mut self, weights: impl Iterator<Item = u32> + Clone) -> usize {
        let total: u64 = weights.clone().map(u64::from).sum();
        let draw = self.next();
        if total == 0 {
            return 0;
        }
        let mut left = draw % total;
        for (index, weight) in weights.enumerate() {
            match left.checked_sub(u64::from(weight)) {
                Some(rest) => left = rest,
                None => return index,
            }
        }
        0
    }
}
