//! Whether the floating homes of a world hand their calls to other nodes.

use machine::Rng;

use super::Plan;

/// The key `spread` of all floating homes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Spread {
    /// A call stays where its INVITE arrives.
    #[default]
    Off,
    /// It goes to any node's own address.
    Nodes,
    /// It goes to any floating home.
    Homes,
}

impl Spread {
    /// The value of `--spread`.
    pub const fn name(self) -> &'static str {
        match self {
            Spread::Off => "off",
            Spread::Nodes => "nodes",
            Spread::Homes => "homes",
        }
    }

    /// The mode of a name.
    pub fn named(name: &str) -> Option<Spread> {
        [Spread::Off, Spread::Nodes, Spread::Homes]
            .into_iter()
            .find(|spread| spread.name() == name)
    }

    /// Whether no call is spread.
    pub fn is_off(&self) -> bool {
        *self == Spread::Off
    }

    /// Draws the mode of a world.
    pub(super) fn of(plan: &Plan) -> Spread {
        match (plan.homes, Rng::from_u64(plan.seed ^ SALT).below(8)) {
            (1.., 0 | 1) => Spread::Nodes,
            (2.., 2) => Spread::Homes,
            _ => Spread::Off,
        }
    }

    pub(super) const fn setting(self) -> node::Spread {
        match self {
            Spread::Off => node::Spread::Off,
            Spread::Nodes => node::Spread::Nodes,
            Spread::Homes => node::Spread::Homes,
        }
    }
}

/// Separates the random stream of the mode from the plan's.
const SALT: u64 = 0x5B7E_AD00_0000_0031;
