//! The encrypted passwords of gateways, trunks and sinks, checked against this node's secrets.

use auth::Seal;
use trunk::{Account, Gateway, Resource, Resources, Secret, Sink, Trunk};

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
        for trunk in resources.trunks.values() {
            check.add_trunk(trunk, seal);
        }
        for sink in resources.sinks.values() {
            check.add_sink(sink, seal);
        }
        check
    }

    fn add_gateway(&mut self, gateway: &Gateway, seal: &Seal) {
        let mut accounts = gateway.accounts.clone();
        let mut is_readable = true;
        let mut at_recorders = gateway.siprec_credentials.clone();
        for account in accounts.iter_mut().chain(at_recorders.as_deref_mut()) {
            is_readable &= reencrypt(account, &gateway.name, seal);
        }
        if !is_readable {
            self.unreadable.push(format!("gateway {}", gateway.name));
        }
        if accounts != gateway.accounts || at_recorders != gateway.siprec_credentials {
            let mut gateway = gateway.clone();
            gateway.accounts = accounts;
            gateway.siprec_credentials = at_recorders;
            self.reencrypted.push(Resource::Gateway(Box::new(gateway)));
        }
    }

    fn add_trunk(&mut self, trunk: &Trunk, seal: &Seal) {
        let mut at_pbx = trunk.credentials.clone();
        let mut at_recorders = trunk.siprec_credentials.clone();
        let mut is_readable = true;
        for account in at_pbx.iter_mut().chain(&mut at_recorders) {
            is_readable &= reencrypt(account, &Trunk::password_owner(&trunk.name), seal);
        }
        if !is_readable {
            self.unreadable.push(format!("trunk {}", trunk.name));
        }
        if at_pbx != trunk.credentials || at_recorders != trunk.siprec_credentials {
            let mut trunk = trunk.clone();
            trunk.credentials = at_pbx;
            trunk.siprec_credentials = at_recorders;
            self.reencrypted.push(Resource::Trunk(Box::new(trunk)));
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

/// Puts an account's password under the primary secret. Returns whether it can be decrypted.
fn reencrypt(account: &mut Account, owner: &str, seal: &Seal) -> bool {
    let Some(clear) = account.password.open(owner, &account.username, seal) else {
        return false;
    };
    // The same key gives the same bytes, so only a password under the other key changes.
    if seal.has_secondary() {
        account.password = Secret::Sealed(seal.close(owner, &account.username, &clear));
    }
    true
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_credentials_of_a_trunk_are_kept_by_an_export_and_move_to_a_new_secret() {
        let with = |password| {
            let mut trunk = Trunk::new(trunk::Name::new("pbx").unwrap());
            trunk.credentials = Some(Box::new(Account {
                username: "us".to_owned(),
                password,
                auth_username: None,
            }));
            Resource::Trunk(Box::new(trunk))
        };
        let under = |key: &[u8]| {
            with(Secret::given("canary")).with_passwords_protected("", &Seal::new(key))
        };
        let mut resources = Resources::default();
        assert!(resources.put(with(Secret::Keep)).is_err());
        resources.put(under(b"old")).unwrap();
        resources.put(with(Secret::Keep)).unwrap();

        let new = Seal::new(b"new");
        assert_eq!(
            PasswordCheck::of(&resources, &new).unreadable,
            ["trunk pbx"]
        );
        let check = PasswordCheck::of(&resources, &new.with_secondary(b"old"));
        assert_eq!(check.reencrypted, [under(b"new")]);
    }
}
