//! The files of `[sip.tls]`: read at the start, at SIGHUP, and by `banyan check`.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use config::NodeFile;
use config::node::{AcmeSection, TlsSection};
use node::SystemClock;
use transport::{Authorities, Tls, TlsError, TlsFiles};

use crate::failure::{Failure, Result};
use crate::keys::CertificateFile;

/// A node's certificate, and where it is read anew. Clones are the same.
#[derive(Clone)]
pub struct Certificates {
    files: TlsSection,
    tls: Tls,
    https: api::Https,
    /// The latest certificate from the CA; initially a self-signed one.
    issued: Arc<Mutex<Option<OwnCertificate>>>,
    in_use: Arc<Mutex<Vec<CertificateFile>>>,
}

/// A certificate and its key, in PEM form.
#[derive(Clone)]
struct OwnCertificate {
    certificate: Vec<u8>,
    key: Vec<u8>,
    is_interim: bool,
}

impl Certificates {
    /// Loads the TLS files that the node file names; `None` if it names none.
    ///
    /// # Errors
    /// A file can't be read, or its content can't be used.
    pub fn read(file: &NodeFile, clock: Arc<SystemClock>) -> Result<Option<Certificates>> {
        let Some(files) = &file.sip.tls else {
            return Ok(None);
        };
        for key in files
            .key
            .iter()
            .chain(files.clients.iter().map(|client| &client.key))
        {
            warn_if_world_readable(key);
        }
        let own = own_certificate(files).map_err(|error| Failure::General(error.message))?;
        let issued = files.acme.as_ref().map(|_| own.clone());
        let read = read_files(files, own).map_err(|error| Failure::General(error.message))?;
        let tls = Tls::new(&read, clock)
            .map_err(|error| Failure::General(FileError::new(files, &error).message))?;
        let https = api::Https::new(&read.certificate, &read.key);
        let https = https.map_err(|error| Failure::General(format!("sip.tls: {error}")))?;
        let in_use = Arc::new(Mutex::new(CertificateFile::of_sip(
            &read,
            files.acme.is_some(),
        )));
        Ok(Some(Certificates {
            files: files.clone(),
            tls,
            https,
            issued: Arc::new(Mutex::new(issued)),
            in_use,
        }))
    }

    /// The validity periods of the files that new connections use.
    pub fn in_use(&self) -> Vec<CertificateFile> {
        self.in_use
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone()
    }

    /// For the node.
    pub fn tls(&self) -> Tls {
        self.tls.clone()
    }

    /// For the API.
    pub fn https(&self) -> api::Https {
        self.https.clone()
    }

    /// Reads the files again; what can't be used changes nothing.
    pub fn reload(&self) {
        let issued = self
            .issued
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone();
        let own = issued.map_or_else(|| own_certificate(&self.files), Ok);
        match own.and_then(|own| self.replace(&read_files(&self.files, own)?)) {
            Ok(()) => {
                tracing::info!(
                    "SIGHUP: the files of [sip.tls] were reloaded for new connections; open connections keep the old ones"
                );
            }
            Err(FileError { message, .. }) => {
                tracing::error!("SIGHUP: {message}; what was read before stays in use");
            }
        }
    }

    /// Installs a certificate from the CA, in PEM form.
    ///
    /// # Errors
    /// It can't be used; then nothing changes.
    pub fn install(&self, chain: &str, key: &str) -> std::result::Result<(), FileError> {
        let own = OwnCertificate {
            certificate: chain.into(),
            key: key.into(),
            is_interim: false,
        };
        let read = read_files(&self.files, own.clone())?;
        self.replace(&read)?;
        *self.issued.lock().unwrap_or_else(PoisonError::into_inner) = Some(own);
        Ok(())
    }

    fn replace(&self, read: &TlsFiles) -> std::result::Result<(), FileError> {
        self.tls
            .replace(read)
            .map_err(|error| FileError::new(&self.files, &error))?;
        *self.in_use.lock().unwrap_or_else(PoisonError::into_inner) =
            CertificateFile::of_sip(read, self.files.acme.is_some());
        // The same files were just taken.
        self.https
            .replace(&read.certificate, &read.key)
            .map_err(|error| FileError::new(&self.files, &TlsError::from(error)))
    }
}

/// A file that can't be used.
#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub struct FileError {
    /// The key that names it.
    pub key: &'static str,
    /// The error message.
    pub message: String,
}

impl FileError {
    /// An error in the contents of these files.
    pub fn new(files: &TlsSection, error: &TlsError) -> FileError {
        let message = match (error, &files.key, &files.certificate) {
            (TlsError::Mismatch, Some(key), Some(certificate)) => format!(
                "{error}: {} does not match the first certificate in {}; name the key that the certificate was issued \
                 for, and put the certificate before those of its CAs",
                key.display(),
                certificate.display()
            ),
            _ => error.to_string(),
        };
        FileError {
            key: error.key(),
            message,
        }
    }
}

/// Validates the files that a node file names, without keeping them. Returns their validity periods.
///
/// # Errors
/// The first file that can't be used.
pub fn check(files: &TlsSection) -> std::result::Result<Vec<CertificateFile>, FileError> {
    let external = files.acme.as_ref().and_then(external_account);
    external
        .map_or(Ok(()), |account| account.check())
        .map_err(|error| FileError {
            key: "acme",
            message: error.to_string(),
        })?;
    let read = load(files)?;
    Tls::new(&read, Arc::new(SystemClock::start()))
        .map_err(|error| FileError::new(files, &error))?;
    Ok(CertificateFile::of_sip(&read, files.acme.is_some()))
}

/// A warning for each host in our Contacts over TLS that the certificate does not cover.
pub fn uncovered_contacts(file: &NodeFile) -> Vec<String> {
    let Some(Ok(files)) = file.sip.tls.as_ref().map(load) else {
        return Vec::new();
    };
    let Ok(tls) = Tls::new(&files, Arc::new(SystemClock::start())) else {
        return Vec::new();
    };
    let uncovered = file
        .tls_contacts()
        .into_iter()
        .filter(|(_, host)| !tls.covers(host));
    let warning = |(table, host)| {
        format!(
            "the certificate does not cover {host}, our Contact over TLS, so a peer that verifies it can't reconnect \
             during a call; tls_name in {table} must be a name in the certificate"
        )
    };
    uncovered.map(warning).collect()
}

/// The external account that `[sip.tls.acme]` names.
pub fn external_account(section: &AcmeSection) -> Option<acme::ExternalAccount> {
    Some(acme::ExternalAccount {
        id: section.eab_id.clone()?,
        key_file: section.eab_key_file.clone()?,
    })
}

/// Reads the files.
///
/// # Errors
/// Which one can't be read, and why.
pub fn load(files: &TlsSection) -> std::result::Result<TlsFiles, FileError> {
    read_files(files, own_certificate(files)?)
}

/// The node's own certificate: from its files, or a temporary one until the CA has issued another.
fn own_certificate(files: &TlsSection) -> std::result::Result<OwnCertificate, FileError> {
    if let Some(acme) = &files.acme {
        let made = acme::interim(&acme.names);
        let (certificate, key) = made.map_err(|error| FileError {
            key: "acme",
            message: format!("sip.tls.acme.names: {error}"),
        })?;
        return Ok(OwnCertificate {
            certificate: certificate.into(),
            key: key.into(),
            is_interim: true,
        });
    }
    let file =
        |key, path: &Option<PathBuf>| read_file(key, path.as_deref().unwrap_or(Path::new("")));
    Ok(OwnCertificate {
        certificate: file("certificate", &files.certificate)?,
        key: file("key", &files.key)?,
        is_interim: false,
    })
}

fn read_files(files: &TlsSection, own: OwnCertificate) -> std::result::Result<TlsFiles, FileError> {
    let ca = files
        .ca
        .as_deref()
        .map(|path| read_file("ca", path))
        .transpose()?;
    let mut clients = BTreeMap::new();
    for client in &files.clients {
        let pair = (
            read_file("client", &client.certificate)?,
            read_file("client", &client.key)?,
        );
        if client.name.is_empty() || clients.insert(client.name.clone(), pair).is_some() {
            return Err(FileError {
                key: "client",
                message: "each [[sip.tls.client]] needs a name of its own".to_owned(),
            });
        }
    }
    Ok(TlsFiles {
        is_interim: own.is_interim,
        requires_client_certificate: files.require_client_certificate,
        clients,
        certificate: own.certificate,
        key: own.key,
        client_ca: files
            .client_ca
            .as_deref()
            .map(|path| read_file("client_ca", path))
            .transpose()?,
        authorities: match ca {
            Some(file) => Authorities::File(file),
            None => Authorities::System(system_authorities()),
        },
    })
}

/// The system's trusted CAs; empty if they are in none of the known locations.
pub fn system_authorities() -> Vec<u8> {
    let named = std::env::var_os("SSL_CERT_FILE").map(PathBuf::from);
    let paths = named.into_iter().chain(SYSTEM.map(PathBuf::from));
    paths
        .filter_map(|path| fs::read(path).ok())
        .next()
        .unwrap_or_default()
}

/// Debian and Arch, Fedora and its kin, openSUSE, Alpine.
const SYSTEM: [&str; 4] = [
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/ssl/ca-bundle.pem",
    "/etc/ssl/cert.pem",
];

fn read_file(key: &'static str, path: &Path) -> std::result::Result<Vec<u8>, FileError> {
    fs::read(path).map_err(|error| FileError {
        key,
        message: format!("sip.tls.{key} {}: {error}", path.display()),
    })
}

fn warn_if_world_readable(key: &Path) {
    let mode = fs::metadata(key)
        .map(|meta| meta.permissions().mode())
        .unwrap_or_default();
    if mode & 0o007 != 0 {
        tracing::warn!(
            "sip.tls.key {0} can be read by everybody on this machine (mode {1:o}); `chmod 640 {0}`",
            key.display(),
            mode & 0o777
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_of_another_certificate_is_reported_with_both_paths() {
        let files = TlsSection {
            certificate: Some("new.pem".into()),
            key: Some("old.key".into()),
            ..TlsSection::default()
        };
        let message = FileError::new(&files, &TlsError::Mismatch).message;
        let expected = "sip.tls.key is not the key of sip.tls.certificate: old.key does not match the first certificate in new.pem;";
        assert!(message.starts_with(expected), "{message}");
    }
}
