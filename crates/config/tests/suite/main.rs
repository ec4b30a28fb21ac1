//! Resource and node files, read and printed through the public interface.

mod carriers;
mod emergency;
mod mistakes;
mod node_mistakes;
mod priced_by_hand;
mod print_and_parse;
mod round_trip;
mod spread;
mod tariff_terms;
mod without_effect;
