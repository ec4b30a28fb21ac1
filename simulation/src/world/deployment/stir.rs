//! STIR/SHAKEN in a world: a CA, and the keys and certificates of the cluster and of a carrier.

use std::sync::{Arc, LazyLock};

use machine::WallTime;
use passport::{Attestation, Authorities, Claims, Signer};
use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, CustomExtension, DnType, IsCa, KeyPair,
};

/// The resource that makes nodes sign calls.
pub fn toml() -> String {
    format!("[stir]\nkey = '{KEY_FILE}'\ncertificate_url = '{CLUSTER_URL}'\n")
}

/// The files that nodes read, by path.
pub fn files() -> Vec<(String, String)> {
    vec![(KEY_FILE.to_owned(), PKI.cluster.key.clone())]
}

/// The certificates that verifiers fetch, by URL.
pub fn pages() -> Vec<(String, String)> {
    vec![
        (CLUSTER_URL.to_owned(), PKI.cluster.certificate.clone()),
        (CARRIER_URL.to_owned(), PKI.carrier.certificate.clone()),
    ]
}

/// The value of a carrier's Identity header, with attestation A, for a call between two E.164 numbers.
pub fn identity(from: &str, to: &str, time: WallTime) -> String {
    let signer = Signer::new(PKI.carrier.key.as_bytes(), CARRIER_URL).expect("a key on P-256");
    let claims = Claims {
        attestation: Attestation::A,
        orig: from,
        dest: to,
        iat: time.0 / 1_000,
        origid: ORIGIN,
    };
    signer.sign(&claims).expect("entropy is available")
}

/// The CA of both certificates.
pub fn authorities() -> Arc<Authorities> {
    PKI.authorities.clone()
}

struct Pki {
    authorities: Arc<Authorities>,
    cluster: Credentials,
    carrier: Credentials,
}

/// A key and its certificate, in PEM form.
struct Credentials {
    key: String,
    certificate: String,
}

/// Made at the first use, from the entropy of the process's one world.
static PKI: LazyLock<Pki> = LazyLock::new(|| {
    let params = params("CA", IsCa::Ca(BasicConstraints::Unconstrained));
    let ca =
        CertifiedIssuer::self_signed(params, KeyPair::generate().expect("a key")).expect("a CA");
    Pki {
        authorities: Arc::new(Authorities::read(ca.pem().as_bytes()).expect("a CA")),
        cluster: issue(&ca, "cluster"),
        carrier: issue(&ca, "carrier"),
    }
});

fn params(name: &str, is_ca: IsCa) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name.push(DnType::CommonName, name);
    params.is_ca = is_ca;
    params
}

fn issue(ca: &CertifiedIssuer<'_, KeyPair>, name: &str) -> Credentials {
    let key = KeyPair::generate().expect("a key");
    let mut params = params(name, IsCa::ExplicitNoCa);
    params
        .custom_extensions
        .push(CustomExtension::from_oid_content(
            TN_AUTH_LIST,
            PROVIDER_CODE.to_vec(),
        ));
    let certificate = params.signed_by(&key, ca).expect("a certificate").pem();
    Credentials {
        key: key.serialize_pem(),
        certificate,
    }
}

const KEY_FILE: &str = "/etc/banyan/stir.pem";
const CLUSTER_URL: &str = "https://certs.example.net/cluster.pem";
const CARRIER_URL: &str = "https://certs.example.net/carrier.pem";
const ORIGIN: &str = "123e4567-e89b-12d3-a456-426655440000";
/// The extension that lists a signer's numbers (RFC 8226 §9).
const TN_AUTH_LIST: &[u64] = &[1, 3, 6, 1, 5, 5, 7, 1, 26];
/// A list with a service provider code, which covers all numbers.
const PROVIDER_CODE: &[u8] = b"\x30\x08\xA0\x06\x16\x04709J";

#[cfg(test)]
mod tests {
    use passport::{Certificate, Token};

    use super::*;

    #[test]
    fn a_signature_is_valid_and_follows_from_the_seed() {
        let now = WallTime(1_767_225_600_000);
        let certificate =
            Certificate::read(pages()[1].1.as_bytes(), &authorities(), now).expect("trusted");
        let signed = |seed| {
            crate::world::entropy::seed_system_call(seed);
            identity("+12025550100", "+12025550101", now)
        };
        assert_eq!(signed(1), signed(1));
        assert_ne!(signed(1), signed(2));
        let token = Token::read(signed(1).as_ref())
            .expect("well formed")
            .expect("a SHAKEN token");
        assert_eq!(token.is_signed_by(&certificate, now), Ok(()));
    }
}
