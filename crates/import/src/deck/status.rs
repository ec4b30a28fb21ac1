//! The words with which a deck marks a row as blocked or removed, or gives its direction.

use std::collections::BTreeMap;

use crate::cell::{self, is_in, quoted};
use crate::error::RowError;
use crate::reading::Reading;
use crate::sheet::Row;
use crate::table::{Table, letter};

/// The status that a text gives a rate.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Status {
    /// New, dearer, cheaper or unchanged: only the price matters.
    Priced,
    Blocked,
    Removed,
    Unknown,
}

/// A row's effect on its prefixes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum State {
    Priced,
    Blocked,
    /// They are removed at the row's date.
    Removed,
    /// The row is switched off, whatever its dates are.
    Disabled,
}

/// Reads the states of one table's rows.
#[derive(Debug)]
pub(super) struct States {
    blocked: Option<usize>,
    removed: Option<usize>,
    enabled: Option<usize>,
    price: Option<usize>,
    statuses: Vec<usize>,
    /// The columns of remarks, other than those that the user has named as such.
    comments: Vec<usize>,
    /// The texts that were read: a deck repeats a few in each row.
    known: BTreeMap<String, Phrase>,
}

/// How a text uses the words for states.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Phrase {
    /// It has no other words: `Blocked`, `Code removed`, `Increase`.
    Whole(Status),
    /// It begins with a state: `Blocked for fraud`.
    Leading(Status),
    /// The state may be that of something else: `Surcharge removed`.
    Mention,
}

impl States {
    pub(super) fn new(table: &Table) -> States {
        States {
            blocked: table.column("blocked"),
            removed: table.column("removed"),
            enabled: table.column("enabled"),
            price: table.column("per_minute"),
            statuses: table.all("status").collect(),
            comments: table
                .all("comment")
                .filter(|at| !table.is_given(*at))
                .collect(),
            known: BTreeMap::new(),
        }
    }

    pub(super) fn of(&mut self, row: Row<'_>, reading: &mut Reading) -> Result<State, RowError> {
        let enabled = row.get(self.enabled);
        if !cell::is_blank(enabled) && !flag(enabled, Status::Priced)? {
            return Ok(State::Disabled);
        }
        if flag(row.get(self.removed), Status::Removed)? {
            return Ok(State::Removed);
        }
        if flag(row.get(self.blocked), Status::Blocked)? {
            return Ok(State::Blocked);
        }
        for &at in self
            .statuses
            .iter()
            .chain(&self.comments)
            .chain(&self.price)
        {
            let text = row.get(at);
            let is_comment = self.comments.contains(&at);
            let status = match cached_phrase(&mut self.known, text) {
                Phrase::Whole(status) => status,
                Phrase::Leading(_) if is_comment => {
                    return Err(RowError::RemarkMayBeStatus {
                        text: quoted(text),
                        letter: letter(at),
                    });
                }
                Phrase::Leading(status) => status,
                Phrase::Mention if self.statuses.contains(&at) => {
                    return Err(RowError::UnclearStatus {
                        text: quoted(text),
                        letter: letter(at),
                    });
                }
                Phrase::Mention if is_comment => {
                    reading.warn(&format!(
                        "the remark {} neither blocks nor removes a rate",
                        quoted(text)
                    ));
                    Status::Priced
                }
                Phrase::Mention => Status::Priced,
            };
            match status {
                Status::Blocked => return Ok(State::Blocked),
                Status::Removed => return Ok(State::Removed),
                Status::Unknown if self.statuses.contains(&at) => {
                    let text = quoted(text);
                    reading.warn(&format!(
                        "the status {text} is unknown: such rows are taken as priced"
                    ));
                }
                Status::Priced | Status::Unknown => {}
            }
        }
        Ok(State::Priced)
    }
}

/// The status of a text that has no other words.
pub(super) fn of_whole_text(text: &str) -> Status {
    // Most cells of other columns are longer names, which need no closer look.
    if text.len() > WHOLE_BYTES_MAX {
        return Status::Unknown;
    }
    match phrase(text) {
        Phrase::Whole(status) => status,
        Phrase::Leading(_) | Phrase::Mention => Status::Unknown,
    }
}

/// A cell that is a boolean, or names a status; `meaning` is the one that stands for yes.
fn flag(text: &str, meaning: Status) -> Result<bool, RowError> {
    cell::parse_bool(text).or_else(|why| match phrase(text) {
        Phrase::Whole(status) | Phrase::Leading(status) if status == meaning => Ok(true),
        Phrase::Whole(Status::Blocked) if meaning == Status::Priced => Ok(false),
        _ => Err(why),
    })
}

fn cached_phrase(known: &mut BTreeMap<String, Phrase>, text: &str) -> Phrase {
    if text.is_empty() || text.starts_with("0.") {
        return Phrase::Whole(Status::Priced);
    }
    if let Some(phrase) = known.get(text) {
        return *phrase;
    }
    let phrase = phrase(text);
    if known.len() < CACHED_MAX {
        known.insert(text.to_owned(), phrase);
    }
    phrase
}

fn phrase(text: &str) -> Phrase {
    if cell::is_blank(text) || (!text.contains(char::is_alphabetic) && !matches!(text, "0" | "1")) {
        return Phrase::Whole(Status::Priced);
    }
    let mut words = cell::words(text);
    let whole = words.concat();
    if is_in(BLOCKED_PHRASES, &whole) {
        return Phrase::Whole(Status::Blocked);
    }
    if is_in(REMOVED_PHRASES, &whole) {
        return Phrase::Whole(Status::Removed);
    }
    // Letters that some carriers use for blocked and removed.
    if is_in("b bl x r rm", &whole) {
        return Phrase::Mention;
    }
    let has = |words: &[String], list: &str| words.iter().any(|word| is_in(list, word));
    let has_state = |words: &[String]| has(words, BLOCKED) || has(words, REMOVED);
    // A negation in another sentence is about something else: `Code removed. No rate change`.
    let mut sentences = sentences(text).map(cell::words);
    if !sentences.any(|sentence| has_state(&sentence) && !has(&sentence, NEGATIONS)) {
        return Phrase::Whole(if has(&words, PRICED) {
            Status::Priced
        } else {
            Status::Unknown
        });
    }
    words.retain(|word| !is_in(FILLERS, word));
    let Some((first, rest)) = words.split_first() else {
        return Phrase::Mention;
    };
    let (status, opposite) = if is_in(BLOCKED, first) {
        (Status::Blocked, REMOVED)
    } else if is_in(REMOVED, first) {
        (Status::Removed, BLOCKED)
    } else {
        return Phrase::Mention;
    };
    if rest.is_empty() {
        Phrase::Whole(status)
    } else if has(rest, opposite) || has(rest, LIFTED) {
        Phrase::Mention
    } else {
        Phrase::Leading(status)
    }
}

/// Splits a text at each full stop after a letter, so that a date such as `01.12.2026` stays whole.
fn sentences(text: &str) -> impl Iterator<Item = &str> {
    let mut previous = ' ';
    text.split(move |c: char| std::mem::replace(&mut previous, c).is_alphabetic() && c == '.')
}

/// The values of `incoming` that a cell stands for.
pub(super) fn directions(text: &str) -> Result<&'static [bool], RowError> {
    if text.is_empty() || text == "outbound" {
        return Ok(&[false]);
    }
    match cell::words(text).concat().as_str() {
        word if is_in(
            "false no 0 out outbound outgoing termination ausgehend uitgaand sortant saliente",
            word,
        ) =>
        {
            Ok(&[false])
        }
        word if is_in(
            "true yes in inbound incoming origination eingehend inkomend entrant entrante",
            word,
        ) =>
        {
            Ok(&[true])
        }
        word if is_in("both inboundoutbound outboundinbound beide ambos", word) => {
            Ok(&[false, true])
        }
        _ => Err(RowError::NotADirection { text: quoted(text) }),
    }
}

const CACHED_MAX: usize = 1_000;
const BLOCKED: &str = "blocked barred forbidden prohibited suspended inactive disabled unavailable gesperrt sperre sperrung inaktiv \
    geblokkeerd blokkade bloque bloquee interdit suspendu bloqueado bloqueada prohibido suspendido";
const BLOCKED_PHRASES: &str = "block blockcode codeblock notavailable noservice notsupported notoffered nichtverfugbar \
    nietbeschikbaar nondisponible nodisponible";
const REMOVED: &str = "deleted delete deletion removed remove removal closed discontinued terminated withdrawn expired geloscht \
    geloescht loschung entfallt entfernt verwijderd vervallen supprime supprimee suppression eliminado eliminada borrado";
const REMOVED_PHRASES: &str = "del close";
const PRICED: &str = "new increase increased decrease decreased inc dec up down unchanged change changed nochange same current \
    active open ok pending unblocked unblock neu erhohung erhoehung senkung unverandert unveraendert aktiv entsperrt nieuw \
    verhoging verlaging ongewijzigd actief nouveau hausse baisse augmentation diminution inchange actif nuevo aumento subida \
    bajada reduccion cambio cambios igual activo";
const NEGATIONS: &str = "not no nicht niet non pas un";
/// Words that leave a state that of the rate itself.
const FILLERS: &str = "code codes prefix destination rate route breakout number numbers range traffic calls is was will to be \
    now pending temporarily currently ziel vorwahl gasse bestemming prefixe destino prefijo";
/// Words that end a state.
const LIFTED: &str = "lifted ended aufgehoben opgeheven leve levee levantado";
const WHOLE_BYTES_MAX: usize = 24;
