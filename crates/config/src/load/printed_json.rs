//! JSON as `banyan get -o json` and the API print it: resources without their kind, which their keys tell.

use std::collections::BTreeSet;

use trunk::{Kind, Word};

use crate::schema::field::Reporter;
use crate::schema::visit::Diagnostic;
use crate::syntax::tree::{Node, Table, Value};

/// Whether a text is JSON. No TOML document begins with `{`, `[{` or `[]`.
pub(crate) fn is_json(text: &str) -> bool {
    let mut start = text.chars().filter(|c| !c.is_whitespace());
    matches!(
        (start.next(), start.next()),
        (Some('{'), _) | (Some('['), Some('{' | ']'))
    )
}

/// Whether a document is one resource, a list of them, or a page of the API, and not a file with kinds as its keys.
pub(crate) fn is_bare(root: &Node) -> bool {
    match &root.value {
        Value::List(_) => true,
        Value::Table(table) => {
            let is_known = |key: &str| key == "node" || Kind::from_word(key).is_some();
            let has = |key: &str| table.get(key).is_some();
            let is_file =
                table.entries.is_empty() || table.entries.iter().any(|entry| is_known(&entry.key));
            has("name")
                || has("e164")
                || has("items")
                || (!is_file && !Keys::new().kinds(table).is_empty())
        }
        _ => false,
    }
}

/// The resources of such a document, each with its kind. Those whose keys fit no kind, or several, are reported.
pub(crate) fn resources(root: Node, reporter: &mut Reporter<'_, '_>) -> Vec<(Kind, Node)> {
    let nodes = match root.value {
        Value::List(nodes) => nodes,
        Value::Table(table) if table.get("items").is_some() => {
            let items = table.entries.into_iter().find(|entry| entry.key == "items");
            return items
                .map(|entry| resources(entry.node, reporter))
                .unwrap_or_default();
        }
        _ => vec![root],
    };
    let keys = Keys::new();
    let with_kind = |node: Node| {
        let Value::Table(table) = &node.value else {
            reporter.wrong_type(&node, "a resource", "");
            return None;
        };
        let message = match keys.kinds(table).as_slice() {
            [kind] => return Some((*kind, node)),
            [] => "no kind of resource has all these keys".to_owned(),
            [first, second, ..] => format!("this may be a {first} or a {second}"),
        };
        reporter.error(
            &node.span,
            Diagnostic::new(message, "name its kind, as in {\"trunk\": [{…}]}"),
        );
        None
    };
    nodes.into_iter().filter_map(with_kind).collect()
}

/// The keys of each kind.
struct Keys(Vec<(Kind, BTreeSet<String>)>);

impl Keys {
    fn new() -> Keys {
        let keys = |kind: Kind| {
            let schema = crate::resource_schema(kind);
            schema["properties"]
                .as_object()
                .into_iter()
                .flat_map(|keys| keys.keys().cloned())
                .collect()
        };
        Keys(Kind::ALL.iter().map(|kind| (*kind, keys(*kind))).collect())
    }

    /// The kinds that have all keys of a table. A kind that has no others is the only one.
    fn kinds(&self, table: &Table) -> Vec<Kind> {
        let fitting = self
            .0
            .iter()
            .filter(|(_, keys)| table.entries.iter().all(|entry| keys.contains(&entry.key)));
        match fitting
            .clone()
            .find(|(_, keys)| keys.len() == table.entries.len())
        {
            Some((kind, _)) => vec![*kind],
            None => fitting.map(|(kind, _)| *kind).collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Notation, Passwords, Source, read_resources, resource_to_json};

    fn read(text: &str) -> Result<Vec<trunk::Resource>, String> {
        let source = Source {
            path: "f".to_owned(),
            text: text.to_owned(),
        };
        let set = read_resources(&[source], Notation::Toml, &Passwords::Refuse);
        set.map(|set| set.resources)
            .map_err(|problems| problems[0].to_string())
    }

    #[test]
    fn printed_resources_are_read_back_alone_in_a_list_and_in_a_page() {
        let all = read(
            "[[tenant]]\nname = \"a\"\n[[trunk]]\nname = \"a\"\n[[number]]\ne164 = \"+31205550100\"\ntrunk = \"a\"\n\
             [[gateway]]\nname = \"a\"\ntargets = [\"sip:192.0.2.1\"]\n[[flow]]\nname = \"a\"\n\
             [[route]]\nname = \"a\"\ngateways = [\"a\"]\n[[sink]]\nname = \"a\"\nhttp = \"https://example.net/cdr\"\n\
             [[tariff]]\nname = \"a\"\ncurrency = \"EUR\"\nrates = [{ prefix = \"+31\", per_minute = \"0.01\" }]\n\
             [emergency]\nnumbers = [\"112\"]\ngateways = [\"a\"]\n",
        );
        for resource in all.unwrap() {
            let json = resource_to_json(&resource);
            for text in [
                format!("{json:#}"),
                format!("[\n{json}]"),
                format!("{{\"items\":[{json}],\"next\":null}}"),
            ] {
                assert_eq!(read(&text), Ok(vec![resource.clone()]), "{text}");
            }
        }
    }

    #[test]
    fn a_kind_is_never_guessed() {
        assert!(
            read("{\"name\": \"a\"}")
                .unwrap_err()
                .starts_with("f:1:1: this may be a ")
        );
        assert!(
            read("[{\"name\": \"a\", \"zzz\": 1}]")
                .unwrap_err()
                .starts_with("f:1:2: no kind of resource has")
        );
        assert_eq!(
            read("{\"tenant\": [{\"name\": \"a\"}]}").unwrap()[0].kind(),
            Kind::Tenant
        );
        assert!(!is_json("[[trunk]]") && !is_json("[ node ]") && !is_json("# {"));
    }
}
