//! Scenarios whose subject is a duration or a rate. They run one at a time, as do those in other modules `timed`.

// Asserts the longest gap in the audio.
mod t20_emergency;
// Asserts the page's cost of a call of 2.5 s.
mod t20_first_day;
// Asserts the moment at which an address is given up.
mod t20_keep_floating;
// Asserts that calls keep up, with the default thresholds.
mod t50_flood;
// Asserts the share of the time for which a limit is fully used.
mod t60_cluster_limit;
// Asserts that no call is shed, with the default thresholds.
mod t60_soak;
// Asserts that no call is shed, with the default thresholds.
mod t60_held_calls;
// Asserts that no call is shed, with the default thresholds.
mod t60_full_disk;
