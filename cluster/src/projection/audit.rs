//! The lines of the audit log's files.

use std::borrow::Cow;
use std::net::IpAddr;

use serde::{Deserialize, Serialize};
use trunk::{Name, TenantId};

use super::filter::Facts;
use super::series::Entry;
use crate::model::access::{Attribution, Deed, NotedDeed};

/// An entry of the audit log, as a line has it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditEntry {
    /// Its number. It stays the first field, by which lines are found.
    pub seq: u64,
    /// The time, by RFC 3339.
    pub at: String,
    /// The token or user.
    pub who: String,
    /// The client's address.
    pub from: Option<IpAddr>,
    /// The action.
    pub what: String,
    /// The kind of the changed object.
    pub kind: String,
    /// The name of the changed object.
    pub name: String,
    /// The name of the tenant that owns the object.
    pub tenant: Option<Name>,
    /// The keys that changed.
    pub keys: Vec<String>,
    /// Whether `who` is a token or user of that tenant. Not known of entries from before version 16.
    pub is_by_tenant: Option<bool>,
    /// The id of the tenant that may read it.
    tenant_id: Option<String>,
}

impl AuditEntry {
    /// The entry from which this line is written.
    pub(crate) fn into_noted(self) -> NotedDeed {
        let mut deed = Deed {
            // An entry with a damaged time is still worth keeping.
            at: trunk::parse_time(&self.at).unwrap_or_default(),
            who: self.who,
            from: self.from,
            what: self.what,
            kind: self.kind,
            name: self.name,
            tenant: self.tenant,
        };
        for key in &self.keys {
            deed.push_key(key);
        }
        let owner = self.tenant_id.as_deref().and_then(TenantId::parse);
        NotedDeed {
            deed: deed.into(),
            attribution: self
                .is_by_tenant
                .map(|is_by_owner| Attribution { owner, is_by_owner }),
        }
    }
}

impl Entry for NotedDeed {
    fn push_line(&self, number: u64, out: &mut Vec<u8>) {
        let deed = &self.deed;
        let owner = match &self.attribution {
            Some(attribution) => attribution.owner.clone(),
            None => deed.tenant.as_ref().map(TenantId::first),
        };
        let entry = AuditEntry {
            seq: number,
            at: deed.at.to_rfc3339(),
            who: deed.who.clone(),
            from: deed.from,
            what: deed.action().to_owned(),
            kind: deed.kind.clone(),
            name: deed.name.clone(),
            tenant: deed.tenant.clone(),
            keys: deed.keys().map(str::to_owned).collect(),
            is_by_tenant: self
                .attribution
                .as_ref()
                .map(|attribution| attribution.is_by_owner),
            tenant_id: owner.map(|id| id.to_string()),
        };
        serde_json::to_writer(out, &entry).expect("texts and numbers have a JSON form");
    }
}

/// The time and the owner of a line.
pub(super) fn facts(line: &[u8]) -> Option<Facts<'_>> {
    #[derive(Deserialize)]
    struct Fields<'a> {
        #[serde(borrow)]
        at: Cow<'a, str>,
        tenant: Option<Cow<'a, str>>,
        tenant_id: Option<Cow<'a, str>>,
    }
    let Fields {
        at,
        tenant,
        tenant_id,
    } = serde_json::from_slice(line).ok()?;
    Some(Facts::of_time_and_tenant(at, tenant.zip(tenant_id)))
}
