//! Parts of HTTP that the handlers of all subjects use.

pub(crate) mod blocking;
pub(crate) mod byte_range;
pub(crate) mod etag;
mod input;
mod paging;
pub(crate) mod time;

pub(crate) use input::{JsonBody, Query, read_json};
pub(crate) use paging::Paging;
