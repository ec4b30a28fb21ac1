//! Notes in the targets of a 3xx who has forwarded the call (RFC 5806 §5.1).

use sip::Message;
use trunk::settings::Settings;
use trunk::{Forward, Resources, Target};

use crate::wire::history;

/// A 3xx that is followed.
pub(crate) struct Redirection<'a> {
    pub resources: &'a Resources,
    /// The target that sent it, and the settings of its party.
    pub from: &'a Target,
    pub settings: &'a Settings,
    /// The number that the caller dialled.
    pub dialled: &'a str,
    pub response: &'a Message<'a>,
    pub has_rung: bool,
}

impl Redirection<'_> {
    /// Puts the forwardings so far, and this one, before those that a new target has.
    pub fn note(&self, target: &mut Target) {
        let mut all = self.from.forwards.as_deref().unwrap_or_default().to_vec();
        all.extend(self.forwards(target));
        all.extend(target.forwards.take().unwrap_or_default());
        target.forwards = Forward::chain(all);
    }

    fn forwards(&self, target: &Target) -> Vec<Forward> {
        let sender = history::Sender::new(self.resources, Some(&self.from.party));
        let named = history::read(self.response, sender)
            .pop()
            .map(|entry| entry.forward);
        let trunk = self
            .settings
            .redirect
            .reauthorize_as
            .as_ref()
            .or(self.from.party.trunk());
        let is_forwarded = target
            .redirected
            .as_ref()
            .is_some_and(|redirected| redirected.reauthorized);
        // A trusted Contact is another server of the same party, which gets back what it has named.
        if !is_forwarded {
            return named.into_iter().collect();
        }
        let Some(trunk) = trunk.and_then(|name| self.resources.trunks.get(name)) else {
            return named.into_iter().collect();
        };
        let called = self.called();
        let forward = match named {
            Some(named) if named.is_of(self.resources, trunk) => named,
            // An extension, or a number that the trunk may not present.
            Some(named) => Forward {
                number: called,
                ..named
            },
            // Only the route has changed, as after a portability look-up.
            None if target
                .forwarded
                .as_ref()
                .is_some_and(|forwarded| forwarded.called == called) =>
            {
                return Vec::new();
            }
            None => Forward::new(&called, self.reason()),
        };
        if target.party.trunk().is_some() {
            vec![forward]
        } else {
            forward.to_carrier(self.resources, trunk)
        }
    }

    /// The number for which the server was called.
    fn called(&self) -> String {
        let own = self
            .resources
            .number(&self.settings.identity.number(self.from.user()))
            .map(|number| number.e164.as_str());
        own.or(self
            .from
            .forwarded
            .as_ref()
            .map(|forwarded| forwarded.called.as_str()))
            .unwrap_or(self.dialled)
            .to_owned()
    }

    fn reason(&self) -> &'static str {
        let contact = self.response.contact().ok().flatten();
        let cause = contact.and_then(|contact| history::cause(&contact.parse_uri().ok()?));
        cause.unwrap_or(if self.has_rung {
            "deflection"
        } else {
            "unconditional"
        })
    }
}
