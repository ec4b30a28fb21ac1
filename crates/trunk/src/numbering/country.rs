//! Countries by calling code and area code, and the lengths of their numbers. `build.rs` generates the tables.

/// The countries (ISO 3166) that a number may be in; several where they share a code, none for numbers of no
/// country (+800, satellites) and for codes that are not assigned. `digits` has no plus.
pub(crate) fn countries(digits: &str) -> &'static [&'static str] {
    // The longest assigned prefix decides: area codes are longer than the code that they divide.
    for length in (1..=CODE_DIGITS_MAX).rev() {
        let Some(prefix) = digits.get(..length) else {
            continue;
        };
        if let Ok(at) = CODES.binary_search_by(|(code, _)| (*code).cmp(prefix)) {
            return CODES.get(at).map_or(&[], |(_, countries)| countries);
        }
    }
    &[]
}

/// Whether any calling code is this country's.
pub fn is_country(iso: &str) -> bool {
    // Antarctica has no numbering plan of its own; released versions accept its code.
    iso == "AQ" || CODES.iter().any(|(_, countries)| countries.contains(&iso))
}

/// The calling code that equals `digits`, if there is one.
pub(crate) fn calling_code(digits: &str) -> Option<&'static str> {
    let at = CODES
        .binary_search_by(|(code, _)| (*code).cmp(digits))
        .ok()?;
    let (code, _) = CODES.get(at)?;
    // Longer entries under 1 and 7 are area codes within a shared calling code.
    let is_area = code.len() > 1 && code.starts_with(['1', '7']);
    (!is_area).then_some(code)
}

/// Whether an international number has a length that its country uses. `digits` has no plus.
///
/// One that was dialled without a plus may be a national number of another country, so it must also have a length of the
/// numbers that begin with the same digit.
pub fn has_possible_length(digits: &str, had_plus: bool) -> bool {
    let found = (1..=3).find_map(|length| {
        let (code, national) = digits.split_at_checked(length)?;
        let at = LENGTHS
            .binary_search_by(|(known, _)| (*known).cmp(code))
            .ok()?;
        let (_, by_digit) = LENGTHS.get(at)?;
        Some((by_digit, national))
    });
    let Some((by_digit, national)) = found else {
        return false;
    };
    let first = national
        .get(..1)
        .and_then(|first| first.parse::<usize>().ok());
    let lengths = match first {
        Some(first) if !had_plus => by_digit.get(first).copied().unwrap_or(0),
        _ => by_digit.iter().fold(0, |all, lengths| all | lengths),
    };
    lengths
        .checked_shr(national.len() as u32)
        .is_some_and(|bits| bits & 1 == 1)
}

/// Whether an international number can begin with a prefix: it has a country code, or the beginning of one.
pub fn may_begin_a_number(prefix: &str) -> bool {
    let digits = prefix.trim_start_matches('+');
    LENGTHS
        .iter()
        .any(|(code, _)| digits.starts_with(code) || code.starts_with(digits))
}

const CODE_DIGITS_MAX: usize = 4;

/// The countries of each calling code and area code, in the order of their text.
const CODES: &[(&str, &[&str])] = include!(concat!(env!("OUT_DIR"), "/countries.rs"));

/// For each calling code and first digit of a national number: a bit for each length that such a number can have.
const LENGTHS: &[(&str, [u32; 10])] = include!(concat!(env!("OUT_DIR"), "/lengths.rs"));

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_table_is_in_order() {
        assert!(CODES.windows(2).all(|pair| pair[0].0 < pair[1].0));
        assert!(CODES.iter().all(|(code, _)| code.len() <= CODE_DIGITS_MAX));
    }

    #[test]
    fn the_longest_code_decides() {
        let check =
            |digits: &str, expected: &[&str]| assert_eq!(countries(digits), expected, "{digits}");
        check("31201234567", &["NL"]);
        check("12066418000", &["US"]);
        check("16045551234", &["CA"]);
        check("18765551234", &["JM"]);
        check("18335551234", &["CA", "US"]);
        check("77172123456", &["KZ"]);
        check("74951234567", &["RU"]);
        check("80012345678", &[]);
        check("88216123456", &[]);
        check("", &[]);
        check("3", &[]);
    }

    /// ITU-T E.164: +31, +1 and +7 are countries' codes; +1 204 is Manitoba, +7 7 Kazakhstan, +800 no country.
    #[test]
    fn an_area_code_is_not_a_calling_code() {
        assert_eq!(
            ["31", "1", "7", "353"].map(calling_code),
            [Some("31"), Some("1"), Some("7"), Some("353")]
        );
        assert_eq!(
            ["1204", "77", "800", "3120", "", "x"].map(calling_code),
            [None; 6]
        );
    }

    /// ISO 3166: NL is the Netherlands, CA shares +1, XX is unassigned.
    #[test]
    fn a_country_needs_a_calling_code() {
        assert!(is_country("NL") && is_country("CA"));
        assert!(!is_country("XX") && !is_country("nl") && !is_country(""));
    }

    /// The national numbering plans: +1 has 10 digits, +41 has 9, +49 has 5 to 15 with extensions, +800 has 8. Dutch numbers of 8
    /// digits are service numbers, which do not begin with 2.
    #[test]
    fn a_number_has_a_length_of_its_country() {
        for number in [
            "12066418000",
            "41446681800",
            "31201234567",
            "4930123456",
            "493012345678901",
            "80032555939",
        ] {
            assert!(has_possible_length(number, false), "{number}");
        }
        for number in [
            "1206641800",
            "120664180000",
            "4155551234",
            "2105551234",
            "1",
            "",
        ] {
            assert!(!has_possible_length(number, true), "{number}");
        }
        assert_eq!(
            [true, false].map(|had_plus| has_possible_length("3120202020", had_plus)),
            [true, false]
        );
    }
}
