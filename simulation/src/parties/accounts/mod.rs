//! The parties of a world with accounts: a carrier's registrar, a PBX that registers, and an unknown source.

mod pbx;
mod registrar;
mod unknown_source;

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use machine::Rng;

pub use pbx::Pbx;
pub use registrar::{Binding, Registrar};
pub use unknown_source::NUMBER as STRANGERS_NUMBER;

use crate::world::World;
use crate::world::plan::accounts::Accounts;
use crate::world::plan::{self, Plan};

/// The extra parties of a world with accounts.
#[derive(Debug)]
pub struct AccountParties {
    /// The drawn parameters.
    pub accounts: Accounts,
    /// The registrar.
    pub registrar: Arc<Registrar>,
    /// The PBX, if there is one.
    pub desk: Option<Arc<Pbx>>,
}

/// Puts the registrar, the PBX and the stranger into a world.
///
/// # Panics
/// Their addresses are taken.
pub fn start_parties(plan: &Plan, world: &World) -> Option<AccountParties> {
    let accounts = plan.variety.accounts?;
    let mut rng = Rng::from_u64(plan.seed ^ PARTIES_SALT);
    let registrar = Registrar::open(accounts, world, rng.fork());
    let desk = plan.desk().map(|index| {
        Pbx::open(
            plan::callee(index).ip(),
            sip_addresses(plan),
            world,
            rng.fork(),
        )
    });
    unknown_source::schedule_messages(&sip_addresses(plan), world, rng);
    Some(AccountParties {
        accounts,
        registrar,
        desk,
    })
}

/// The cluster's SIP addresses.
fn sip_addresses(plan: &Plan) -> Vec<SocketAddr> {
    let floating = (0..plan.homes).map(plan::home);
    let all: Vec<IpAddr> = match plan.homes {
        0 => (1..=plan.nodes).map(plan::node).collect(),
        _ => floating.collect(),
    };
    all.into_iter().map(plan::sip_of).collect()
}

/// Separates the random stream of the registrar, the PBX and the unknown source.
const PARTIES_SALT: u64 = 0x11FE_0F05_0C1E_7700;
