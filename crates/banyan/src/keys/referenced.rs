//! The certificates that resources refer to: the files of sinks, and the published certificate of `[stir]`.

use std::fs;
use std::sync::Arc;
use std::time::Duration;

use config::postgres::{Connection, SslMode};
use node::{Documents, NodeHandle, Page};
use tokio::sync::watch;
use trunk::{Destination, Resources, Sink, SinkTls};

use super::CertificateFile;
use super::expiry::Usage;

/// The certificates as they were last read.
pub(super) type Latest = watch::Receiver<Vec<CertificateFile>>;

/// Reads the files of sinks after each change of the resources, and periodically.
pub(super) fn watch_sinks(node: NodeHandle) -> Latest {
    let (sender, latest) = watch::channel(Vec::new());
    tokio::spawn(async move {
        loop {
            let resources = resources(&node);
            let version = resources.version;
            if let Ok(files) = tokio::task::spawn_blocking(move || read_sinks(&resources)).await {
                sender.send_replace(files);
            }
            wait(&node, READ_AGAIN, |resources| resources.version != version).await;
        }
    });
    latest
}

/// Fetches the certificate at `certificate_url` when `[stir]` changes, and periodically.
pub(super) fn watch_stir(node: NodeHandle, web: Arc<dyn Documents>) -> Latest {
    let (sender, latest) = watch::channel(Vec::new());
    tokio::spawn(async move {
        loop {
            let stir = resources(&node).stir.clone();
            if let Some(stir) = &stir {
                match fetch(&*web, &stir.certificate_url).await {
                    Ok(pem) => {
                        sender.send_replace(vec![CertificateFile::new(
                            "stir.certificate_url",
                            Usage::Stir,
                            &pem,
                        )]);
                    }
                    // The last certificate stays: a node need not have the access that verifiers have.
                    Err(error) => {
                        tracing::warn!(
                            error,
                            "stir.certificate_url can't be fetched to check its expiry"
                        )
                    }
                }
            }
            let has_warning = sender
                .borrow()
                .iter()
                .any(|file| file.warning(node.wall()).is_some());
            let interval = if has_warning { READ_AGAIN } else { FETCH_AGAIN };
            if wait(&node, interval, |resources| resources.stir != stir).await {
                sender.send_replace(Vec::new());
            }
        }
    });
    latest
}

async fn fetch(web: &dyn Documents, url: &str) -> Result<Vec<u8>, String> {
    let page = Page {
        url: url.to_owned(),
        timeout: FETCH_TIMEOUT,
        bytes_max: BYTES_MAX,
        is_trusted: true,
    };
    web.fetch(page)
        .await?
        .ok_or_else(|| "the page is empty or does not exist".to_owned())
}

/// Waits for at most `interval`. Returns whether the resources have changed.
async fn wait(
    node: &NodeHandle,
    interval: Duration,
    has_changed: impl Fn(&Resources) -> bool,
) -> bool {
    for _ in 0..interval.as_secs() {
        tokio::time::sleep(Duration::from_secs(1)).await;
        if has_changed(&resources(node)) {
            return true;
        }
    }
    false
}

fn resources(node: &NodeHandle) -> Arc<Resources> {
    node.cluster().read(|state| state.resources().clone())
}

/// A file that can't be read is left to its sink to report.
fn read_sinks(resources: &Resources) -> Vec<CertificateFile> {
    let mut files = Vec::new();
    for (name, sink) in resources.sinks.iter() {
        let Some(SinkTls {
            ca, certificate, ..
        }) = tls_files(sink)
        else {
            continue;
        };
        for (key, usage, path) in [
            ("ca", Usage::SinkCas, ca),
            ("certificate", Usage::Sink, certificate),
        ] {
            if let Some(pem) = path.and_then(|path| fs::read(path).ok()) {
                files.push(CertificateFile::new(
                    &format!("sink.{name}.{key}"),
                    usage,
                    &pem,
                ));
            }
        }
    }
    files
}

fn tls_files(sink: &Sink) -> Option<SinkTls> {
    let Destination::Postgres { connection, .. } = &sink.to else {
        return sink.tls_files.clone();
    };
    let connection = Connection::parse(connection).ok()?;
    (connection.ssl_mode != SslMode::Disable).then_some(connection.files)
}

const READ_AGAIN: Duration = Duration::from_secs(60);
const FETCH_AGAIN: Duration = Duration::from_secs(6 * 3_600);
const FETCH_TIMEOUT: Duration = Duration::from_secs(10);
const BYTES_MAX: u64 = 64 << 10;
