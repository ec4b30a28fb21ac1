//! The shared certificate, which the state stores as opaque text.

use serde::{Deserialize, Serialize};

use super::digest::Mixer;
use crate::command::Refused;
use crate::model::certificate::{CertificateNote, SharedCertificate};

/// The last note, and how many there were.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Certificate {
    notes: u64,
    text: String,
    digest: u64,
}

impl Certificate {
    pub(super) fn digest(&self) -> u64 {
        self.digest
    }

    pub(super) fn is_empty(&self) -> bool {
        self.notes == 0
    }

    /// The number of updates, and the latest value.
    pub(super) fn read(&self) -> (u64, SharedCertificate) {
        (
            self.notes,
            serde_json::from_str(&self.text).unwrap_or_default(),
        )
    }

    /// Applies an update, provided that it is based on the latest one.
    pub(super) fn note(&mut self, note: &CertificateNote) -> Result<(), Refused> {
        if note.follows != self.notes {
            return Err(Refused::Stale);
        }
        self.notes += 1;
        self.text.clone_from(&note.text);
        self.digest = self.compute_digest();
        Ok(())
    }

    /// Whether the digest is that of the note.
    pub(super) fn is_consistent(&self) -> bool {
        self.digest == self.compute_digest()
    }

    /// 0 without a certificate, as before version 8.
    fn compute_digest(&self) -> u64 {
        if self.notes == 0 {
            return 0;
        }
        let mut mixer = Mixer::new(b't');
        mixer.number(self.notes);
        mixer.bytes(self.text.as_bytes());
        mixer.finish()
    }
}
