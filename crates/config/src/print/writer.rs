//! Prints a value into a tree, with every key.

use std::ops::RangeInclusive;

use trunk::{FlowValue, Secret};

use crate::schema::field::Field;
use crate::schema::visit::{Diagnostic, Rule, Visit};
use crate::syntax::output_tree::Output;

/// Collects the keys of one table.
#[derive(Default)]
pub(crate) struct Writer {
    entries: Vec<(String, Output)>,
    /// The keys whose `false` differs from omitting them.
    stated_false: Vec<&'static str>,
    /// Whether passwords are written out, as in the request of `banyan apply`.
    reveals_passwords: bool,
    /// Whether the keys that a file must have are left out.
    skips_required: bool,
}

impl Writer {
    pub(crate) fn new(reveals_passwords: bool) -> Writer {
        Writer {
            reveals_passwords,
            ..Writer::default()
        }
    }

    /// A writer of the keys that have a default.
    pub(crate) fn of_defaults() -> Writer {
        Writer {
            skips_required: true,
            ..Writer::default()
        }
    }

    pub(crate) fn finish(self) -> Vec<(String, Output)> {
        self.entries
    }

    fn put(&mut self, key: &str, value: Output) {
        self.entries.push((key.to_owned(), value));
    }

    fn within(&self, visit: impl FnOnce(&mut Writer)) -> Vec<(String, Output)> {
        let mut below = Writer {
            entries: Vec::new(),
            stated_false: Vec::new(),
            ..*self
        };
        visit(&mut below);
        below.entries
    }
}

impl Visit for Writer {
    fn sparse_after(&mut self, key: &'static str) {
        let kept = self
            .entries
            .iter()
            .position(|(name, _)| name == key)
            .map_or(self.entries.len(), |at| at + 1);
        let mut rest = self.entries.split_off(kept);
        rest.retain(|(name, value)| match value {
            Output::Absent => false,
            Output::Boolean(false) => self.stated_false.contains(&name.as_str()),
            Output::Text(text) => !text.is_empty(),
            Output::List(items) => !items.is_empty(),
            Output::Inline(entries) => !entries.is_empty(),
            _ => true,
        });
        self.entries.extend(rest);
    }

    fn field<T: Field>(&mut self, key: &'static str, value: &mut T) {
        let output = value.write();
        if T::IS_OPTIONAL && matches!(output, Output::Boolean(false)) {
            self.stated_false.push(key);
        }
        self.put(key, output);
    }

    fn required<T: Field>(&mut self, key: &'static str, value: &mut T) {
        if !self.skips_required {
            self.put(key, value.write());
        }
    }

    fn text(&mut self, key: &'static str, value: &mut Option<String>, _rule: Rule) {
        self.put(key, value.write());
    }

    fn texts(&mut self, key: &'static str, value: &mut Vec<String>, _rule: Rule) {
        self.put(key, value.write());
    }

    fn number<T: Field + Copy + Into<i64>>(
        &mut self,
        key: &'static str,
        value: &mut T,
        _bounds: RangeInclusive<i64>,
    ) {
        self.put(key, value.write());
    }

    fn table(&mut self, key: &'static str, visit: impl FnOnce(&mut Self)) {
        let entries = self.within(visit);
        self.put(key, Output::Table(entries));
    }

    fn checked(&mut self, key: &'static str, value: &mut String, _rule: Rule) {
        self.put(key, value.write());
    }

    fn alias<T: Field>(&mut self, _key: &'static str, _value: &mut T) {}

    fn maybe_table<T>(
        &mut self,
        key: &'static str,
        value: &mut Option<T>,
        _new: fn() -> T,
        visit: impl FnOnce(&mut T, &mut Self),
    ) {
        let out = match value {
            Some(value) => Output::Table(self.within(|v| visit(value, v))),
            None => Output::Absent,
        };
        self.put(key, out);
    }

    fn tables<T>(
        &mut self,
        key: &'static str,
        values: &mut Vec<T>,
        _new: fn() -> T,
        visit: impl Fn(&mut T, &mut Self),
    ) {
        let tables = values
            .iter_mut()
            .map(|value| self.within(|v| visit(value, v)))
            .collect();
        self.put(key, Output::Tables(tables));
    }

    fn password(&mut self, password: &mut Secret) {
        match password.reveal() {
            Some(text) if self.reveals_passwords => {
                self.put("password", Output::Text(text.to_owned()))
            }
            _ => self.put("password_stored", Output::Boolean(true)),
        }
    }

    fn secret(&mut self, keys: &'static [&'static str; 4], secret: &mut Option<Secret>) {
        let [clear, _, _, stored] = keys;
        match secret.as_ref().map(Secret::reveal) {
            Some(Some(text)) if self.reveals_passwords => {
                self.put(clear, Output::Text(text.to_owned()))
            }
            Some(_) => self.put(stored, Output::Boolean(true)),
            None => {}
        }
    }

    fn steps(&mut self, key: &'static str, steps: &mut Vec<FlowValue>) {
        self.put(key, Output::List(steps.iter().map(flow_value).collect()));
    }

    fn report(&mut self, _key: &'static str, _diagnostic: Diagnostic) {}
}

fn flow_value(value: &FlowValue) -> Output {
    match value {
        FlowValue::Text(text) => Output::Text(text.clone()),
        FlowValue::Number(number) => Output::Integer(*number),
        FlowValue::Truth(flag) => Output::Boolean(*flag),
        FlowValue::List(items) => Output::List(items.iter().map(flow_value).collect()),
        FlowValue::Table(entries) => Output::Inline(
            entries
                .iter()
                .map(|(key, value)| (key.clone(), flow_value(value)))
                .collect(),
        ),
    }
}
