//! The requests that the command line writes, as the types that their handlers read.
//!
//! A node refuses keys that it does not know. So a key of a later release is left out while it is not set.

pub use crate::access::tokens::{NewToken, TokenChange};
pub use crate::billing::balances::Paid;
pub use crate::billing::statement::adjust::NewAdjustment;
pub use crate::billing::statement::close::CloseMonth;
pub use crate::calls::control::{Hold, Leg};
pub use crate::calls::transfer::Transfer;
pub use crate::login::second_factor::SecondFactorPolicy;
pub use crate::login::users::{NewUser, UserChange};
pub use crate::members::presence::{NewPresence, PresenceChange};
pub use crate::nodes::join_tokens::NewJoinToken;
pub use crate::nodes::members::Join;
pub use crate::resources::numbers::NumberSelection;
