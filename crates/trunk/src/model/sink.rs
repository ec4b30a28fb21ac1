//! Sinks: where call detail records are delivered.

use auth::Seal;
use serde::{Deserialize, Serialize};
use serde_indexed::{DeserializeIndexed, SerializeIndexed};

use crate::value::name::Name;
use crate::value::secret::Secret;
use crate::value::words::words;

/// `[[sink]]`: one place that gets every call detail record.
#[derive(Debug, Clone, PartialEq, Eq, SerializeIndexed, DeserializeIndexed)]
pub struct Sink {
    /// Its name.
    #[serde(index = 1)]
    pub name: Name,
    /// With which record it begins when it is new.
    #[serde(index = 2)]
    pub start: Start,
    /// Its destination. New kinds are appended after the existing ones.
    #[serde(index = 3)]
    pub to: Destination,
    /// The TLS files for a webhook or Kafka; `None` if it names none. Since version 14.
    #[serde(index = 4, skip_serializing_if = "Option::is_none")]
    pub tls_files: Option<SinkTls>,
    /// `Some(true)` if it gets alerts about tenants in place of records. Since version 14.
    #[serde(index = 40, skip_serializing_if = "Option::is_none")]
    pub alerts: Option<bool>,
}

/// Paths of PEM files, the same on every node.
#[derive(Debug, Clone, Default, PartialEq, Eq, SerializeIndexed, DeserializeIndexed)]
pub struct SinkTls {
    /// The CAs of the server, in place of the system's.
    #[serde(index = 1, skip_serializing_if = "Option::is_none")]
    pub ca: Option<String>,
    /// The client certificate, followed by its intermediates.
    #[serde(index = 2, skip_serializing_if = "Option::is_none")]
    pub certificate: Option<String>,
    /// Its private key; `None` if the certificate's file has it.
    #[serde(index = 3, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
}

/// The destination of a sink's records.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Destination {
    /// A webhook.
    Http {
        /// The URL, without a password.
        url: String,
        /// The format of a request body.
        format: BodyFormat,
        /// Of the user that the address names.
        password: Option<Secret>,
        /// The key that signs request bodies.
        secret: Option<Secret>,
    },
    /// A table of a PostgreSQL database.
    Postgres {
        /// The connection string, without the password.
        connection: String,
        /// Which table, perhaps after its schema and a dot.
        table: String,
        /// Of the user that the connection names.
        password: Option<Secret>,
    },
    /// A file an hour.
    Files {
        /// The directory of the files.
        directory: String,
    },
    /// A topic of Kafka or a compatible broker.
    Kafka {
        /// Bootstrap brokers, each as `host:port`. The others are discovered from the first that responds.
        brokers: Vec<String>,
        /// Which topic.
        topic: String,
        /// Whether connections are secured.
        tls: bool,
        /// The SASL user name.
        user: Option<String>,
        /// The SASL mechanism.
        sasl: Sasl,
        /// The user's.
        password: Option<Secret>,
    },
}

words! {
    /// The first record that a new sink gets.
    Start {
        /// The oldest one that is kept.
        First = "first",
        /// That of the next call that ends.
        Next = "next",
    }
}

words! {
    /// The format of several records in one body.
    BodyFormat {
        /// One JSON object a line.
        Lines = "lines",
        /// One JSON array.
        Array = "array",
    }
}

words! {
    /// A SASL mechanism for Kafka.
    Sasl {
        /// The password is sent (RFC 4616).
        Plain = "plain",
        /// SCRAM with SHA-256 (RFC 7677).
        Scram256 = "scram-sha-256",
        /// SCRAM with SHA-512.
        Scram512 = "scram-sha-512",
    }
}

impl Sink {
    /// Whether it gets alerts about tenants in place of records.
    pub fn is_for_alerts(&self) -> bool {
        self.alerts == Some(true)
    }

    /// The first key that a cluster at this `apply_version` can't store.
    pub(crate) fn key_newer_than(&self, version: u32) -> Option<String> {
        if version >= 14 {
            return None;
        }
        if self.alerts.is_some() {
            return Some("alerts".to_owned());
        }
        let files = self.tls_files.as_ref()?;
        let key = if files.ca.is_some() {
            "ca"
        } else {
            "certificate"
        };
        Some(key.to_owned())
    }

    /// The sink with `sslmode=verify-full` in place of `sslmode=require`, which had that meaning before version 14.
    /// `None` if it has no such parameter.
    pub fn with_require_as_verify_full(&self) -> Option<Sink> {
        let mut sink = self.clone();
        let Destination::Postgres { connection, .. } = &mut sink.to else {
            return None;
        };
        // Only programs with libpq's meaning of `require` know this parameter.
        if connection.contains("sslrootcert") {
            return None;
        }
        let upgraded = |after_key: &str| {
            let value = after_key
                .trim_start()
                .strip_prefix('=')?
                .trim_start()
                .trim_start_matches('\'');
            value
                .starts_with("require")
                .then(|| after_key.replacen("require", "verify-full", 1))
        };
        let parts = connection
            .split("sslmode")
            .map(|part| upgraded(part).unwrap_or_else(|| part.to_owned()));
        *connection = parts.collect::<Vec<_>>().join("sslmode");
        (sink != *self).then_some(sink)
    }

    /// Its passwords, each with the key that it is written under.
    pub fn secrets(&self) -> impl Iterator<Item = (&'static str, &Secret)> {
        let (password, secret) = match &self.to {
            Destination::Http {
                password, secret, ..
            } => (password.as_ref(), secret.as_ref()),
            Destination::Postgres { password, .. } | Destination::Kafka { password, .. } => {
                (password.as_ref(), None)
            }
            Destination::Files { .. } => (None, None),
        };
        password
            .map(|secret| (PASSWORD, secret))
            .into_iter()
            .chain(secret.map(|secret| (SECRET, secret)))
    }

    /// The same, to be replaced.
    pub(crate) fn secrets_mut(&mut self) -> impl Iterator<Item = (&'static str, &mut Secret)> {
        let (password, secret) = match &mut self.to {
            Destination::Http {
                password, secret, ..
            } => (password.as_mut(), secret.as_mut()),
            Destination::Postgres { password, .. } | Destination::Kafka { password, .. } => {
                (password.as_mut(), None)
            }
            Destination::Files { .. } => (None, None),
        };
        password
            .map(|secret| (PASSWORD, secret))
            .into_iter()
            .chain(secret.map(|secret| (SECRET, secret)))
    }

    /// Encrypts its passwords.
    pub(crate) fn seal(&mut self, seal: &Seal) {
        let owner = self.name.clone();
        for (key, secret) in self.secrets_mut() {
            let given = std::mem::replace(secret, Secret::Keep);
            *secret = given.sealed(&owner, &label(key), seal);
        }
    }

    /// A copy with the passwords decrypted, for delivery. `None` if they were encrypted under another cluster's secret.
    pub fn opened(&self, seal: &Seal) -> Option<Sink> {
        let mut open = self.clone();
        for (key, secret) in open.secrets_mut() {
            let clear = secret.open(&self.name, &label(key), seal)?;
            *secret = Secret::given(clear.as_str());
        }
        Some(open)
    }
}

/// The label under which a sink's password is encrypted. It differs from those of a gateway with the same name.
fn label(key: &str) -> String {
    format!("sink {key}")
}

const PASSWORD: &str = "password";
const SECRET: &str = "secret";

#[cfg(test)]
mod tests {
    use super::*;

    fn hook(password: &str, secret: &str) -> Sink {
        let password = Some(Secret::given(password));
        let secret = Some(Secret::given(secret));
        let to = Destination::Http {
            url: "http://u@h/".to_owned(),
            format: BodyFormat::Lines,
            password,
            secret,
        };
        Sink {
            name: Name::new("s").expect("a name"),
            start: Start::First,
            to,
            tls_files: None,
            alerts: None,
        }
    }

    #[test]
    fn passwords_are_encrypted_separately_and_only_their_cluster_decrypts_them() {
        let seal = Seal::new(b"the cluster's key");
        let mut sink = hook("same", "same");
        sink.seal(&seal);
        let sealed: Vec<&Secret> = sink.secrets().map(|(_, secret)| secret).collect();
        assert!(sealed.iter().all(|secret| secret.reveal().is_none()));
        assert_ne!(sealed[0], sealed[1]);
        assert_eq!(sink.opened(&seal), Some(hook("same", "same")));
        assert_eq!(sink.opened(&Seal::new(b"another")), None);
    }

    #[test]
    fn tls_files_need_a_cluster_whose_nodes_all_know_them() {
        let mut sink = hook("p", "s");
        assert_eq!(sink.key_newer_than(13), None);
        sink.tls_files = Some(SinkTls {
            ca: Some("/ca.pem".to_owned()),
            ..SinkTls::default()
        });
        assert_eq!(
            (sink.key_newer_than(13).as_deref(), sink.key_newer_than(14)),
            (Some("ca"), None)
        );
    }
}
