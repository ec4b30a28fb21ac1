//! Selects numbers by trunk, tenant and prefix, without a scan of all numbers where an index serves.

use std::ops::Bound;
use std::sync::Arc;

use crate::model::resource::Number;
use crate::model::resources::Resources;
use crate::value::name::Name;

/// Conditions that a number must all meet.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct NumberFilter {
    /// Its trunk.
    pub trunk: Option<String>,
    /// The tenant of its trunk.
    pub tenant: Option<String>,
    /// A plus and its first digits; empty for any number. A block matches if one of its numbers does.
    pub prefix: String,
    /// Whether it must have no trunk.
    pub unassigned: bool,
}

impl NumberFilter {
    /// The matching numbers that follow a name, in order.
    pub fn select(
        self,
        all: Arc<Resources>,
        after: &str,
    ) -> impl Iterator<Item = Arc<Number>> + Send + use<> {
        let mut after = after.to_owned();
        let pages = std::iter::from_fn(move || {
            let page = self.page(&all, &after);
            page.last()?.e164.as_str().clone_into(&mut after);
            Some(page)
        });
        pages.flatten()
    }

    /// Whether all numbers of a block have the prefix.
    pub fn covers(&self, number: &Number) -> bool {
        std::iter::once(&number.e164)
            .chain(&number.last)
            .all(|end| end.starts_with(&self.prefix))
    }

    fn page(&self, all: &Resources, after: &str) -> Vec<Arc<Number>> {
        let prefix = self.prefix.as_str();
        let is_before = |name: &&Name| after < name.as_str() && name.as_str() < prefix;
        let mut before: Vec<&Name> = all
            .index
            .ranges
            .reaching_into(prefix)
            .filter(is_before)
            .collect();
        before.sort_unstable();
        let start = if after < prefix {
            Bound::Included(prefix)
        } else {
            Bound::Excluded(after)
        };
        let range = (start, Bound::Unbounded);
        let of_trunk = |trunk: &str| {
            let own = all
                .index
                .links
                .numbers_of(trunk)
                .into_iter()
                .flat_map(|names| names.range::<_, str>(range));
            own.take_while(|name| name.starts_with(prefix)).take(PAGE)
        };
        let rest: Box<dyn Iterator<Item = &Arc<Number>>> = match (&self.trunk, &self.tenant) {
            (Some(trunk), _) => Box::new(of_trunk(trunk).filter_map(|name| all.numbers.get(name))),
            (None, Some(tenant)) => {
                let trunks = all
                    .trunks
                    .values()
                    .filter(|trunk| trunk.tenant.as_deref() == Some(tenant));
                let mut names: Vec<&Name> =
                    trunks.flat_map(|trunk| of_trunk(&trunk.name)).collect();
                names.sort_unstable();
                Box::new(names.into_iter().filter_map(|name| all.numbers.get(name)))
            }
            (None, None) => Box::new(all.numbers.range::<_, str>(range).map(|(_, number)| number)),
        };
        let before = before.into_iter().filter_map(|name| all.numbers.get(name));
        let found = before.chain(rest.take_while(|number| number.e164.starts_with(prefix)));
        found
            .filter(|number| self.has_owner(all, number))
            .take(PAGE)
            .cloned()
            .collect()
    }

    fn has_owner(&self, all: &Resources, number: &Number) -> bool {
        let tenant = || all.trunk_of(number)?.tenant.as_deref();
        self.trunk
            .as_deref()
            .is_none_or(|trunk| number.is_of(trunk))
            && self
                .tenant
                .as_deref()
                .is_none_or(|wanted| tenant() == Some(wanted))
            && (!self.unassigned || number.trunk.is_none())
    }
}

const PAGE: usize = 256;
