//! The certificate files of a node, and when each needs a warning.

use std::fs;

use config::NodeFile;
use machine::WallTime;
use node::{CertificateExpiry, Problem};
use transport::{Authorities, TlsFiles, Validity};

/// The validity periods of the certificates in one file.
#[derive(Clone, Debug)]
pub struct CertificateFile {
    /// The setting that names it, such as `cluster.ca`.
    pub setting: String,
    usage: Usage,
    periods: Vec<Validity>,
}

/// What a file is used for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Usage {
    /// Links between nodes.
    Cluster,
    /// Our own chain for SIP and HTTPS.
    Sip,
    /// The same from an ACME CA.
    Acme,
    /// The CAs of SIP peers.
    PeerCas,
    /// CAs that are read at the start: those of STIR signers, or of an ACME server.
    StartCas,
    /// The certificate with which our calls are signed.
    Stir,
    /// The client certificate of a sink.
    Sink,
    /// The CAs of a sink's server.
    SinkCas,
}

impl CertificateFile {
    pub(super) fn new(setting: &str, usage: Usage, pem: &[u8]) -> CertificateFile {
        CertificateFile {
            setting: setting.to_owned(),
            usage,
            periods: Validity::of_pem(pem),
        }
    }

    /// The files that a node reads only at its start. One that can't be read is left to its user to report.
    pub fn read_at_start(file: &NodeFile) -> Vec<CertificateFile> {
        let cluster = file.cluster.as_ref();
        let acme = file.sip.tls.as_ref().and_then(|tls| tls.acme.as_ref());
        let stir = file.sip.stir.as_ref();
        let paths = [
            (
                "cluster.certificate",
                Usage::Cluster,
                cluster.and_then(|table| table.certificate.as_ref()),
            ),
            (
                "cluster.ca",
                Usage::Cluster,
                cluster.and_then(|table| table.ca.as_ref()),
            ),
            (
                "sip.stir.authorities",
                Usage::StartCas,
                stir.map(|stir| &stir.authorities),
            ),
            (
                "sip.stir.crl_authorities",
                Usage::StartCas,
                stir.and_then(|stir| stir.crl_authorities.as_ref()),
            ),
            (
                "sip.tls.acme.ca",
                Usage::StartCas,
                acme.and_then(|acme| acme.ca.as_ref()),
            ),
        ];
        paths
            .into_iter()
            .filter_map(|(setting, usage, path)| {
                Some(Self::new(setting, usage, &fs::read(path?).ok()?))
            })
            .collect()
    }

    /// The files of `[sip.tls]`, without the system's CAs and an interim certificate.
    pub fn of_sip(tls: &TlsFiles, is_acme: bool) -> Vec<CertificateFile> {
        let mut files = Vec::new();
        if !is_acme {
            files.push(Self::new(
                "sip.tls.certificate",
                Usage::Sip,
                &tls.certificate,
            ));
        } else if !tls.is_interim {
            files.push(Self::new("sip.tls.acme", Usage::Acme, &tls.certificate));
        }
        for (name, (chain, _)) in &tls.clients {
            files.push(Self::new(
                &format!("sip.tls.client.{name}"),
                Usage::Sip,
                chain,
            ));
        }
        if let Authorities::File(pem) = &tls.authorities {
            files.push(Self::new("sip.tls.ca", Usage::PeerCas, pem));
        }
        if let Some(pem) = &tls.client_ca {
            files.push(Self::new("sip.tls.client_ca", Usage::PeerCas, pem));
        }
        files
    }

    /// When the file next needs attention.
    pub fn expiry(&self, now: WallTime) -> Option<CertificateExpiry> {
        Some(CertificateExpiry {
            setting: self.setting.clone(),
            expires: self.first_to_expire(now)?.ends,
        })
    }

    /// A warning if a certificate in it has expired, or will soon.
    pub fn warning(&self, now: WallTime) -> Option<Problem> {
        let Validity { starts, ends } = self.first_to_expire(now)?;
        let notice_ms = match self.usage {
            // These are replaced by hand, with restarts.
            Usage::Cluster => 30 * DAY_MS,
            // Certificates are renewed with a third of their lifetime left. At a sixth, that is overdue.
            _ => (14 * DAY_MS).min((ends.0 - starts.0) / 6),
        };
        let left_ms = ends.0 - now.0;
        if left_ms >= notice_ms {
            return None;
        }
        let remedy = match self.usage {
            Usage::Cluster => {
                "nodes can't connect with an expired one: replace it as in docs/operate/keys.md"
            }
            Usage::Sip => "renew it, then send SIGHUP",
            Usage::Acme => "`banyan get certificates` says why it is not renewed",
            Usage::PeerCas => "add the CA's successor, remove the old one, then send SIGHUP",
            Usage::StartCas => "add the CA's successor, remove the old one, then restart the node",
            Usage::Stir => "carriers can't verify calls with an expired one: publish its successor",
            Usage::Sink => "replace the file on each node",
            Usage::SinkCas => "add the CA's successor on each node, and remove the old one",
        };
        let verb = if left_ms < 0 { "expired" } else { "expires" };
        let time = ends.to_rfc3339();
        let date = time.split('T').next()?;
        let text = format!("{} {verb} on {date}; {remedy}", self.setting);
        Some(super::problem(left_ms < 7 * DAY_MS, text))
    }

    fn first_to_expire(&self, now: WallTime) -> Option<Validity> {
        let periods = self.periods.iter().copied();
        match self.usage {
            Usage::Cluster | Usage::Sip | Usage::Acme | Usage::Stir | Usage::Sink => {
                periods.min_by_key(|period| period.ends)
            }
            // A published list of CAs often keeps expired ones, which matter only if no other is left.
            Usage::PeerCas | Usage::StartCas | Usage::SinkCas => {
                let next = periods
                    .clone()
                    .filter(|period| period.ends >= now)
                    .min_by_key(|period| period.ends);
                next.or_else(|| periods.max_by_key(|period| period.ends))
            }
        }
    }
}

const DAY_MS: i64 = 86_400_000;

#[cfg(test)]
mod tests {
    use super::*;

    /// The warning on a day, for certificates that are valid from day 0 until these days.
    fn warning(usage: Usage, last_days: &[i64], today: i64) -> Option<Problem> {
        let period = |day: &i64| Validity {
            starts: WallTime(0),
            ends: WallTime(day * DAY_MS),
        };
        let periods = last_days.iter().map(period).collect();
        CertificateFile {
            setting: "file".to_owned(),
            usage,
            periods,
        }
        .warning(WallTime(today * DAY_MS + 1))
    }

    #[test]
    fn the_warning_begins_in_time_and_is_urgent_in_the_last_week() {
        for (usage, last_days, today, is_urgent) in [
            (Usage::Cluster, &[365][..], 334, None),
            (Usage::Cluster, &[365], 335, Some(false)),
            (Usage::Cluster, &[365], 358, Some(true)),
            (Usage::Cluster, &[1], 0, Some(true)),
            (Usage::Cluster, &[3_650, 365], 400, Some(true)),
            (Usage::Sip, &[90], 75, None),
            (Usage::Sip, &[90], 76, Some(false)),
            (Usage::Sip, &[365, 90], 76, Some(false)),
            (Usage::Acme, &[6], 4, None),
            (Usage::Acme, &[6], 5, Some(true)),
            (Usage::PeerCas, &[3_650, 365], 360, Some(true)),
            (Usage::PeerCas, &[3_650, 365], 400, None),
            (Usage::StartCas, &[90, 365], 400, Some(true)),
            (Usage::Cluster, &[], 0, None),
        ] {
            let found = warning(usage, last_days, today)
                .map(|warning| warning.severity == node::Severity::Urgent);
            assert_eq!(found, is_urgent, "{usage:?} {last_days:?} on day {today}");
        }
    }

    #[test]
    fn a_warning_has_the_setting_the_date_and_the_remedy() {
        let text = |today| warning(Usage::Sip, &[31], today).unwrap().message;
        assert_eq!(
            text(30),
            "file expires on 1970-02-01; renew it, then send SIGHUP"
        );
        assert_eq!(
            text(31),
            "file expired on 1970-02-01; renew it, then send SIGHUP"
        );
    }
}
