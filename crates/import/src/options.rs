//! The options of an import. They are the query parameters of its route.

use serde::Deserialize;
use utoipa::ToSchema;

use crate::error::OptionError;

/// How a rate deck is imported.
#[derive(Debug, Clone, Default, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct RateOptions {
    /// The tariff that gets the rates; it is created if it does not exist. Required
    pub tariff: String,
    /// ISO 4217; left out: that of the file, or of the tariff
    pub currency: Option<String>,
    /// Keep the rates of prefixes that the deck does not list; `false` removes them even if it calls itself an amendment
    pub amend: bool,
    /// Whether `amend` was given as `false`, and not left out
    #[serde(skip)]
    pub replace: bool,
    /// Let the deck replace and remove hand-made blocks too
    pub unblock: bool,
    /// Report what would change, and change nothing
    pub dry_run: bool,
    /// Import the good rows of a file that has bad ones
    pub skip_bad_rows: bool,
    /// Roles of columns, by heading or letter: `prefix=A,per_minute=New rate,ignore=F`
    pub columns: Option<String>,
    /// The sheet of a workbook, or the member of an archive
    pub sheet: Option<String>,
    /// The character between cells, or `tab`
    pub separator: Option<String>,
    /// The encoding of a CSV file, such as windows-1252
    pub encoding: Option<String>,
    /// The decimal separator: point or comma
    pub decimal: Option<String>,
    /// The unit of prices that state none: whole (units of the currency, for a minute), cents or per-second
    pub unit: Option<String>,
    /// The order in dates such as 01/02/27: dmy, mdy or ymd
    pub date_order: Option<String>,
    /// The IANA time zone of times that name none; left out: UTC
    pub time_zone: Option<String>,
    /// When rows without a date take effect: a date, a time or `now`
    pub effective: Option<String>,
    /// The increments of rows without any, such as 60/1
    pub increments: Option<String>,
    /// The country code that the prefixes lack, such as 1; `none` if they have it
    pub country_code: Option<String>,
    /// The prefixes of origins that the deck names by a word: `Zone 1=41 44,Zone 2=90`
    pub origin_groups: Option<String>,
    /// The increments of some prefixes' rows without any: `52=60/60,55=30/6`
    pub country_increments: Option<String>,
    /// What some callers pay more for a minute: `non-EEA=0.1,90 to 49 43=0.2`
    pub surcharges: Option<String>,
    /// The minimum charge of rows without one
    pub minimum: Option<String>,
    /// The set-up fee of rows without one
    pub setup: Option<String>,
    /// Sheets and lines of notes that do not apply: `Surcharges,7,Cover:3`
    pub ignore: Option<String>,
    /// Which of several rows with the same prefix, origins and date applies: first, last, highest or lowest
    pub duplicates: Option<String>,
    /// What becomes of a prefix's prices by origin or time band if an amendment has none: keep or remove; left out: they stay, with a warning
    pub other_prices: Option<String>,
    /// Neither use nor keep the options of the tariff's last import
    pub forget_options: bool,
}

/// How a list of numbers is imported.
#[derive(Debug, Clone, Default, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct NumberOptions {
    /// The country of numbers in national form (ISO 3166), such as NL
    pub country: Option<String>,
    /// The trunk of rows that name none
    pub trunk: Option<String>,
    /// Report what would change, and change nothing
    pub dry_run: bool,
    /// Import the good rows of a file that has bad ones
    pub skip_bad_rows: bool,
    /// Roles of columns, by heading or letter: `e164=A,trunk=Account,ignore=F`
    pub columns: Option<String>,
    /// The sheet of a workbook, or the member of an archive
    pub sheet: Option<String>,
    /// The character between cells, or `tab`
    pub separator: Option<String>,
    /// The encoding of a CSV file, such as windows-1252
    pub encoding: Option<String>,
}

/// The options of an import of agents.
#[derive(Debug, Clone, Default, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct AgentOptions {
    /// The trunk of new agents whose rows name none. Default: a tenant's only trunk
    pub trunk: Option<String>,
    /// The group of new agents whose rows name none
    pub group: Option<String>,
    /// The IANA time zone of new agents whose rows name none. Default: UTC
    pub time_zone: Option<String>,
    /// Report what would change, and change nothing
    pub dry_run: bool,
    /// Import the good rows of a file that has bad ones
    pub skip_bad_rows: bool,
    /// Roles of columns, by heading or letter: `name=A,target=Phone,ignore=F`
    pub columns: Option<String>,
    /// The sheet of a workbook, or the member of an archive
    pub sheet: Option<String>,
    /// The character between cells, or `tab`
    pub separator: Option<String>,
    /// The encoding of a CSV file, such as windows-1252
    pub encoding: Option<String>,
}

/// How a block list is read.
#[derive(Debug, Clone, Default)]
pub struct BlocklistOptions {
    /// For entries without a plus: `+31`, or `+` if they have their country code.
    pub country_code: Option<String>,
    /// Roles of columns, as `entry=B,area_code=A`.
    pub columns: Option<String>,
    /// The sheet of a workbook, or the member of an archive.
    pub sheet: Option<String>,
    /// The character between cells, or `tab`.
    pub separator: Option<String>,
    /// The encoding of a CSV file.
    pub encoding: Option<String>,
}

/// The options that say where the table is.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Layout<'a> {
    pub(crate) columns: Option<&'a str>,
    pub(crate) sheet: Option<&'a str>,
    pub(crate) separator: Option<&'a str>,
    pub(crate) encoding: Option<&'a str>,
    /// Whether each line of a text is a row, even if it leaves a quote open.
    pub(crate) has_row_per_line: fn(&str) -> bool,
}

impl RateOptions {
    pub(crate) fn layout(&self) -> Layout<'_> {
        Layout {
            columns: self.columns.as_deref(),
            sheet: self.sheet.as_deref(),
            separator: self.separator.as_deref(),
            encoding: self.encoding.as_deref(),
            has_row_per_line: |_| false,
        }
    }
}

impl NumberOptions {
    pub(crate) fn layout(&self) -> Layout<'_> {
        Layout {
            columns: self.columns.as_deref(),
            sheet: self.sheet.as_deref(),
            separator: self.separator.as_deref(),
            encoding: self.encoding.as_deref(),
            has_row_per_line: |_| false,
        }
    }
}

impl AgentOptions {
    pub(crate) fn layout(&self) -> Layout<'_> {
        Layout {
            columns: self.columns.as_deref(),
            sheet: self.sheet.as_deref(),
            separator: self.separator.as_deref(),
            encoding: self.encoding.as_deref(),
            has_row_per_line: |_| false,
        }
    }
}

impl BlocklistOptions {
    pub(crate) fn layout(&self) -> Layout<'_> {
        Layout {
            columns: self.columns.as_deref(),
            sheet: self.sheet.as_deref(),
            separator: self.separator.as_deref(),
            encoding: self.encoding.as_deref(),
            has_row_per_line: |_| false,
        }
    }
}

/// The pairs of `a=1,b=2`. A value may contain commas.
pub(crate) fn pairs(
    option: &str,
    text: Option<&str>,
) -> Result<Vec<(String, String)>, OptionError> {
    let mut pairs: Vec<(String, String)> = Vec::new();
    for part in text
        .into_iter()
        .flat_map(|text| text.split(','))
        .filter(|part| !part.is_empty())
    {
        match (part.split_once('='), pairs.last_mut()) {
            (Some((key, value)), _) => pairs.push((key.trim().to_owned(), value.trim().to_owned())),
            (None, Some((_, value))) => value.extend([",", part]),
            (None, None) => {
                return Err(OptionError::NotAPair {
                    option: option.to_owned(),
                    text: crate::cell::quoted(part),
                });
            }
        }
    }
    Ok(pairs)
}

/// The value of an option that takes one of some words.
pub(crate) fn choice<T: Copy>(
    option: &str,
    text: Option<&str>,
    words: &[(&str, T)],
) -> Result<Option<T>, OptionError> {
    let Some(text) = text else { return Ok(None) };
    match words
        .iter()
        .find(|(word, _)| word.eq_ignore_ascii_case(text))
    {
        Some((_, value)) => Ok(Some(*value)),
        None => {
            let words: Vec<&str> = words.iter().map(|(word, _)| *word).collect();
            Err(OptionError::InvalidChoice {
                option: option.to_owned(),
                choices: words.join(", "),
                text: crate::cell::quoted(text),
            })
        }
    }
}
