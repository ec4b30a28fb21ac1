//! The parties outside the cluster: telephones, recorders, bots and API clients. They act and observe, and judge nothing.

mod client;
mod devices;
mod phone;
mod recorder;
mod registration;
mod stream;
mod voice;

pub(super) use client::{ApiCall, presence_request, request};
pub(super) use devices::{Device, Devices, Hosts, PASSWORD, codecs};
pub(super) use phone::{Change, Ending, Event, FIRST_CSEQ, Phone};
pub(super) use recorder::Recorder;
pub(super) use registration::Registration;
pub(super) use stream::Stream;
pub(super) use voice::{DigitMode, Receiver};
