//! The encrypted passwords of gateways and sinks, checked against this node's secrets.

use auth::Seal;
use trunk::Resources;

/// The result of decrypting every stored password.
#[derive(Debug, Default)]
pub struct PasswordCheck {
    /// The resources with a password that can't be decrypted, each as `KIND NAME`.
    pub unreadable: Vec<String>,
}

impl PasswordCheck {
    pub(crate) fn of(resources: &Resources, seal: &Seal) -> PasswordCheck {
        let mut check = PasswordCheck::default();
        for gateway in resources.gateways.values() {
            let mut accounts = gateway.accounts.iter();
            if accounts.any(|account| account.password.open(&gateway.name, &account.username, seal).is_none())
            {
                check.unreadable.push(format!("gateway {}", gateway.name));
            }
        }
        for sink in resources.sinks.values() {
            if sink.opened(seal).is_none() {
                check.unreadable.push(format!("sink {}", sink.name));
            }
        }
        check
    }
}
