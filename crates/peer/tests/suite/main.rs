//! Callers and callees against each other, against hand-written messages and against SIPp.

mod back_to_back;
mod ladders;
mod manners;
mod sipp;
