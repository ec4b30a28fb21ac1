//! Reads the responses of other releases.
//!
//! An earlier release lacks some fields. `#[serde(default)]` would make those optional in OpenAPI, where they are promised.

use std::ops::{Deref, DerefMut};

use serde::de::value::SeqDeserializer;
use serde::de::{DeserializeOwned, Error as _, IntoDeserializer, Visitor};
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::{Error, Value};

/// A response by its type. A missing field is empty, zero or false, and an unknown one is ignored. A type with
/// `#[serde(flatten)]` needs defaults of its own.
pub fn read<T: DeserializeOwned>(response: &Value) -> Result<T, Error> {
    T::deserialize(Lenient(response))
}

/// A list that its reader also keeps as it was sent, so as to print the fields of the sender's release.
#[derive(Debug, Serialize)]
#[serde(transparent)]
pub struct Rows<T> {
    rows: Vec<T>,
    #[serde(skip)]
    pub sent: Vec<Value>,
}

impl<T> Rows<T> {
    /// Adds the rows of a further page.
    pub fn add_page(&mut self, page: Rows<T>) {
        self.rows.extend(page.rows);
        self.sent.extend(page.sent);
    }
}

impl<T> Default for Rows<T> {
    fn default() -> Rows<T> {
        Rows::from_iter(None)
    }
}

impl<T> FromIterator<T> for Rows<T> {
    fn from_iter<I: IntoIterator<Item = T>>(rows: I) -> Rows<T> {
        Rows {
            rows: Vec::from_iter(rows),
            sent: Vec::new(),
        }
    }
}

impl<T> Deref for Rows<T> {
    type Target = Vec<T>;

    fn deref(&self) -> &Vec<T> {
        &self.rows
    }
}

impl<T> DerefMut for Rows<T> {
    fn deref_mut(&mut self) -> &mut Vec<T> {
        &mut self.rows
    }
}

impl<'de, T: DeserializeOwned> Deserialize<'de> for Rows<T> {
    fn deserialize<D: Deserializer<'de>>(list: D) -> Result<Rows<T>, D::Error> {
        let sent = Vec::<Value>::deserialize(list)?;
        let mut rows = Vec::new();
        for row in &sent {
            rows.push(read(row).map_err(D::Error::custom)?);
        }
        Ok(Rows { rows, sent })
    }
}

/// Reads a null as the empty value of the wanted type.
struct Lenient<'a>(&'a Value);

type Sequence<'a> = SeqDeserializer<std::vec::IntoIter<Lenient<'a>>, Error>;

impl<'a> Lenient<'a> {
    fn fields(self, names: &[&str]) -> Sequence<'a> {
        let object = self.0;
        Vec::from_iter(names.iter().map(|name| Lenient(&object[name]))).into_deserializer()
    }

    fn items(self) -> Result<Sequence<'a>, Error> {
        let items: Vec<Lenient<'a>> = match self.0 {
            Value::Array(items) => items.iter().map(Lenient).collect(),
            Value::Null => Vec::new(),
            _ => return Err(Error::custom("expected a list")),
        };
        Ok(items.into_deserializer())
    }
}

macro_rules! null_as {
    ($visit:ident($empty:expr): $($method:ident)*) => {$(
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
            match self.0 {
                Value::Null => visitor.$visit($empty),
                value => value.$method(visitor),
            }
        }
    )*};
}

impl<'de> Deserializer<'de> for Lenient<'de> {
    type Error = Error;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.0.deserialize_any(visitor)
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.0 {
            Value::Null => visitor.visit_none(),
            _ => visitor.visit_some(self),
        }
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_seq(self.items()?)
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        visitor.visit_seq(self.fields(fields))
    }

    null_as!(visit_bool(false): deserialize_bool);
    null_as!(visit_str(""): deserialize_string);
    null_as!(visit_u64(0): deserialize_u8 deserialize_u16 deserialize_u32 deserialize_u64 deserialize_i64 deserialize_f64);
    serde::forward_to_deserialize_any! {
        i8 i16 i32 f32 char str bytes byte_buf unit unit_struct newtype_struct tuple tuple_struct map enum identifier ignored_any
    }
}

impl<'de> IntoDeserializer<'de, Error> for Lenient<'de> {
    type Deserializer = Self;

    fn into_deserializer(self) -> Self {
        self
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use crate::response::{Status, read};

    #[test]
    fn another_release_may_lack_or_add_fields_but_not_change_their_types() {
        let row = json!({"later": 1, "id": 7});
        let status: Status = read(&json!({"nodes": [row], "quorum": true})).unwrap();
        assert!(status.quorum && status.shards.is_empty() && !status.nodes[0].witness);
        assert_eq!((status.nodes[0].id, &status.nodes.sent[0]), (7, &row));
        assert!(read::<Status>(&json!({"nodes": [{"id": "7"}]})).is_err());
    }
}
