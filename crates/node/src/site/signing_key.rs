//! The key that signs calls: the file that `[stir]` names, as it is now.

use std::fmt;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use machine::Instant;
use passport::{Signer, Signing};
use trunk::Stir;

use crate::lock;
use crate::site::Site;

/// Holds the signing key, if there is one.
pub(crate) struct SigningKey {
    site: Arc<Site>,
    loaded: Mutex<Loaded>,
}

#[derive(Default)]
struct Loaded {
    /// The `[stir]` settings at the time the file was read.
    settings: Option<Arc<Stir>>,
    signer: Option<Arc<Signer>>,
    /// When the file is read again: keys are renewed.
    due: Instant,
}

impl SigningKey {
    /// No key is known yet.
    pub(crate) fn new(site: Arc<Site>) -> SigningKey {
        SigningKey {
            site,
            loaded: Mutex::default(),
        }
    }

    /// Reads the file when `[stir]` has changed, and periodically.
    pub(crate) fn refresh(&self) {
        let Some(documents) = &self.site.world.documents else {
            return;
        };
        let now = self.site.now();
        let stir = self.site.cluster.resources().stir.clone();
        let mut loaded = lock(&self.loaded);
        let is_new = loaded.settings != stir;
        if !is_new && (stir.is_none() || now < loaded.due) {
            return;
        }
        let had_signer = loaded.signer.is_some() && !is_new;
        loaded.settings = stir.clone();
        loaded.due = now + REFRESH_INTERVAL;
        let Some(stir) = stir else {
            loaded.signer = None;
            return;
        };
        let read = documents.read(&stir.key).map_err(|error| error.to_string());
        let signer = read.and_then(|pem| {
            Signer::new(&pem, &stir.certificate_url).map_err(|error| error.to_string())
        });
        match signer {
            Ok(signer) => {
                if !had_signer {
                    tracing::info!(
                        certificate = stir.certificate_url,
                        "calls to carriers are signed"
                    );
                }
                loaded.signer = Some(Arc::new(signer));
            }
            // A file that is being replaced: the last key is still good.
            Err(error) if had_signer => {
                tracing::warn!(file = stir.key, error, "[stir] key can't be read again")
            }
            Err(error) => {
                tracing::warn!(file = stir.key, error, "[stir] key: calls are not signed");
                loaded.signer = None;
            }
        }
    }
}

impl Signing for SigningKey {
    fn signer(&self) -> Option<Arc<Signer>> {
        // A call may follow a change of `[stir]` before the next periodic check.
        let stir = self.site.cluster.resources().stir.clone();
        let is_outdated = lock(&self.loaded).settings != stir;
        if is_outdated {
            self.refresh();
        }
        lock(&self.loaded).signer.clone()
    }
}

impl fmt::Debug for SigningKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SigningKey")
    }
}

/// The interval at which the file is reread.
const REFRESH_INTERVAL: Duration = Duration::from_secs(60);
