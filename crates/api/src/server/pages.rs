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
    ($($path:literal)+) => { &[$(($path, include_str!(concat!("../../web/", $path)))),+] };
}

/// Each file's path below `web`, and its text.
const FILES: &[(&str, &str)] = files! {
    "console/app/other-nodes.js"
    "console/app/router.js"
    "console/app/routes.js"
    "console/app/shell.js"
    "console/app/sign-in.js"
    "console/app/status.js"
    "console/forms/catalogue.js"
    "console/forms/controls.js"
    "console/forms/editor.js"
    "console/forms/form.js"
    "console/forms/group.js"
    "console/forms/kinds.js"
    "console/forms/part.js"
    "console/forms/prompt.js"
    "console/forms/rate.js"
    "console/forms/steps.js"
    "console/forms/target.js"
    "console/forms/values.js"
    "console/lib/api.js"
    "console/lib/dom.js"
    "console/lib/files.js"
    "console/lib/format.js"
    "console/lib/steps.js"
    "console/lib/targets.js"
    "console/lib/wave.js"
    "console/parts/accounts.js"
    "console/parts/agent-day.js"
    "console/parts/audio.js"
    "console/parts/call-parts.js"
    "console/parts/call-steps.js"
    "console/parts/chart.js"
    "console/parts/dialog.js"
    "console/parts/flow-drawing.js"
    "console/parts/forward.js"
    "console/parts/health.js"
    "console/parts/import-options.js"
    "console/parts/input.js"
    "console/parts/ladder.js"
    "console/parts/list.js"
    "console/parts/members.js"
    "console/parts/month.js"
    "console/parts/pbx.js"
    "console/parts/periods.js"
    "console/parts/prompts.js"
    "console/parts/queue-period.js"
    "console/parts/recordings.js"
    "console/parts/resources.js"
    "console/parts/section.js"
    "console/parts/table.js"
    "console/parts/takeovers.js"
    "console/parts/unknown-prices.js"
    "console/parts/waiting.js"
    "console/style/base.css"
    "console/style/flows.css"
    "console/style/forms.css"
    "console/style/parts.css"
    "console/style/pictures.css"
    "console/style/shell.css"
    "console/views/add-customer.js"
    "console/views/agent-days.js"
    "console/views/audit.js"
    "console/views/blocklists.js"
    "console/views/call.js"
    "console/views/calls.js"
    "console/views/carrier.js"
    "console/views/carriers.js"
    "console/views/customer.js"
    "console/views/customers.js"
    "console/views/desk.js"
    "console/views/edit.js"
    "console/views/flows.js"
    "console/views/group.js"
    "console/views/groups.js"
    "console/views/import.js"
    "console/views/members.js"
    "console/views/months.js"
    "console/views/nodes.js"
    "console/views/numbers.js"
    "console/views/overview.js"
    "console/views/prices.js"
    "console/views/queues.js"
    "console/views/recording.js"
    "console/views/recordings.js"
    "console/views/records.js"
    "console/views/refused.js"
    "console/views/registrations.js"
    "console/views/routes.js"
    "console/views/schedules.js"
    "console/views/statement.js"
    "console/views/tariff.js"
    "console/views/tariffs.js"
    "console/views/tokens.js"
    "console/views/trunk.js"
    "console/views/trunks.js"
    "console/views/usage.js"
    "console/views/users.js"
    "console/views/why.js"
    "dashboard.css"
    "dashboard.js"
};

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
    use std::path::Path;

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

    fn served(root: &Path, folder: &Path, found: &mut Vec<String>) {
        for entry in std::fs::read_dir(root.join(folder))
            .expect("the folder is there")
            .flatten()
        {
            let path = folder.join(entry.file_name());
            match path.extension().and_then(|extension| extension.to_str()) {
                None => served(root, &path, found),
                Some("js" | "css") => found.push(path.display().to_string()),
                Some(_) => {}
            }
        }
    }

    #[test]
    fn every_script_and_style_sheet_is_listed() {
        let mut found = Vec::new();
        served(
            &Path::new(env!("CARGO_MANIFEST_DIR")).join("web"),
            Path::new(""),
            &mut found,
        );
        found.sort();
        assert_eq!(
            FILES.iter().map(|(path, _)| *path).collect::<Vec<_>>(),
            found
        );
    }
}
