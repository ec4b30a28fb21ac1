//! The signatures of CAs on certificates and CRLs (RFC 5280 §4.1.1.2).
//!
//! ring verifies all that it can. It has neither P-521 nor ECDSA with SHA-512, so RustCrypto verifies those.

use p256::ecdsa::signature::hazmat::PrehashVerifier as _;
use ring::digest::{self, SHA256, SHA384, SHA512};
use ring::signature::{self as algorithms, UnparsedPublicKey, VerificationAlgorithm};
use x509_parser::asn1_rs::BitString;
use x509_parser::x509::AlgorithmIdentifier;

/// The signed part of a certificate or CRL, with its signature.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Signed {
    bytes: Vec<u8>,
    algorithm: Vec<u8>,
    signature: Vec<u8>,
}

impl Signed {
    pub fn new(
        bytes: &[u8],
        algorithm: &AlgorithmIdentifier<'_>,
        signature: &BitString<'_>,
    ) -> Signed {
        let algorithm = algorithm.algorithm.as_bytes().to_vec();
        Signed {
            bytes: bytes.to_vec(),
            algorithm,
            signature: signature.data.to_vec(),
        }
    }

    /// Whether this `subjectPublicKey` verifies it.
    pub fn is_by(&self, key: &[u8]) -> bool {
        let by_ring = |algorithm: &'static dyn VerificationAlgorithm| {
            UnparsedPublicKey::new(algorithm, key)
                .verify(&self.bytes, &self.signature)
                .is_ok()
        };
        match (self.algorithm.as_slice(), key.len()) {
            (ECDSA_SHA256, P256_BYTES) => by_ring(&algorithms::ECDSA_P256_SHA256_ASN1),
            (ECDSA_SHA384, P256_BYTES) => by_ring(&algorithms::ECDSA_P256_SHA384_ASN1),
            (ECDSA_SHA256, P384_BYTES) => by_ring(&algorithms::ECDSA_P384_SHA256_ASN1),
            (ECDSA_SHA384, P384_BYTES) => by_ring(&algorithms::ECDSA_P384_SHA384_ASN1),
            (ECDSA_SHA256, _) => self.verify_ecdsa(key, &SHA256).is_ok(),
            (ECDSA_SHA384, _) => self.verify_ecdsa(key, &SHA384).is_ok(),
            (ECDSA_SHA512, _) => self.verify_ecdsa(key, &SHA512).is_ok(),
            (RSA_SHA256, _) => by_ring(&algorithms::RSA_PKCS1_2048_8192_SHA256),
            (RSA_SHA384, _) => by_ring(&algorithms::RSA_PKCS1_2048_8192_SHA384),
            (RSA_SHA512, _) => by_ring(&algorithms::RSA_PKCS1_2048_8192_SHA512),
            // The parameters are not read: ring has only these three sets, with a salt as long as the hash.
            (RSA_PSS, _) => {
                by_ring(&algorithms::RSA_PSS_2048_8192_SHA256)
                    || by_ring(&algorithms::RSA_PSS_2048_8192_SHA384)
                    || by_ring(&algorithms::RSA_PSS_2048_8192_SHA512)
            }
            (ED25519, _) => by_ring(&algorithms::ED25519),
            _ => false,
        }
    }

    fn verify_ecdsa(
        &self,
        key: &[u8],
        hash: &'static digest::Algorithm,
    ) -> Result<(), p256::ecdsa::Error> {
        let digest = digest::digest(hash, &self.bytes);
        match key.len() {
            P256_BYTES => p256::ecdsa::VerifyingKey::from_sec1_bytes(key)?.verify_prehash(
                digest.as_ref(),
                &p256::ecdsa::Signature::from_der(&self.signature)?,
            ),
            P384_BYTES => p384::ecdsa::VerifyingKey::from_sec1_bytes(key)?.verify_prehash(
                digest.as_ref(),
                &p384::ecdsa::Signature::from_der(&self.signature)?,
            ),
            _ => p521::ecdsa::VerifyingKey::from_sec1_bytes(key)?.verify_prehash(
                digest.as_ref(),
                &p521::ecdsa::Signature::from_der(&self.signature)?,
            ),
        }
    }
}

/// The lengths of uncompressed points.
const P256_BYTES: usize = 65;
const P384_BYTES: usize = 97;

/// 1.2.840.10045.4.3.2 to .4 (RFC 5758 §3.2).
const ECDSA_SHA256: &[u8] = &[0x2A, 0x86, 0x48, 0xCE, 0x3D, 4, 3, 2];
const ECDSA_SHA384: &[u8] = &[0x2A, 0x86, 0x48, 0xCE, 0x3D, 4, 3, 3];
const ECDSA_SHA512: &[u8] = &[0x2A, 0x86, 0x48, 0xCE, 0x3D, 4, 3, 4];
/// 1.2.840.113549.1.1.10 to .13 (RFC 4055 §3.1, §5).
const RSA_PSS: &[u8] = &[0x2A, 0x86, 0x48, 0x86, 0xF7, 0x0D, 1, 1, 10];
const RSA_SHA256: &[u8] = &[0x2A, 0x86, 0x48, 0x86, 0xF7, 0x0D, 1, 1, 11];
const RSA_SHA384: &[u8] = &[0x2A, 0x86, 0x48, 0x86, 0xF7, 0x0D, 1, 1, 12];
const RSA_SHA512: &[u8] = &[0x2A, 0x86, 0x48, 0x86, 0xF7, 0x0D, 1, 1, 13];
/// 1.3.101.112 (RFC 8410 §3).
const ED25519: &[u8] = &[0x2B, 0x65, 0x70];
