//! The nearest known word to one that is not known.

use crate::schema::field::clip;
use crate::schema::visit::Diagnostic;

/// The known word that is nearest to `word`, and whether it is near enough to be what was meant.
pub(crate) fn nearest<'k>(word: &str, known: &[&'k str]) -> Option<(&'k str, bool)> {
    // The distance of a very long word would take its time, and it is near to nothing.
    let word: String = word.chars().take(64).collect::<String>().to_lowercase();
    let distance = |known: &str| strsim::damerau_levenshtein(&word, &known.to_lowercase());
    let best = known
        .iter()
        .copied()
        .min_by_key(|candidate| (distance(candidate), *candidate))?;
    let near = distance(best) <= (best.len() / 3).max(1)
        || (word.len() > 3 && best.contains(word.as_str()));
    Some((best, near))
}

/// A hint that names the nearest known word.
pub fn hint(word: &str, known: &[&str]) -> String {
    match nearest(word, known) {
        Some((best, true)) => format!("did you mean `{best}`?"),
        Some((best, false)) => format!("the nearest known is `{best}`"),
        None => String::new(),
    }
}

/// A key that the table does not have.
pub(crate) fn unknown_key(key: &str, table: &str, known: &[&str]) -> Diagnostic {
    let place = if table.is_empty() {
        String::new()
    } else {
        format!(" in {table}")
    };
    let synonym = SYNONYMS
        .iter()
        .find(|(ours, others)| others.contains(&key) && known.contains(ours));
    let is_far = |best: &str| {
        key.len() > 64 || 2 * strsim::damerau_levenshtein(key, best) >= key.len().max(best.len())
    };
    let hint = match (synonym, nearest(key, known)) {
        (Some((ours, _)), _) => format!("did you mean `{ours}`?"),
        (None, Some((best, false))) if is_far(best) => {
            "docs/reference/settings.md lists the keys".to_owned()
        }
        (None, _) => hint(key, known),
    };
    Diagnostic::new(format!("unknown key `{}`{place}", clip(key)), &hint)
}

/// Keys, and what other products call them.
const SYNONYMS: [(&str, &[&str]); 5] = [
    (
        "note",
        &[
            "description",
            "comment",
            "comments",
            "remark",
            "remarks",
            "memo",
        ],
    ),
    (
        "display_name",
        &[
            "name",
            "label",
            "title",
            "company",
            "customer",
            "friendly_name",
        ],
    ),
    (
        "reference",
        &["id", "ref", "external_id", "customer_id", "crm_id"],
    ),
    ("suspended", &["disabled", "blocked", "locked"]),
    ("e164", &["number", "did", "first"]),
];

/// A word that is none of those that a key takes.
pub(crate) fn unknown_keyword(word: &str, known: &[&str]) -> Diagnostic {
    let list = alternatives(known);
    let hint = match nearest(word, known) {
        Some((best, true)) => format!("did you mean `{best}`?"),
        _ => String::new(),
    };
    Diagnostic::new(format!("`{}` is not {list}", clip(word)), &hint)
}

/// Keywords as a phrase: "`a`, `b` or `c`".
pub(crate) fn alternatives(known: &[&str]) -> String {
    let all: Vec<String> = known.iter().map(|known| format!("`{known}`")).collect();
    match all.split_last() {
        Some((last, rest)) if !rest.is_empty() => format!("{} or {last}", rest.join(", ")),
        _ => all.join(""),
    }
}
