//! Reads an uploaded logo. Only raster images are accepted, because SVG can have scripts and load other files.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use cluster::Logo;

use crate::problem::Problem;

/// Reads Base64, or a `data:` URL of it. The type that the URL declares is ignored.
pub(super) fn read(text: &str) -> Result<Logo, Problem> {
    let wrong = |why: &str| Problem::field("logo", format!("logo: {why}"));
    let encoded = text.split_once(";base64,").map_or(text, |(_, rest)| rest);
    // base64(1) breaks its lines.
    let encoded: String = encoded.split_ascii_whitespace().collect();
    let bytes = STANDARD_NO_PAD
        .decode(encoded.trim_end_matches('='))
        .map_err(|_| wrong("send the file's content in Base64, not its name or address"))?;
    if bytes.len() > BYTES_MAX {
        return Err(wrong(&format!(
            "it has {} KiB, and may have {}: scale it down",
            bytes.len().div_ceil(1 << 10),
            BYTES_MAX >> 10
        )));
    }
    let media_type = media_type(&bytes).ok_or_else(|| {
        wrong("it is no PNG, JPEG or WebP image: convert it, or choose it in the console, which also converts SVG")
    })?;
    Ok(Logo {
        media_type: media_type.to_owned(),
        bytes,
    })
}

/// The type by the signatures of the WHATWG's MIME Sniffing standard, §6.1.
fn media_type(bytes: &[u8]) -> Option<&'static str> {
    if bytes.starts_with(b"\x89PNG\r\n\x1a\n") {
        Some("image/png")
    } else if bytes.starts_with(b"\xff\xd8\xff") {
        Some("image/jpeg")
    } else if bytes.starts_with(b"RIFF") && bytes.get(8..14) == Some(b"WEBPVP") {
        Some("image/webp")
    } else {
        None
    }
}

/// In Base64 it still fits into a JSON body.
const BYTES_MAX: usize = 128 << 10;
