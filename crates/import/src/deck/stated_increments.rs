//! Increments that a note states, such as `Mexico is billed 60/60 and Brazil 30/6`. A note counts only if each of its
//! words is understood.

use super::increments;
use super::places::{NAME_WORDS_MAX, Place, Places};
use crate::cell::{self, is_in};
use crate::error::ReadError;

/// The increments of some destinations.
#[derive(Debug)]
pub(super) struct Rule {
    /// `None`: all others.
    pub(super) place: Option<Place>,
    pub(super) pair: [u32; 2],
}

/// What a sentence says about increments.
#[derive(Debug)]
pub(super) enum Statement {
    Rules(Vec<Rule>),
    /// It only lists destinations, so it may continue another note.
    Places,
    Unclear,
}

/// The words between two pairs.
#[derive(Debug, Default)]
struct Subject {
    places: Vec<Place>,
    /// It has a word such as `other`.
    is_rest: bool,
    is_exception: bool,
}

impl Subject {
    fn is_empty(&self) -> bool {
        self.places.is_empty() && !self.is_rest
    }
}

pub(super) fn has_pair(sentence: &str) -> bool {
    tokens(sentence)
        .iter()
        .any(|token| increments::is_usual_pair(token))
}

pub(super) fn read(sentence: &str, places: &Places<'_>) -> Result<Statement, ReadError> {
    let tokens = tokens(sentence);
    let mut rest = tokens.as_slice();
    let mut pairs = Vec::new();
    let mut subjects = Vec::new();
    let mut subject = Subject::default();
    while let Some(word) = rest.first() {
        let mut length = 1;
        if increments::is_usual_pair(word)
            && let Ok(Some(pair)) = increments::pair(word)
        {
            pairs.push(pair);
            subjects.push(std::mem::take(&mut subject));
        } else if is_in(REST, word) {
            subject.is_rest = true;
        } else if is_in("except but", word) {
            if !subject.is_empty() || pairs.is_empty() {
                return Ok(Statement::Unclear);
            }
            subject.is_exception = true;
        } else if !is_in(FILLERS, word) {
            let Some((words, place)) = longest_name(rest, places)? else {
                return Ok(Statement::Unclear);
            };
            places.reserve(place.len() * PREFIX_BYTES)?;
            subject.places.push(place);
            length = words;
        }
        rest = &rest[length..];
    }
    let Some(first) = subjects.first() else {
        return Ok(if subject.places.is_empty() {
            Statement::Unclear
        } else {
            Statement::Places
        });
    };
    if subject.is_exception {
        return Ok(Statement::Unclear);
    }
    if subject.is_empty() {
        // Each subject precedes its pair. `60/60 for Mexico, Brazil 30/6` mixes both orders.
        if first.is_empty() && subjects.get(1).is_some_and(|second| !second.is_exception) {
            return Ok(Statement::Unclear);
        }
    } else if first.is_empty() && !subjects.iter().any(|other| other.is_exception) {
        subjects.remove(0);
        subjects.push(subject);
    } else {
        return Ok(Statement::Unclear);
    }
    let mut rules = Vec::new();
    for (subject, pair) in subjects.into_iter().zip(pairs) {
        if subject.places.is_empty() {
            rules.push(Rule { place: None, pair });
        } else if subject.is_rest {
            return Ok(Statement::Unclear);
        }
        rules.extend(subject.places.into_iter().map(|place| Rule {
            place: Some(place),
            pair,
        }));
    }
    Ok(Statement::Rules(rules))
}

/// The place that the first words name, and their number.
fn longest_name(
    words: &[String],
    places: &Places<'_>,
) -> Result<Option<(usize, Place)>, ReadError> {
    let count = words
        .iter()
        .take(NAME_WORDS_MAX)
        .take_while(|word| {
            word.starts_with(char::is_alphanumeric) && !increments::is_usual_pair(word)
        })
        .count();
    for length in (1..=count).rev() {
        if let Some(place) = places.named(&words[..length].join(" "))? {
            return Ok(Some((length, place)));
        }
    }
    Ok(None)
}

/// Words, pairs and commas.
fn tokens(sentence: &str) -> Vec<String> {
    let text = sentence
        .to_lowercase()
        .replace(" / ", "/")
        .replace(',', " , ")
        .replace(':', " ");
    let text = text
        .replace("billed per second", "1/1")
        .replace("charged per second", "1/1");
    let mut tokens = Vec::new();
    for part in text.split_whitespace() {
        let bare = part.trim_matches(|c: char| !c.is_alphanumeric());
        if increments::is_usual_pair(bare) {
            tokens.push(bare.to_owned());
        } else if part == "," {
            tokens.push(part.to_owned());
        } else {
            tokens.extend(cell::words(part));
        }
    }
    tokens
}

const PREFIX_BYTES: usize = 48;
const REST: &str =
    "other others otherwise else elsewhere rest remaining default sonst ubrigen anderen";
const FILLERS: &str = ", all every everything call calls traffic destination destinations country countries world the a to \
    for in at on of with and which is are will be has have use uses apply applies billed billing charged charging rated \
    rounded rounding increment increments interval intervals pulse basis sec seconds standard voice note please exception \
    exceptions takt taktung abrechnungstakt alle ziele und fur im afronding facturation paliers facturacion incrementos";
