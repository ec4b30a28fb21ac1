//! Starts certificate ordering from `[sip.tls.acme]` of the node file.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use acme::{DnsHook, Options, ValidationMethod};
use cluster::Wanted;
use config::NodeFile;
use config::node::AcmeSection;
use node::{NodeHandle, SystemClock};

use crate::failure::{Failure, Result};
use crate::guard::hook;
use crate::keys::tls::{self, Certificates};

/// Begins to order certificates, where the node file asks for that.
///
/// # Errors
/// Its `ca` can't be read, or the system gives no thread.
pub fn start(
    node: &NodeHandle,
    file: &NodeFile,
    certificates: Option<&Certificates>,
    clock: Arc<SystemClock>,
) -> Result<Option<acme::Certificates>> {
    let section = file.sip.tls.as_ref().and_then(|tls| tls.acme.as_ref());
    let (Some(section), Some(certificates)) = (section, certificates.cloned()) else {
        return Ok(None);
    };
    let authorities = match &section.ca {
        None => tls::system_authorities(),
        Some(path) => std::fs::read(path).map_err(|error| {
            Failure::General(format!("sip.tls.acme.ca {}: {error}", path.display()))
        })?,
    };
    let options = Options {
        clock,
        agent: node::world::agent(&authorities, HTTP_TIMEOUT),
        wanted: wanted(section),
        contact: section.contact.clone(),
        external: tls::external_account(section),
        validation: section
            .hook
            .clone()
            .map_or(ValidationMethod::Http(section.listen), |path| {
                ValidationMethod::Dns(dns_hook(path))
            }),
        install: Box::new(move |chain, key| Ok(certificates.install(chain, key)?)),
    };
    let started = acme::Certificates::start(node.clone(), options);
    started
        .map(Some)
        .map_err(|error| Failure::General(format!("cannot order certificates: {error}")))
}

/// Names are the same in any case and order.
fn wanted(section: &AcmeSection) -> Wanted {
    let plain = |name: &String| name.trim_end_matches('.').to_ascii_lowercase();
    let mut names: Vec<String> = section.names.iter().map(plain).collect();
    names.sort_unstable();
    names.dedup();
    Wanted {
        directory: section.directory.clone(),
        names,
        profile: section.profile.clone(),
    }
}

fn dns_hook(path: PathBuf) -> DnsHook {
    Arc::new(move |verb, name, value| hook::run(&path, &[verb, name, value], DNS_HOOK_TIMEOUT))
}

const HTTP_TIMEOUT: Duration = Duration::from_secs(30);
/// A new record can take this long to propagate between name servers.
const DNS_HOOK_TIMEOUT: Duration = Duration::from_secs(300);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_the_same_in_any_case_and_order() {
        let names = |names: &[&str]| {
            let text = format!(
                "[node]\nid = 1\n[sip.tls.acme]\ndirectory = \"https://ca.test/d\"\nnames = {names:?}\n"
            );
            let source = config::Source {
                path: "n.toml".to_owned(),
                text,
            };
            let (file, _) = config::read_node(&source).expect("a node file");
            wanted(
                &file
                    .sip
                    .tls
                    .and_then(|tls| tls.acme)
                    .expect("it asks for a certificate"),
            )
            .names
        };
        assert_eq!(
            names(&["SIP.test.", "api.test", "sip.test"]),
            ["api.test", "sip.test"]
        );
    }
}
