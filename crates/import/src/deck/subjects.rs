//! Whether the name of a sheet shows that it is about something else than the deck, such as another product or service.

use std::collections::BTreeSet;

use super::callers::key;
use super::surcharges;
use crate::cell::{self, is_in};
use crate::{countries, money};

/// What a sheet is about, by its name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Subject {
    /// The name is a general one such as `Cover`, or has that of the deck.
    Same,
    Other,
    /// The name shows neither, as that of a carrier.
    Unknown,
}

/// The names of a file's decks. In an archive, a name begins with its folder or workbook.
pub(super) struct Subjects {
    own: String,
    own_words: Vec<String>,
    others: Vec<String>,
}

impl Subjects {
    pub(super) fn new<'a>(own: &str, others: impl Iterator<Item = &'a str>) -> Subjects {
        Subjects {
            own: own.to_owned(),
            own_words: words(own),
            others: others.map(str::to_owned).collect(),
        }
    }

    pub(super) fn of(&self, name: &str) -> Subject {
        if self.is_in_other_workbook(name) {
            return Subject::Other;
        }
        let words = words(name);
        let has_own_name = words
            .iter()
            .any(|word| !is_general(word) && self.own_words.contains(word));
        let further: Vec<&String> = words
            .iter()
            .filter(|word| !self.own_words.contains(word))
            .collect();
        let has = |list: &str| further.iter().any(|word| is_in(list, word));
        // `Terms and contacts` and `Gold & Silver surcharges` are about this deck too.
        let is_list = has("and und en et y") || name.contains(['&', '+']);
        let is_shared = is_list && (has_own_name || has(FOR_THESE_CALLS) || has(COVERS));
        if is_shared {
            return Subject::Same;
        }
        let is_own_inbound = self.own_words.iter().any(|word| is_in(INBOUND, word));
        let has_other_direction = has(if is_own_inbound { OUTBOUND } else { INBOUND });
        // `Payment terms` and `Rate announcement` may have the terms of the rates.
        let has_terms = words
            .iter()
            .any(|word| is_in(TERMS, word) || is_kind_of_terms(word));
        if has_other_direction
            || has(OTHER_TOPICS)
            || (has(BUSINESS) && !has_terms)
            || self.names_other_product(&further)
            || self.names_other_deck(name, &further)
        {
            return Subject::Other;
        }
        let special: Vec<&&String> = further.iter().filter(|word| !is_general(word)).collect();
        if special.is_empty() {
            return Subject::Same;
        }
        if special.len() == words.len() && words.iter().all(|word| is_in(NUMBERS, word)) {
            return Subject::Other;
        }
        if has_own_name {
            Subject::Same
        } else {
            Subject::Unknown
        }
    }

    /// Whether it names another product of the deck's own kind, as `Silver increments` does beside `Gold`.
    fn names_other_product(&self, further: &[&String]) -> bool {
        let has = |list: &str| further.iter().any(|word| is_in(list, word));
        let is_own = |list: &str| self.own_words.iter().any(|word| is_in(list, word));
        // `Premium numbers` are destinations, and `Standard increments` may be those of any product.
        let has_grade = has(GRADES) && !(has("premium") && has("numbers codes"));
        (has_grade && (is_own(GRADES) || is_own("standard"))) || (has(MARKETS) && is_own(MARKETS))
    }

    /// `further` are the words of the name that the deck's own lacks.
    fn names_other_deck(&self, name: &str, further: &[&String]) -> bool {
        let whole = key(name);
        let has_own = whole.contains(&key(&self.own));
        self.others.iter().any(|deck| {
            let has_whole_name = key(deck).len() > 2 && whole.contains(&key(deck)) && !has_own;
            let special: BTreeSet<String> = words(deck)
                .into_iter()
                .filter(|word| !is_general(word) && !self.own_words.contains(word))
                .collect();
            has_whole_name
                || (!special.is_empty() && special.iter().all(|word| further.contains(&word)))
        })
    }

    fn is_in_other_workbook(&self, name: &str) -> bool {
        let Some((its, own)) = workbook(name).zip(workbook(&self.own)) else {
            return false;
        };
        its != own && self.others.iter().any(|deck| workbook(deck) == Some(its))
    }
}

/// The workbook or folder of a sheet in an archive.
fn workbook(name: &str) -> Option<&str> {
    Some(name.rsplit_once('/')?.0)
}

/// The words of a sheet's own name, without a file's extension and the digits in `Sheet2`.
fn words(name: &str) -> Vec<String> {
    let mut words = cell::words(name.rsplit('/').next().unwrap_or_default());
    for word in &mut words {
        word.truncate(word.trim_end_matches(char::is_numeric).len());
    }
    words.retain(|word| !word.is_empty() && !is_in("csv txt", word));
    words
}

/// Whether the name of any deck's sheet may have this word.
fn is_general(word: &str) -> bool {
    [COVERS, FOR_THESE_CALLS, OUTBOUND, PARTS, FILLERS]
        .iter()
        .any(|list| is_in(list, word))
        || is_kind_of_terms(word)
        || money::currency_word(word).is_some()
        || countries::named(word).is_some()
}

fn is_kind_of_terms(word: &str) -> bool {
    is_in(INCREMENTS, word) || surcharges::is_named_in(word)
}

const COVERS: &str = "cover coversheet terms conditions notes note info information general summary overview readme header \
    intro introduction notice notification letter legend remarks disclaimer deckblatt hinweise bedingungen konditionen agb \
    voorwaarden voorblad condiciones portada notas";
const FOR_THESE_CALLS: &str = "voice call calls outbound outgoing termination";
const INCREMENTS: &str = "increment increments interval intervals rounding steps pulse takt taktung afronding paliers incrementos";
/// Words for what a sheet may hold of a deck.
const PARTS: &str = "rate rates ratesheet deck price prices pricelist pricing tariff tariffs list preise preisliste tarieven \
    tarifs tarifas billing code codes dial prefix prefixes breakout breakouts destination destinations country countries \
    origin origins origination originating based obr group groups zone zones eea eu non cli caller callers number removed \
    deleted blocked barred change changes charges fees exception exceptions special extra additional other minimum default \
    mobile fixed international national";
const FILLERS: &str = "sheet tabelle blad feuil hoja page table a z az t c s v and of by per for the to me read all new \
    current details rules jan feb mar apr may jun jul aug sep oct nov dec january february march april june july august \
    september october november december";
const INBOUND: &str = "inbound incoming eingehend eingehende inkomend entrant entrants entrantes";
const OUTBOUND: &str = "outbound outgoing termination ausgehend uitgaand";
/// Other services and other times.
const OTHER_TOPICS: &str = "sms mms messaging did dids ddi tollfree toll freephone itfs fax data roaming porting portability \
    hardware internet broadband support promotion promotions history historic historical historie archive archived archiv \
    old previous former expired";
/// Other business with the carrier, unless the name also has a word of [`TERMS`].
const BUSINESS: &str = "announcement announcements news newsletter ankundigungen mitteilungen bank banking payment payments \
    contact contacts kontakt escalation noc maintenance holidays invoices";
const TERMS: &str =
    "terms conditions billing invoicing rate rates price prices pricing tariff tariffs";
/// A name with only these words is that of a price list of telephone numbers.
const NUMBERS: &str = "numbers virtual phone rufnummern nummers";
const GRADES: &str =
    "gold silver bronze platinum diamond premium basic economy budget silber platin";
const MARKETS: &str = "wholesale retail business";
