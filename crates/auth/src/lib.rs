//! Digest authentication, as SIP uses it (RFC 7616, RFC 8760, RFC 3261 §22): the computations of client and server.
//!
//! Challenges are stateless: a nonce is a time and a number authenticated with the cluster's key ([`NonceKey`]), so any
//! node can verify one that another issued. A password is stored as its [`Ha1`]. A server checks a [`Claim`]
//! ([`check`]); a client answers a challenge ([`respond`]), for one peer only ([`Credentials`]).
//!
//! Absent by design: SIP syntax (`sip` reads and writes the header fields), the mapping of users to trunks (`trunk`),
//! and replay protection, which is in the replicated state.
//!
//! ```
//! use auth::{Algorithm, Ha1};
//!
//! let ha1 = Ha1::new("Mufasa", "http-auth@example.org", "Circle of Life");
//! assert_eq!(ha1.hex(Algorithm::Md5).len(), 32);
//! assert!(!format!("{ha1:?}").contains("Circle"));
//! ```

mod algorithm;
mod client;
mod ha1;
mod key;
mod nonce;
mod scheme;
mod seal;
mod server;

pub use algorithm::Algorithm;
pub use client::{Credentials, Offered, Refusal, Response, respond};
pub use ha1::Ha1;
pub use key::{derive, twilio_signature, webhook_signature};
pub use nonce::{NONCE_LIFETIME, Nonce, NonceKey, NonceText, Use};
pub use scheme::Scheme;
pub use seal::Seal;
pub use server::{AcceptedDigests, Checked, Claim, check};
