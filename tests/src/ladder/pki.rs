//! The CAs of a ladder, and the certificates of its nodes and peers. All are for `serverAuth` alone.

use std::fs;
use std::path::PathBuf;

use tempfile::TempDir;
use transport::{Authorities, TlsFiles};

use super::stage::DOMAIN;
use crate::certificate::Authority;

/// The CA whose client certificates a peer demands.
#[derive(Clone, Copy, Debug)]
pub enum Ca {
    /// That of the nodes and of all peers.
    Public,
    /// A carrier's own. It has issued the nodes' client certificate `partner`.
    Private,
}

pub(super) struct Pki {
    public: Authority,
    private: Authority,
    _dirs: [TempDir; 2],
}

impl Pki {
    pub(super) fn new() -> Pki {
        let dirs = [(); 2].map(|()| tempfile::tempdir().expect("a temporary directory"));
        Pki {
            public: Authority::new(dirs[0].path()),
            private: Authority::new(dirs[1].path()),
            _dirs: dirs,
        }
    }

    /// One certificate for the nodes and the ordinary peers.
    pub(super) fn shared(&self) -> TlsFiles {
        let mut files = self.peer(&[DOMAIN, "*.example.net", "pbx.example.com"], None);
        let partner = read(self.private.issue("partner.pem", &["customer-7"]));
        files
            .clients
            .insert("partner".to_owned(), (partner.clone(), partner));
        files
    }

    pub(super) fn peer(&self, names: &[&str], demands: Option<Ca>) -> TlsFiles {
        let both = read(self.public.issue_for_servers("peer.pem", names));
        let client_ca = demands.map(|ca| match ca {
            Ca::Public => read(self.public.file()),
            Ca::Private => read(self.private.file()),
        });
        TlsFiles {
            client_ca,
            ..TlsFiles::new(
                both.clone(),
                both,
                Authorities::File(read(self.public.file())),
            )
        }
    }
}

fn read(path: PathBuf) -> Vec<u8> {
    fs::read(path).expect("it was just written")
}
