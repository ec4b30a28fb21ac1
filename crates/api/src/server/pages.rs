//! The console's files. They are served as they are written, so the build needs no JavaScript tools.

use std::io::Write;
use std::sync::{Arc, OnceLock};

use axum::Router;
use axum::body::Bytes;
use axum::http::{HeaderMap, header};
use axum::response::{Html, IntoResponse, Response};
use axum::routing::get;
use flate2::Compression;
use flate2::write::GzEncoder;

macro_rules! files {
    ($($path:literal)+) => {
        &[$(($path, include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/web/", $path)))),+]
    };
}

/// Each file's path below `web`, and its text. `build.rs` finds them.
const FILES: &[(&str, &str)] = include!(concat!(env!("OUT_DIR"), "/web.rs"));

/// The page at `/`, and each file at its path.
pub(crate) fn routes<S: Clone + Send + Sync + 'static>() -> Router<S> {
    let mut router = Router::new().route("/", get(Html(include_str!("../../web/index.html"))));
    for &(path, text) in FILES {
        let file = Arc::new(File::new(path, text));
        let handler = move |headers: HeaderMap| async move { file.response(&headers) };
        router = router.route(&format!("/{path}"), get(handler));
    }
    router
}

/// A script or a style sheet.
struct File {
    content_type: &'static str,
    text: &'static str,
    /// Cached, so that unauthenticated requests cannot cause repeated compression.
    compressed: OnceLock<Bytes>,
}

impl File {
    fn new(path: &str, text: &'static str) -> Self {
        let content_type = if path.ends_with(".css") {
            "text/css; charset=utf-8"
        } else {
            "text/javascript; charset=utf-8"
        };
        Self {
            content_type,
            text,
            compressed: OnceLock::new(),
        }
    }

    fn response(&self, request: &HeaderMap) -> Response {
        let fields = [
            (header::CONTENT_TYPE, self.content_type),
            (header::VARY, "accept-encoding"),
        ];
        if !accepts_gzip(request) {
            return (fields, self.text).into_response();
        }
        let body = self.compressed.get_or_init(|| gzip(self.text)).clone();
        (fields, [(header::CONTENT_ENCODING, "gzip")], body).into_response()
    }
}

/// Whether Accept-Encoding lists gzip with a weight above zero (RFC 9110 §12.5.3).
fn accepts_gzip(request: &HeaderMap) -> bool {
    let values = request.get_all(header::ACCEPT_ENCODING);
    let mut codings = values
        .iter()
        .filter_map(|value| value.to_str().ok())
        .flat_map(|value| value.split(','));
    codings.any(|coding| {
        let (name, weight) = coding.split_once(';').unwrap_or((coding, "q=1"));
        let is_refused = !weight.contains(|digit| matches!(digit, '1'..='9'));
        name.trim().eq_ignore_ascii_case("gzip") && !is_refused
    })
}

fn gzip(text: &str) -> Bytes {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
    let written = encoder.write_all(text.as_bytes());
    let bytes = written.and_then(|()| encoder.finish());
    bytes.expect("a vector takes all bytes").into()
}

#[cfg(test)]
mod tests {
    use std::io::Read;

    use flate2::read::GzDecoder;

    use super::*;

    #[tokio::test]
    async fn a_file_is_compressed_only_for_a_client_that_accepts_gzip() {
        let file = File::new("a.js", "export const answer = 42;");
        for (accepted, is_compressed) in [
            ("gzip, deflate, br, zstd", true),
            ("br;q=1.0, GZIP ; q=0.5", true),
            ("gzip;q=0.000, br", false),
            ("identity", false),
            ("", false),
        ] {
            let request =
                HeaderMap::from_iter([(header::ACCEPT_ENCODING, accepted.parse().unwrap())]);
            let (head, body) = file.response(&request).into_parts();
            let body = axum::body::to_bytes(body, usize::MAX).await.unwrap();
            assert_eq!(
                head.headers[header::CONTENT_TYPE],
                "text/javascript; charset=utf-8"
            );
            assert_eq!(
                head.headers.contains_key(header::CONTENT_ENCODING),
                is_compressed,
                "{accepted}"
            );
            let mut text = String::new();
            if is_compressed {
                GzDecoder::new(&body[..]).read_to_string(&mut text).unwrap();
            } else {
                (&body[..]).read_to_string(&mut text).unwrap();
            }
            assert_eq!(text, "export const answer = 42;", "{accepted}");
        }
    }
}
