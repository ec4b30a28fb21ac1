//! CAs and certificates for tests.

use machine::WallTime;
use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, CustomExtension, DnType, IsCa, KeyPair,
};

use crate::Authorities;

pub type Ca = CertifiedIssuer<'static, KeyPair>;
pub type Change = fn(&mut CertificateParams);

/// 2026-12-20.
pub const NOW: WallTime = WallTime(1_797_724_800_000);

/// The carrier 709J, as ATIS-1000080 writes it; +1 206 555 0100 and 99 that follow; +31 20 123 4567.
pub const OF_CARRIER: &[u8] = b"\x30\x08\xA0\x06\x16\x04709J";
pub const OF_RANGE: &[u8] = b"\x30\x14\xA1\x12\x30\x10\x16\x0B12065550100\x02\x01\x64";
pub const OF_ONE: &[u8] = b"\x30\x0F\xA2\x0D\x16\x0B31201234567";

/// A key on P-256.
pub fn key() -> KeyPair {
    KeyPair::generate().expect("a key")
}

fn params(name: &str, is_ca: IsCa) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name.push(DnType::CommonName, name);
    params.is_ca = is_ca;
    params
}

pub fn root(name: &str) -> Ca {
    Ca::self_signed(
        params(name, IsCa::Ca(BasicConstraints::Unconstrained)),
        key(),
    )
    .expect("a root")
}

pub fn intermediate(by: &Ca, name: &str, change: Change) -> Ca {
    let mut params = params(name, IsCa::Ca(BasicConstraints::Unconstrained));
    change(&mut params);
    Ca::signed_by(params, key(), by).expect("a CA")
}

/// The certificate of a key, for these numbers.
pub fn issue(by: &Ca, key: &KeyPair, numbers: &[u8], change: Change) -> String {
    let mut params = params("signer", IsCa::ExplicitNoCa);
    params.custom_extensions.push(extension(26, numbers));
    change(&mut params);
    params.signed_by(key, by).expect("a certificate").pem()
}

/// An extension below `id-pe`.
pub fn extension(number: u64, value: &[u8]) -> CustomExtension {
    CustomExtension::from_oid_content(&[1, 3, 6, 1, 5, 5, 7, 1, number], value.to_vec())
}

pub fn trusting(ca: &Ca) -> Authorities {
    Authorities::read(ca.pem().as_bytes()).expect("a CA")
}
