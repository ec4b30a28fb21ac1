//! The limits of a gateway's ASR and PDD.

use std::time::Duration;

use crate::declare::settings;

settings! {
    /// Demotion of a gateway whose ASR or PDD has fallen: [carrier quality](../connect/carrier-quality.md).
    Quality {
        /// The lowest ASR in per cent, of calls that it either connected or failed. Below it the gateway is tried last.
        /// 0: no limit.
        1 asr_min: u8 = 0, Within(0, 100), since 14;
        /// The highest median PDD. Above it the gateway is tried last. None: no limit.
        2 pdd_max: Option<Duration> = None, Any, since 14;
        /// The number of calls that a demotion needs. The latest twice as many are judged.
        3 calls_min: u16 = 20, Within(2, 200), since 14;
        /// The duration of a demotion. After it the gateway has its usual place, and is judged by new calls only.
        4 retry_after: Duration = Duration::from_secs(300), Any, since 14;
    }
}

impl Quality {
    /// Whether the gateway can be demoted.
    pub const fn is_on(&self) -> bool {
        self.asr_min > 0 || self.pdd_max.is_some()
    }
}
