//! Certificates for third-party peers, from a CA that lives as long as its test.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
};

/// A CA, and the directory of its files.
#[derive(Debug)]
pub struct Authority {
    issuer: Issuer<'static, KeyPair>,
    dir: PathBuf,
}

impl Authority {
    /// Creates a CA and writes its certificate to `ca.pem`.
    ///
    /// # Panics
    /// When the file can't be written.
    pub fn new(dir: &Path) -> Self {
        let key = KeyPair::generate().expect("a key");
        let mut params = CertificateParams::new(Vec::new()).expect("no names");
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.distinguished_name.push(
            DnType::CommonName,
            format!("the authority of {}", dir.display()),
        );
        let own = params.self_signed(&key).expect("it signs itself").pem();
        fs::write(dir.join("ca.pem"), own).expect("the authority's certificate");
        Self {
            issuer: Issuer::new(params, key),
            dir: dir.to_owned(),
        }
    }

    /// Its own certificate.
    pub fn file(&self) -> PathBuf {
        self.dir.join("ca.pem")
    }

    /// A certificate and its key, one after the other in one file, for these names and addresses.
    ///
    /// # Panics
    /// When the file can't be written.
    pub fn issue(&self, file: &str, names: &[&str]) -> PathBuf {
        self.issue_for(file, names, Vec::new())
    }

    /// The same for `serverAuth` alone, as public CAs issue it.
    pub fn issue_for_servers(&self, file: &str, names: &[&str]) -> PathBuf {
        self.issue_for(file, names, vec![ExtendedKeyUsagePurpose::ServerAuth])
    }

    /// A certificate for one name that expires in this many days, or has expired if that is negative.
    ///
    /// # Panics
    /// When the file can't be written.
    #[allow(clippy::disallowed_methods)] // real nodes compare it with real time
    pub fn issue_expiring(&self, file: &str, name: &str, days: i64) -> PathBuf {
        let now = SystemTime::now()
            .duration_since(UNIX_EPOCH)
            .expect("the clock is set");
        let mut params = CertificateParams::new([name.to_owned()]).expect("a name");
        let expiry = Duration::from_secs(now.as_secs().saturating_add_signed(days * 86_400));
        params.not_after = rcgen::date_time_ymd(1970, 1, 1) + expiry;
        self.sign(file, &params)
    }

    fn issue_for(
        &self,
        file: &str,
        names: &[&str],
        usages: Vec<ExtendedKeyUsagePurpose>,
    ) -> PathBuf {
        let names: Vec<String> = names.iter().map(|name| (*name).to_owned()).collect();
        let mut params = CertificateParams::new(names).expect("names");
        params.distinguished_name.push(DnType::CommonName, file);
        params.extended_key_usages = usages;
        if params.subject_alt_names.is_empty() {
            // A certificate without a name is a STIR signer's: its TNAuthList names the carrier 709J.
            let list = b"\x30\x08\xA0\x06\x16\x04709J".to_vec();
            params
                .custom_extensions
                .push(rcgen::CustomExtension::from_oid_content(
                    &[1, 3, 6, 1, 5, 5, 7, 1, 26],
                    list,
                ));
        }
        self.sign(file, &params)
    }

    fn sign(&self, file: &str, params: &CertificateParams) -> PathBuf {
        let key = KeyPair::generate().expect("a key");
        let own = params
            .signed_by(&key, &self.issuer)
            .expect("it signs")
            .pem();
        let path = self.dir.join(file);
        fs::write(&path, own + &key.serialize_pem()).expect("a certificate");
        path
    }
}
