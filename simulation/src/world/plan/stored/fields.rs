//! The stored format of a plan's fields: times in milliseconds, one line for each call and fault.

use std::time::Duration;

use machine::Instant;
use peer::{Manner, Manners, Mix};
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::world::fault::{Fault, Kind, Who};
use crate::world::plan::Placed;

/// A value that is stored as one string.
pub(crate) trait Line: Sized {
    /// Shown in the error for a string that can't be read.
    const EXAMPLE: &str;
    fn write(&self) -> String;
    fn read(text: &str) -> Option<Self>;

    /// Why a string can't be read, where the example would not show it.
    fn explain(_text: &str) -> Option<String> {
        None
    }
}

fn parse<T: Line, E: Error>(text: &str) -> Result<T, E> {
    T::read(text).ok_or_else(|| {
        let cause =
            T::explain(text).unwrap_or_else(|| format!("`{text}` is not like `{}`", T::EXAMPLE));
        E::custom(cause)
    })
}

/// For `#[serde(with)]`: one [`Line`].
pub(crate) mod text {
    use super::{Deserialize, Deserializer, Line, Serializer, parse};

    pub(crate) fn serialize<T: Line, S: Serializer>(value: &T, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_str(&value.write())
    }

    pub(crate) fn deserialize<'de, T: Line, D: Deserializer<'de>>(from: D) -> Result<T, D::Error> {
        parse(&String::deserialize(from)?)
    }
}

/// For `#[serde(with)]`: a list of [`Line`]s.
pub(crate) mod lines {
    use super::{Deserialize, Deserializer, Line, Serializer, parse};

    pub(crate) fn serialize<T: Line, S: Serializer>(
        values: &[T],
        to: S,
    ) -> Result<S::Ok, S::Error> {
        to.collect_seq(values.iter().map(T::write))
    }

    pub(crate) fn deserialize<'de, T: Line, D: Deserializer<'de>>(
        from: D,
    ) -> Result<Vec<T>, D::Error> {
        Vec::<String>::deserialize(from)?
            .iter()
            .map(|line| parse(line))
            .collect()
    }
}

/// For `#[serde(with)]`: a list of [`Mix`]es, without the keys that have their default.
pub(crate) mod mixes {
    use serde::ser::Error;
    use toml::Table;

    use super::{Deserialize, Deserializer, Mix, MixFields, Serialize, Serializer};

    #[derive(Serialize, Deserialize)]
    struct One(#[serde(with = "MixFields")] Mix);

    pub(crate) fn serialize<S: Serializer>(mixes: &[Mix], to: S) -> Result<S::Ok, S::Error> {
        let table = |mix: &Mix| Table::try_from(One(mix.clone())).map_err(S::Error::custom);
        let defaults = table(&Mix::default())?;
        let mut tables = mixes.iter().map(table).collect::<Result<Vec<_>, _>>()?;
        for table in tables.iter_mut() {
            crate::world::plan::stored::remove_defaults(table, &defaults);
        }
        tables.serialize(to)
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<Mix>, D::Error> {
        Ok(Vec::<One>::deserialize(from)?
            .into_iter()
            .map(|one| one.0)
            .collect())
    }
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "Mix", default = "Mix::default", deny_unknown_fields)]
struct MixFields {
    #[serde(with = "text")]
    ring: Duration,
    #[serde(with = "text")]
    answer: Duration,
    #[serde(with = "text")]
    hold: Duration,
    #[serde(with = "text")]
    hold_spread: Duration,
    cancel: f64,
    #[serde(with = "text")]
    cancel_from: Duration,
    answer_late: f64,
    lose_ack: f64,
    glare: f64,
    refuse: f64,
    refuse_status: u16,
    reinvite: f64,
    holds: f64,
    callee_ends: f64,
    redirect: f64,
    contacts: Vec<String>,
    challenges: f64,
    challenges_reinvite: f64,
    #[serde(with = "text")]
    manners: Manners,
}

impl Line for Duration {
    const EXAMPLE: &str = "4500.25 ms";

    fn write(&self) -> String {
        format!("{} ms", write_ms(self.as_nanos() as u64))
    }

    fn read(text: &str) -> Option<Duration> {
        read_ms(text.strip_suffix(" ms")?).map(Duration::from_nanos)
    }
}

impl Line for Instant {
    const EXAMPLE: &str = Duration::EXAMPLE;

    fn write(&self) -> String {
        self.since(Instant::ZERO).write()
    }

    fn read(text: &str) -> Option<Instant> {
        Some(Instant::ZERO + Duration::read(text)?)
    }
}

impl Line for Manners {
    const EXAMPLE: &str = "reliable fork";

    fn write(&self) -> String {
        self.iter().map(Manner::name).collect::<Vec<_>>().join(" ")
    }

    fn read(text: &str) -> Option<Manners> {
        text.split_whitespace()
            .map(Manner::named)
            .collect::<Option<Vec<_>>>()
            .map(Manners::of)
    }
}

impl Line for Placed {
    const EXAMPLE: &str = "#3 4500.25 ms caller 0 to 10.0.9.1 [extra]";

    fn write(&self) -> String {
        let Placed {
            at,
            caller,
            to,
            number,
            extra,
        } = self;
        format!(
            "#{number} {} caller {caller} to {to}{}",
            at.write(),
            if *extra { " extra" } else { "" }
        )
    }

    fn read(text: &str) -> Option<Placed> {
        let words: Vec<&str> = text.split_whitespace().collect();
        let [number, at, "ms", "caller", caller, "to", to, ref rest @ ..] = words[..] else {
            return None;
        };
        Some(Placed {
            at: Instant::from_nanos(read_ms(at)?),
            caller: caller.parse().ok()?,
            to: to.parse().ok()?,
            number: number.strip_prefix('#')?.parse().ok()?,
            extra: matches!(rest, [] | ["extra"]).then_some(!rest.is_empty())?,
        })
    }
}

impl Line for Fault {
    const EXAMPLE: &str = "crash 4500-6000 ms node 2|peer 0|leader|holder|all [by AMOUNT]";

    fn write(&self) -> String {
        let who = match self.who {
            Who::All => "all".to_owned(),
            Who::Leader => "leader".to_owned(),
            Who::Holder => "holder".to_owned(),
            Who::Node(id) => format!("node {id}"),
            Who::Peer(index) => format!("peer {index}"),
        };
        let amount = if self.amount == 0 {
            String::new()
        } else {
            format!(" by {}", self.amount)
        };
        format!(
            "{} {}-{} {who}{amount}",
            self.kind,
            write_ms(self.from.as_nanos()),
            self.until.write()
        )
    }

    fn read(text: &str) -> Option<Fault> {
        let (text, amount) = text.split_once(" by ").unwrap_or((text, "0"));
        let words: Vec<&str> = text.split_whitespace().collect();
        let [kind, span, "ms", ref who @ ..] = words[..] else {
            return None;
        };
        let who = match who {
            ["all"] => Who::All,
            ["leader"] => Who::Leader,
            ["holder"] => Who::Holder,
            ["node", id] => Who::Node(id.parse().ok()?),
            ["peer", index] => Who::Peer(index.parse().ok()?),
            _ => return None,
        };
        let (from, until) = span.split_once('-')?;
        let from = Instant::from_nanos(read_ms(from)?);
        let until = Instant::from_nanos(read_ms(until)?);
        Some(Fault {
            kind: Kind::named(kind)?,
            from,
            until,
            who,
            amount: amount.parse().ok()?,
        })
    }
}

/// Nanoseconds as milliseconds, with the decimals that they need.
fn write_ms(ns: u64) -> String {
    let exact = format!("{}.{:06}", ns / 1_000_000, ns % 1_000_000);
    exact.trim_end_matches('0').trim_end_matches('.').to_owned()
}

fn read_ms(text: &str) -> Option<u64> {
    let (whole, decimals) = text.split_once('.').unwrap_or((text, ""));
    if decimals.len() > 6 {
        return None;
    }
    format!("{whole}{decimals:0<6}").parse().ok()
}
