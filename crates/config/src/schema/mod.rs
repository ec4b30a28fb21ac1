//! The keys of files: the types of their values, and the checks within one table.
//!
//! This module walks the tables of the resource file: their declared settings, and the accounts and rates below them.

pub(crate) mod amounts;
pub(crate) mod consistency;
pub(crate) mod declared;
mod embedded_password;
pub(crate) mod field;
pub(crate) mod header_rules;
pub(crate) mod numbers;
pub(crate) mod outbound;
pub(crate) mod portability;
pub mod postgres;
pub(crate) mod prefixes;
pub(crate) mod rules;
pub(crate) mod schedule;
pub(crate) mod sink;
pub(crate) mod suggestion;
mod tariff;
pub(crate) mod textual;
pub(crate) mod visit;

use trunk::{Account, Gateway, Rate, Resource, Secret, Settings, Tariff};

use crate::schema::declared::{Keys, walk};
use crate::schema::visit::{Diagnostic, Visit};

/// Walks any resource.
pub(crate) fn resource<V: Visit>(resource: &mut Resource, v: &mut V) {
    match resource {
        Resource::Region(region) => walk::<Keys, _, _>(region, v),
        Resource::Tenant(tenant) => walk::<Keys, _, _>(&mut **tenant, v),
        Resource::Gateway(gateway) => visit_gateway(gateway, v),
        Resource::Trunk(trunk) => {
            walk::<Keys, _, _>(&mut **trunk, v);
            settings(&mut trunk.settings, v);
            accounts(&mut trunk.accounts, false, v);
            credentials("credentials", &mut trunk.credentials, v);
            credentials("siprec_credentials", &mut trunk.siprec_credentials, v);
            crate::schema::outbound::of_trunk(trunk, v);
            crate::schema::consistency::contact_name(&trunk.settings.tls, v);
        }
        Resource::Number(number) => walk::<Keys, _, _>(number, v),
        Resource::Flow(flow) => walk::<Keys, _, _>(flow, v),
        Resource::Tariff(tariff) => visit_tariff(tariff, v),
        Resource::Emergency(emergency) => walk::<Keys, _, _>(emergency, v),
        Resource::Cnam(cnam) => walk::<Keys, _, _>(cnam, v),
        Resource::Stir(stir) => walk::<Keys, _, _>(stir, v),
        Resource::Sink(sink) => crate::schema::sink::visit(sink, v),
        Resource::Route(route) => walk::<Keys, _, _>(route, v),
        Resource::Schedule(schedule) => walk::<Keys, _, _>(&mut **schedule, v),
        Resource::Group(group) => walk::<Keys, _, _>(group, v),
        Resource::Member(member) => {
            walk::<Keys, _, _>(&mut **member, v);
            credentials("account", &mut member.account, v);
            crate::schema::consistency::own_account(member, v);
        }
    }
}

/// Walks the tables of a trunk or profile.
pub(crate) fn settings<V: Visit>(settings: &mut Settings, v: &mut V) {
    walk::<Keys, _, _>(settings, v);
}

pub(crate) fn rate<V: Visit>(rate: &mut Rate, v: &mut V) {
    walk::<Keys, _, _>(rate, v);
    v.sparse_after("setup");
}

fn visit_gateway<V: Visit>(gateway: &mut Gateway, v: &mut V) {
    walk::<Keys, _, _>(gateway, v);
    v.field("networks", &mut gateway.settings.access.networks);
    v.field("concurrent", &mut gateway.settings.limits.concurrent);
    walk::<Keys<true>, _, _>(&mut gateway.settings, v);
    v.table("quality", |v| walk::<Keys, _, _>(&mut gateway.quality, v));
    accounts(&mut gateway.accounts, true, v);
    credentials("siprec_credentials", &mut gateway.siprec_credentials, v);
    crate::schema::outbound::of_gateway(gateway, v);
    crate::schema::consistency::contact_name(&gateway.settings.tls, v);
    if gateway.register && gateway.accounts.is_empty() {
        v.report(
            "register",
            Diagnostic::new("`register` needs an account", "add [[gateway.account]]"),
        );
    }
}

const fn empty_account() -> Account {
    Account {
        username: String::new(),
        password: Secret::Keep,
        auth_username: None,
    }
}

/// Walks a single account: a member's, or ours at a peer that challenges us.
fn credentials<V: Visit>(key: &'static str, account: &mut Option<Box<Account>>, v: &mut V) {
    v.maybe_table(
        key,
        account,
        || Box::new(empty_account()),
        |account, v| {
            v.required("username", &mut account.username);
            v.password(&mut account.password);
        },
    );
}

fn accounts<V: Visit>(accounts: &mut Vec<Account>, of_gateway: bool, v: &mut V) {
    v.tables("account", accounts, empty_account, |account, v| {
        v.required("username", &mut account.username);
        v.password(&mut account.password);
        if of_gateway {
            v.text(
                "auth_username",
                &mut account.auth_username,
                crate::schema::rules::non_empty,
            );
        }
    });
    if accounts.len() > 2 {
        v.report(
            "account",
            Diagnostic::new(
                "more than two accounts",
                "a trunk has a primary and a secondary",
            ),
        );
    }
}

fn visit_tariff<V: Visit>(tariff: &mut Tariff, v: &mut V) {
    walk::<Keys, _, _>(tariff, v);
    // A node that is not upgraded yet must be sent no new key that is not set.
    v.sparse_after("number_fee");
    let mut rates: Vec<Rate> = tariff.rates.iter().cloned().collect();
    v.tables("rates", &mut rates, Rate::default, rate);
    if !tariff.rates.iter().eq(&rates) {
        tariff.rates = rates.into();
    }
}
