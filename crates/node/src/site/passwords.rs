//! The encrypted passwords of gateways and sinks, checked against this node's secrets.

use auth::Seal;
use trunk::{Gateway, Resource, Resources, Secret, Sink};

use crate::site::Site;

/// The result of decrypting every stored password.
#[derive(Debug, Default)]
pub struct PasswordCheck {
    /// The resources with a password that can't be decrypted, each as `KIND NAME`.
    pub unreadable: Vec<String>,
    /// The resources that need the secondary secret, as they are to be stored under the primary one.
    pub reencrypted: Vec<Resource>,
}

impl PasswordCheck {
    pub(crate) fn of(resources: &Resources, seal: &Seal) -> PasswordCheck {
        let mut check = PasswordCheck::default();
        for gateway in resources.gateways.values() {
            check.add_gateway(gateway, seal);
        }
        for sink in resources.sinks.values() {
            check.add_sink(sink, seal);
        }
        check
    }

    fn add_gateway(&mut self, gateway: &Gateway, seal: &Seal) {
        let mut accounts = gateway.accounts.clone();
        let mut is_readable = true;
        for account in &mut accounts {
            match account
                .password
                .open(&gateway.name, &account.username, seal)
            {
                // The same key gives the same bytes, so only a password under the other key changes.
                Some(clear) if seal.has_secondary() => {
                    account.password =
                        Secret::Sealed(seal.close(&gateway.name, &account.username, &clear));
                }
                Some(_) => {}
                None => is_readable = false,
            }
        }
        if !is_readable {
            self.unreadable.push(format!("gateway {}", gateway.name));
        }
        if accounts != gateway.accounts {
            let mut gateway = gateway.clone();
            gateway.accounts = accounts;
            self.reencrypted.push(Resource::Gateway(Box::new(gateway)));
        }
    }

    fn add_sink(&mut self, sink: &Sink, seal: &Seal) {
        let Some(opened) = sink.opened(seal) else {
            self.unreadable.push(format!("sink {}", sink.name));
            return;
        };
        // Only trunks use the realm.
        let sealed = Resource::Sink(Box::new(opened)).with_passwords_protected("", seal);
        if seal.has_secondary() && !matches!(&sealed, Resource::Sink(new) if **new == *sink) {
            self.reencrypted.push(sealed);
        }
    }
}

/// The seal of a node's passwords.
pub(crate) fn seal(site: &Site) -> Seal {
    let Some(cluster) = &site.config.cluster else {
        return Seal::new(site.secret.bytes());
    };
    let seal = Seal::new(cluster.password_key.bytes());
    match &cluster.secondary_password_key {
        Some(secondary) => seal.with_secondary(secondary.bytes()),
        None => seal,
    }
}
