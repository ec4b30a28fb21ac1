//! A CDR as the API and the command line read it.

mod fields;
mod parts;

use std::fmt;
use std::ops::{Deref, DerefMut};

use serde::Deserializer as _;
use serde::de::{MapAccess, Visitor};
use serde_json::Value;

use fields::Field;
pub(crate) use fields::{Audience, CallDetailRecord};
pub(crate) use parts::{CallAttempt, CalledTenant, RecordOwners, RecordQueue};

/// A CDR of any release. A field that it lacks is empty, and is not written back.
#[derive(Clone, Default)]
pub struct Record {
    fields: CallDetailRecord,
    keys: Vec<Key>,
}

#[derive(Clone)]
enum Key {
    Known(Field),
    /// A later release's field may be private, so this text has its key and an empty value.
    Unknown(String),
}

impl Record {
    /// Reads a line of JSON.
    pub fn parse(line: &str) -> serde_json::Result<Record> {
        serde_json::Deserializer::from_str(line).deserialize_map(Record::default())
    }

    /// Reads an item of a response.
    pub fn of(item: &Value) -> serde_json::Result<Record> {
        item.deserialize_map(Record::default())
    }

    /// A copy in which the fields of other audiences are empty.
    pub(crate) fn only(&self, is_in: impl Fn(Audience) -> bool) -> Record {
        Record {
            fields: self.fields.copy_for(&is_in),
            keys: self.keys.clone(),
        }
    }

    /// Its line, with the keys that were read and in their order.
    pub(crate) fn to_line(&self) -> String {
        let mut line = vec![b'{'];
        for key in &self.keys {
            if line.len() > 1 {
                line.push(b',');
            }
            match key {
                Key::Known(field) => self.write(*field, &mut line).expect("it was JSON"),
                Key::Unknown(text) => line.extend_from_slice(text.as_bytes()),
            }
        }
        line.push(b'}');
        String::from_utf8(line).expect("JSON is UTF-8")
    }

    pub(crate) fn has_event(&self, name: &str) -> bool {
        self.events.iter().any(|event| event == name)
    }

    /// The other tenants that were called.
    pub(crate) fn called(&self) -> &[CalledTenant] {
        self.owners
            .as_ref()
            .map_or(&[], |owners| owners.called.as_slice())
    }
}

impl Deref for Record {
    type Target = CallDetailRecord;

    fn deref(&self) -> &CallDetailRecord {
        &self.fields
    }
}

impl DerefMut for Record {
    fn deref_mut(&mut self) -> &mut CallDetailRecord {
        &mut self.fields
    }
}

impl<'de> Visitor<'de> for Record {
    type Value = Record;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a call detail record")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut map: A) -> Result<Record, A::Error> {
        while let Some(name) = map.next_key::<&str>()? {
            let key = match self.fields.read(name, &mut map)? {
                Some(field) => Key::Known(field),
                None => match map.next_value::<Value>()? {
                    Value::Array(_) => Key::Unknown(format!("{}:[]", Value::from(name))),
                    _ => Key::Unknown(format!("{}:null", Value::from(name))),
                },
            };
            self.keys.push(key);
        }
        Ok(self)
    }
}
