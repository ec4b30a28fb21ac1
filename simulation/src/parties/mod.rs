//! The parties outside the cluster: callers, callees, telephones, recorders, bots and API clients. They act and observe.

pub mod accounts;
pub mod agent;
mod client;
mod devices;
pub mod peers;
mod phone;
mod recorder;
mod registration;
pub mod rtp;
mod stream;
pub(crate) mod tone;
mod voice;

pub(crate) use client::{ApiCall, presence_request, request};
pub(crate) use devices::{Devices, Hosts, PASSWORD, codecs};
pub(crate) use phone::{Change, Ending, Event, FIRST_CSEQ, Phone};
pub(crate) use recorder::Recorder;
pub(crate) use registration::Registration;
pub(crate) use stream::Stream;
pub(crate) use voice::{DigitMode, Receiver};
