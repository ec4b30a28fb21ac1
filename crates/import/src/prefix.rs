//! Prefixes as they stand in cells: `0049`, `+49 151`, `151, 160, 170-172`, `49 (151, 160)`, `4917*`.

use crate::cell::{self, is_digits, quoted};
use crate::error::RowError;

/// The part of a number that the items of a cell give.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Part {
    /// Prefixes of destinations, with their country codes.
    Whole,
    /// Prefixes of callers, with their country codes.
    Origin,
    /// The digits after a country code.
    Area,
    /// NPA and NXX: a dash or a space only separates them.
    Exchange,
}

/// The digits of each prefix in a cell. Those with country codes lose `+`, `00` and `011`.
pub(crate) fn list(text: &str, part: Part) -> Result<Vec<String>, RowError> {
    let mut all = Vec::new();
    if is_digits(text) {
        all.push(digits(text, part)?);
        return Ok(all);
    }
    if text.contains(char::is_alphabetic)
        && (text.starts_with('#') || !text.contains(char::is_numeric))
    {
        return Err(RowError::NotAPrefix { text: quoted(text) });
    }
    let plain = cell::normalized(text);
    let plain = cell::integer_text(plain.trim_matches(['[', ']', '{', '}', '\'']))?;
    if part == Part::Whole && has_thousands(&plain) {
        return Err(RowError::PrefixWithThousands { text: quoted(text) });
    }
    if part != Part::Exchange && has_list_in_brackets(&plain) {
        return with_area_lists(&plain, part);
    }
    let items = plain
        .split([',', ';', '|', '\n', '/', ':'])
        .map(|item| item.trim_matches([' ', '"', '\t', '\r']));
    for item in items.filter(|item| !item.is_empty()) {
        match range(item, part)? {
            Some(range) => all.extend(range),
            None => {
                for one in spaced(item, part)?.into_iter().take(OF_A_CELL_MAX + 1) {
                    all.push(digits(one, part)?);
                }
            }
        }
        if all.len() > OF_A_CELL_MAX {
            return Err(RowError::TooManyPrefixesInCell {
                text: quoted(text),
                max: OF_A_CELL_MAX,
            });
        }
    }
    Ok(all)
}

/// Whether a code is followed by a list or a range in brackets. `(+1-264)` is only a prefix.
fn has_list_in_brackets(text: &str) -> bool {
    let mut groups = text
        .split('(')
        .skip(1)
        .map(|rest| rest.split(')').next().unwrap_or_default());
    !text.starts_with('(') && groups.any(|inner| inner.contains([',', ';', '|', '/', '-']))
}

/// The prefixes of a cell such as `7 (495-497, 499), 380 (44)`: each code is followed by its area codes.
fn with_area_lists(text: &str, part: Part) -> Result<Vec<String>, RowError> {
    let invalid = || RowError::NotAPrefix { text: quoted(text) };
    let is_list = text.contains([',', ';', '|', '/']);
    let mut all = Vec::new();
    for group in text.split_inclusive(')') {
        let (code, areas) = group
            .strip_suffix(')')
            .and_then(|rest| rest.split_once('('))
            .filter(|(_, areas)| !areas.contains('('))
            .ok_or_else(invalid)?;
        let code = digits(code.trim_matches([' ', ',', ';']), part)?;
        if !is_list {
            return dashed_pair(&code, areas, text, part).map(|prefix| vec![prefix]);
        }
        for area in list(areas, Part::Area)? {
            // A national zero is dialled from abroad only in some countries.
            if area.starts_with('0') && part != Part::Area {
                return Err(invalid());
            }
            all.push(format!("{code}{area}"));
        }
        if all.len() > OF_A_CELL_MAX {
            return Err(RowError::TooManyPrefixesInCell {
                text: quoted(text),
                max: OF_A_CELL_MAX,
            });
        }
    }
    Ok(all)
}

/// The prefix of a cell such as `49 (30-1234)`. One such as `1 (201-555)` may be a range too.
fn dashed_pair(code: &str, pair: &str, text: &str, part: Part) -> Result<String, RowError> {
    if let Some((first, last)) = pair.split_once('-')
        && first.trim().len() == last.trim().len()
        && first.trim() <= last.trim()
    {
        return Err(RowError::AmbiguousBrackets {
            text: quoted(text),
            range: quoted(&format!("{code}{} - {code}{}", first.trim(), last.trim())),
            prefix: quoted(&format!("{code}{}{}", first.trim(), last.trim())),
        });
    }
    digits(text, part)
}

/// The texts from `first` to `last`, which have equal lengths. `None` if they are more than `most`.
pub(crate) fn between(first: &str, last: &str, most: usize) -> Option<Vec<String>> {
    let from = first.parse::<u64>().ok()?;
    let to = last.parse::<u64>().ok()?;
    let width = first.len();
    (to.checked_sub(from)? < most as u64).then(|| {
        (from..=to)
            .map(|number| format!("{number:0width$}"))
            .collect()
    })
}

/// The prefixes of a range; `None` if the item is none, as `1-201` is not.
fn range(item: &str, part: Part) -> Result<Option<Vec<String>>, RowError> {
    let marks = [" to ", " bis ", " t/m ", "..", "~", " - ", "-"];
    let ends = marks
        .into_iter()
        .find_map(|mark| Some((item.split_once(mark)?, mark == "-")));
    if part == Part::Exchange {
        return Ok(None);
    }
    let Some(((first, last), is_dash)) = ends else {
        return Ok(None);
    };
    if is_dash
        && (last.contains('-') || first.contains(' ') != last.contains(' '))
        && part != Part::Area
    {
        return Ok(None);
    }
    let last_part = if last.trim_start().starts_with(['+', '0']) && first.starts_with(['+', '0']) {
        part
    } else {
        Part::Area
    };
    let first = digits(first.trim(), part)?;
    let last = digits(last.trim(), last_part)?;
    let is_ascending = first.len() == last.len() && first <= last;
    if is_dash && part == Part::Whole && first.len() <= 3 && !item.contains("-+") {
        if !is_ascending {
            return Ok(None);
        }
        return Err(RowError::AmbiguousDash {
            text: quoted(item),
            first,
            last,
        });
    }
    match (is_ascending, between(&first, &last, OF_A_CELL_MAX)) {
        (true, Some(all)) => Ok(Some(all)),
        (true, None) => Err(RowError::TooManyPrefixesInCell {
            text: quoted(item),
            max: OF_A_CELL_MAX,
        }),
        (false, _) if is_dash && part == Part::Origin && first == "1" => Ok(None),
        (false, _) => Err(RowError::InvalidPrefixRange { text: quoted(item) }),
    }
}

/// The prefixes of an item whose spaces separate either prefixes, or the parts of one.
fn spaced(item: &str, part: Part) -> Result<Vec<&str>, RowError> {
    let words: Vec<&str> = item.split_whitespace().collect();
    let [first, rest @ ..] = words.as_slice() else {
        return Ok(Vec::new());
    };
    let is_marked = |word: &str| word.starts_with('+') || word.starts_with("00");
    let is_list = match part {
        _ if rest.is_empty() || item.contains(char::is_alphabetic) => Some(false),
        Part::Exchange => Some(false),
        Part::Area => words
            .iter()
            .all(|word| word.len() == first.len())
            .then_some(true),
        _ if is_marked(first) => Some(rest.iter().all(|word| is_marked(word))),
        Part::Origin => Some(true),
        Part::Whole
            if rest
                .iter()
                .all(|word| word.len() > 2 && word.get(..2) == first.get(..2)) =>
        {
            Some(true)
        }
        Part::Whole => (first.len() <= 3).then_some(false),
    };
    match is_list {
        Some(true) => Ok(words),
        Some(false) => Ok(vec![item]),
        None => Err(RowError::AmbiguousSpace { text: quoted(item) }),
    }
}

fn digits(item: &str, part: Part) -> Result<String, RowError> {
    let bare = item
        .trim_start_matches(['^', '('])
        .trim_end_matches(".*")
        .trim_end_matches(['*', '%', 'x', 'X']);
    let has_plus = bare.starts_with('+');
    let digits: String = if is_digits(bare) {
        bare.to_owned()
    } else {
        bare.trim_start_matches('+')
            .replace("(0)", "")
            .replace([' ', '-', '(', ')'], "")
    };
    if !is_digits(&digits) {
        return Err(RowError::NotAPrefix { text: quoted(item) });
    }
    // A range or a list would repeat these digits in each of its prefixes.
    if digits.len() > 2 * DIGITS_MAX {
        return Err(RowError::PrefixTooLong {
            text: quoted(item),
            max: DIGITS_MAX,
        });
    }
    if matches!(part, Part::Area | Part::Exchange) {
        return Ok(digits);
    }
    let international = if has_plus {
        None
    } else {
        digits
            .strip_prefix("00")
            .or_else(|| digits.strip_prefix("011"))
    };
    match international.unwrap_or(&digits) {
        rest if rest.is_empty() || rest.starts_with('0') => {
            Err(RowError::NationalPrefix { text: quoted(item) })
        }
        rest if rest.len() == digits.len() => Ok(digits),
        rest => Ok(rest.to_owned()),
    }
}

/// Whether it may be one number with groups of thousands, such as `1,201,200`. The prefixes of a list share their first digit.
fn has_thousands(text: &str) -> bool {
    let Some((first, rest)) = text.split_once(',') else {
        return false;
    };
    is_digits(first)
        && first.len() <= 3
        && rest
            .split(',')
            .all(|group| group.len() == 3 && is_digits(group))
        && rest
            .split(',')
            .any(|group| group.get(..1) != first.get(..1))
}

/// E.164 §6.
pub(crate) const DIGITS_MAX: usize = 15;
const OF_A_CELL_MAX: usize = 10_000;
