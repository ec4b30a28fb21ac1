//! The party of one leg, with its number and the settings that the leg began with.

use record::AddedLeg;
use smol_str::SmolStr;
use trunk::{Caller, Party, PartyResource};

/// Who is at one side of a call.
#[derive(Clone, Debug, Default)]
pub(crate) struct LegParty {
    /// The party with which the side was set up. The callee is known from the first attempt on.
    original: Option<Party>,
    /// Empty if it is unknown, or if a caller has no right to its own.
    number: SmolStr,
    /// Digests of the number and the name that the side has last asserted.
    connected: [u32; 2],
    /// Whether it names its public address, and a NAT changes its ports.
    pub(super) has_changed_ports: bool,
    changes: Option<Box<Changes>>,
}

/// What only a transfer or a change of the resources gives a leg.
#[derive(Clone, Debug, Default)]
struct Changes {
    added: Option<AddedLeg>,
    retained: Option<PartyResource>,
}

impl LegParty {
    /// The leg of a caller.
    pub(super) fn of_caller(party: Party, is_internal: bool) -> LegParty {
        let leg = LegParty {
            original: Some(party),
            ..LegParty::default()
        };
        if is_internal {
            leg.replaced_by(AddedLeg::default())
        } else {
            leg
        }
    }

    /// The leg that takes this one's side. It has the present settings of its party.
    pub fn replaced_by(&self, added: AddedLeg) -> LegParty {
        let leads_to_call = added.party.is_none() && added.number > 0;
        LegParty {
            original: self.original.clone(),
            number: if leads_to_call {
                SmolStr::default()
            } else {
                self.number.clone()
            },
            connected: self.connected,
            has_changed_ports: false,
            changes: Some(Box::new(Changes {
                added: Some(added),
                retained: None,
            })),
        }
    }

    /// Another callee is tried, with its present settings, or none is.
    pub(super) fn set_callee(&mut self, callee: Option<Party>) {
        self.original = callee;
        self.has_changed_ports = false;
        self.changes = None;
    }

    pub(super) fn set_original(&mut self, party: Party) {
        self.original = Some(party);
    }

    pub(super) const fn original(&self) -> Option<&Party> {
        self.original.as_ref()
    }

    /// `None` for the application, and for a leg to another call.
    pub(super) fn party(&self) -> Option<&Party> {
        match self.added() {
            Some(added) => added.party.as_ref(),
            None => self.original(),
        }
    }

    /// Present if the leg is internal, or has replaced the original one.
    pub(super) fn added(&self) -> Option<&AddedLeg> {
        self.changes.as_ref()?.added.as_ref()
    }

    /// The leg's trunk or gateway, if it is older than the call's resources.
    pub(super) fn retained(&self) -> Option<&PartyResource> {
        self.changes.as_ref()?.retained.as_ref()
    }

    pub(super) fn retain(&mut self, resource: Option<PartyResource>) {
        if resource.is_some() {
            self.changes.get_or_insert_default().retained = resource;
        }
    }

    pub(super) fn number(&self) -> &str {
        &self.number
    }

    /// Sets the number by which the call was admitted.
    pub(super) fn set_number(&mut self, number: &str) {
        self.number = number.into();
        self.connected[0] = digest(number);
    }

    /// Notes the identity that the side asserts. Gives whether it has another number than before, or a new name.
    pub(super) fn note_connected(&mut self, party: &Caller) -> bool {
        let before = self.connected;
        let [number, name] = &mut self.connected;
        *number = digest(&party.number) ^ u32::from(party.private);
        *name = party.display.as_deref().map_or(*name, digest);
        before != self.connected
    }
}

/// FNV-1a.
fn digest(text: &str) -> u32 {
    text.bytes().fold(0x811c_9dc5, |hash, byte| {
        (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193)
    })
}
