//! The tables of the resource file: their declared settings, and the accounts and rates below them.

use trunk::{Account, Gateway, Rate, Resource, Secret, Settings, Tariff};

use crate::declared::{Keys, walk};
use crate::sink::sink;
use crate::visit::{Complaint, Visit};

/// Walks any resource.
pub(crate) fn resource<V: Visit>(resource: &mut Resource, v: &mut V) {
    match resource {
        Resource::Region(it) => walk::<Keys, _, _>(it, v),
        Resource::Tenant(it) => walk::<Keys, _, _>(it, v),
        Resource::Gateway(it) => gateway(it, v),
        Resource::Trunk(it) => {
            walk::<Keys, _, _>(&mut **it, v);
            settings(&mut it.settings, v);
            accounts(&mut it.accounts, false, v);
            crate::outbound::of_trunk(it, v);
            crate::consistent::contact_name(&it.settings.tls, v);
        }
        Resource::Number(it) => walk::<Keys, _, _>(it, v),
        Resource::Flow(it) => walk::<Keys, _, _>(it, v),
        Resource::Tariff(it) => tariff(it, v),
        Resource::Emergency(it) => walk::<Keys, _, _>(it, v),
        Resource::Cnam(it) => walk::<Keys, _, _>(it, v),
        Resource::Stir(it) => walk::<Keys, _, _>(it, v),
        Resource::Sink(it) => sink(it, v),
        Resource::Route(it) => walk::<Keys, _, _>(it, v),
        Resource::Schedule(it) => walk::<Keys, _, _>(&mut **it, v),
    }
}

/// Walks the tables of a trunk or profile.
pub(crate) fn settings<V: Visit>(it: &mut Settings, v: &mut V) {
    walk::<Keys, _, _>(it, v);
}

pub(crate) fn rate<V: Visit>(it: &mut Rate, v: &mut V) {
    walk::<Keys, _, _>(it, v);
    v.sparse_after("setup");
}

fn gateway<V: Visit>(it: &mut Gateway, v: &mut V) {
    walk::<Keys, _, _>(it, v);
    v.field("networks", &mut it.settings.access.networks);
    v.field("concurrent", &mut it.settings.limits.concurrent);
    walk::<Keys<true>, _, _>(&mut it.settings, v);
    v.table("quality", |v| walk::<Keys, _, _>(&mut it.quality, v));
    accounts(&mut it.accounts, true, v);
    crate::outbound::of_gateway(it, v);
    crate::consistent::contact_name(&it.settings.tls, v);
    if it.register && it.accounts.is_empty() {
        v.complain(
            "register",
            Complaint::new("nothing to register with", "add [[gateway.account]]"),
        );
    }
}

fn accounts<V: Visit>(accounts: &mut Vec<Account>, of_gateway: bool, v: &mut V) {
    let new = || Account {
        username: String::new(),
        password: Secret::Keep,
        auth_username: None,
    };
    v.tables("account", accounts, new, |account, v| {
        v.needed("username", &mut account.username);
        v.password(&mut account.password);
        if of_gateway {
            v.text(
                "auth_username",
                &mut account.auth_username,
                crate::rules::something,
            );
        }
    });
    if accounts.len() > 2 {
        v.complain(
            "account",
            Complaint::new(
                "more than two accounts",
                "a trunk has a primary and a secondary",
            ),
        );
    }
}

fn tariff<V: Visit>(it: &mut Tariff, v: &mut V) {
    walk::<Keys, _, _>(it, v);
    let mut rates: Vec<Rate> = it.rates.iter().cloned().collect();
    v.tables("rates", &mut rates, Rate::default, rate);
    if !it.rates.iter().eq(&rates) {
        it.rates = rates.into();
    }
}
