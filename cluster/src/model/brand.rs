//! The provider's brand, which the console and open statements show.

use serde::{Deserialize, Serialize};

/// The provider's name, logo, colour and support address. Since version 18.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Brand {
    /// The provider's name.
    pub name: Option<String>,
    /// Its logo.
    pub logo: Option<Logo>,
    /// Its colour.
    pub colour: Option<String>,
    /// The provider's support address.
    pub support: Option<String>,
}

/// An image.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Logo {
    /// Its media type, such as `image/png`.
    pub media_type: String,
    /// The file.
    pub bytes: Vec<u8>,
}
