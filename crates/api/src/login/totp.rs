//! The codes of a second factor: TOTP (RFC 6238) with SHA-1, six digits and steps of 30 s, which every authenticator app
//! supports, and recovery codes.

use cluster::{Code, SecondFactor};
use machine::WallTime;
use node::NodeHandle;
use qrcode::{Color, QrCode};
use serde::{Deserialize, Serialize};
use totp_rs::{Builder, Secret, Totp};
use utoipa::ToSchema;

use crate::access::auth::{digest, hex};
use crate::problem::Problem;

/// A new secret for an authenticator app. It is stored only when a sign-in confirms it.
#[derive(Serialize, ToSchema)]
pub(crate) struct NewSecret {
    /// In base 32
    secret: String,
    /// The same as an otpauth URI
    uri: String,
    /// The URI as a QR code without its margin: a text for each row, with 1 for dark and 0 for light
    qr_code: Vec<String>,
}

/// A new second factor, and the proof that an app has it.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Enrolment {
    /// `secret` of POST /v1/session/second-factor
    secret: String,
    /// The code that the app shows for it
    code: String,
}

impl NewSecret {
    pub(super) fn draw(node: &NodeHandle, user: &str) -> Result<NewSecret, Problem> {
        let secret = Secret::new_stack(node.draw::<SECRET_BYTES>()).to_base32();
        let brand = node.cluster().read(|state| state.brand().clone());
        let issuer = label(brand.name.as_deref().unwrap_or("Banyan"));
        let user = label(user);
        let uri = format!("otpauth://totp/{issuer}:{user}?secret={secret}&issuer={issuer}");
        let code = QrCode::new(&uri).map_err(|error| Problem::internal(error.to_string()))?;
        let digit = |color: &Color| color.select('1', '0');
        let qr_code = code
            .to_colors()
            .chunks(code.width())
            .map(|row| row.iter().map(digit).collect())
            .collect();
        Ok(NewSecret {
            secret,
            uri,
            qr_code,
        })
    }
}

impl Enrolment {
    /// The second factor to store, and its recovery codes.
    pub(super) fn confirm(
        &self,
        node: &NodeHandle,
        user: &str,
    ) -> Result<(SecondFactor, Vec<String>), Problem> {
        let now = node.wall();
        let totp = totp_of(&self.secret).ok_or_else(|| {
            Problem::field(
                "enrolment.secret",
                "enrolment.secret: send that of POST /v1/session/second-factor",
            )
        })?;
        let step = step_of(&totp, &normalize(&self.code), now).ok_or_else(|| {
            Problem::field(
                "enrolment.code",
                "the code is wrong: enter the one that the app shows now, and check the clock of its device",
            )
        })?;
        let codes: Vec<String> = (0..RECOVERY_CODES).map(|_| recovery_code(node)).collect();
        let factor = SecondFactor {
            secret: node.seal(SecondFactor::SEAL_OWNER, user, &self.secret),
            made_at: now,
            used_steps: vec![step],
            recovery_codes: codes
                .iter()
                .map(|code| digest(normalize(code).as_bytes()))
                .collect(),
            failures: 0,
            failed_at: now,
        };
        Ok((factor, codes))
    }
}

/// Compares what a user has typed with its second factor. Only the cluster's decision may reach the client, since that counts
/// the attempts.
pub(super) fn recognise(
    node: &NodeHandle,
    user: &str,
    factor: &SecondFactor,
    typed: &str,
) -> Result<Code, Problem> {
    let typed = normalize(typed);
    if typed.len() == 2 * RECOVERY_BYTES {
        return Ok(Code::Recovery(digest(typed.as_bytes())));
    }
    let totp = node
        .unseal(SecondFactor::SEAL_OWNER, user, &factor.secret)
        .and_then(|secret| totp_of(&secret))
        .ok_or_else(|| {
            Problem::conflict(
                "your second factor was stored under another secret of the cluster: enter a recovery code, or ask an \
                 administrator to reset it",
            )
        })?;
    Ok(step_of(&totp, &typed, node.wall()).map_or(Code::Wrong, Code::Step))
}

fn totp_of(base32: &str) -> Option<Totp> {
    let secret = Secret::try_from_base32(base32).ok()?;
    if secret.as_bytes().len() != SECRET_BYTES {
        return None;
    }
    // One step to each side allows for slow typing and a wrong clock (RFC 6238 §5.2).
    Builder::new().with_secret(secret).with_skew(1).build().ok()
}

fn step_of(totp: &Totp, code: &str, now: WallTime) -> Option<u64> {
    totp.check(code, u64::try_from(now.0 / 1_000).ok()?)
}

/// Apps show a code as `123 456`, and recovery codes have hyphens.
fn normalize(typed: &str) -> String {
    let kept = typed.chars().filter(|c| c.is_alphanumeric());
    kept.collect::<String>().to_lowercase()
}

fn recovery_code(node: &NodeHandle) -> String {
    let groups: Vec<String> = node.draw::<RECOVERY_BYTES>().chunks(2).map(hex).collect();
    groups.join("-")
}

/// A part of an otpauth URI. Apps split its label at a colon, even an escaped one, and some show `+` for a space.
fn label(text: &str) -> String {
    let text = text.replace(':', " ");
    let escaped: String = form_urlencoded::byte_serialize(text.as_bytes()).collect();
    escaped.replace('+', "%20")
}

/// RFC 4226 §4 recommends 160 bits.
const SECRET_BYTES: usize = 20;
const RECOVERY_CODES: usize = 10;
/// 80 bits can't be found from their digest in a backup.
const RECOVERY_BYTES: usize = 10;
