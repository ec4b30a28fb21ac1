//! The console's files. They are served as they are written, so the build needs no JavaScript tools.

use axum::Router;
use axum::http::header;
use axum::response::Html;
use axum::routing::get;

macro_rules! files {
    ($($path:literal)+) => { &[$(($path, include_str!(concat!("../../web/", $path)))),+] };
}

/// Each file's path below `web`, and its text.
const FILES: &[(&str, &str)] = files! {
    "console/app/router.js"
    "console/app/routes.js"
    "console/app/shell.js"
    "console/app/sign-in.js"
    "console/app/status.js"
    "console/forms/catalogue.js"
    "console/forms/controls.js"
    "console/forms/editor.js"
    "console/forms/form.js"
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
    "console/parts/accounts.js"
    "console/parts/audio.js"
    "console/parts/call-parts.js"
    "console/parts/chart.js"
    "console/parts/dialog.js"
    "console/parts/flow-drawing.js"
    "console/parts/forward.js"
    "console/parts/health.js"
    "console/parts/import-options.js"
    "console/parts/input.js"
    "console/parts/ladder.js"
    "console/parts/list.js"
    "console/parts/month.js"
    "console/parts/pbx.js"
    "console/parts/periods.js"
    "console/parts/prompts.js"
    "console/parts/recordings.js"
    "console/parts/resources.js"
    "console/parts/section.js"
    "console/parts/table.js"
    "console/parts/unknown-prices.js"
    "console/style/base.css"
    "console/style/flows.css"
    "console/style/forms.css"
    "console/style/parts.css"
    "console/style/pictures.css"
    "console/style/shell.css"
    "console/views/add-customer.js"
    "console/views/audit.js"
    "console/views/blocklists.js"
    "console/views/call.js"
    "console/views/calls.js"
    "console/views/carrier.js"
    "console/views/carriers.js"
    "console/views/customer.js"
    "console/views/customers.js"
    "console/views/edit.js"
    "console/views/flows.js"
    "console/views/import.js"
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
    let page = Router::new().route("/", get(Html(include_str!("../../web/index.html"))));
    FILES.iter().fold(page, |router, &(path, text)| {
        let kind = if path.ends_with(".css") {
            "text/css; charset=utf-8"
        } else {
            "text/javascript; charset=utf-8"
        };
        router.route(
            &format!("/{path}"),
            get(move || async move { ([(header::CONTENT_TYPE, kind)], text) }),
        )
    })
}

#[cfg(test)]
mod tests {
    use std::path::Path;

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
            super::FILES
                .iter()
                .map(|(path, _)| *path)
                .collect::<Vec<_>>(),
            found
        );
    }
}
