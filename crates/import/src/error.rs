//! The errors of an import. Where an option can resolve one, its message names that option.

#![allow(missing_docs)] // The message of a variant documents it and its fields.

use std::fmt::Display;

use thiserror::Error;
use trunk::UnitPrice;

use crate::cell::Quoted;

/// Why a file as a whole is not imported.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum ReadError {
    /// Its format is unknown, or it exceeds a limit.
    #[error(transparent)]
    File(#[from] FileError),
    /// An option is invalid.
    #[error(transparent)]
    Option(#[from] OptionError),
    /// The headings of the price columns contradict each other.
    #[error(transparent)]
    Headings(#[from] RowError),
    #[error("the file is empty")]
    EmptyFile,
    #[error("several sheets have a table, {sheets}: choose one with --sheet")]
    SeveralTables { sheets: String },
    #[error(
        "no column has the role {role}: name one with --column {role}=COLUMN, by its heading or \
         its letter{}",
        if *role == "prefix" { ". For a prefix in two columns, name country_code and area_code" } else { "" }
    )]
    MissingRole { role: &'static str },
    #[error("both {first} and {second} may be {role}: choose with --column {role}={letter}")]
    AmbiguousRole {
        first: String,
        second: String,
        role: String,
        letter: String,
    },
    #[error("{column} has no numbers: name their column with --column entry=COLUMN")]
    NoEntries { column: String },
    #[error("both {first} and {second} have numbers: choose with --column entry={letter}")]
    AmbiguousEntryColumn {
        first: String,
        second: String,
        letter: String,
    },
    #[error("the file has no rows with numbers")]
    NoNumbers,
    #[error("the file has no rows with agents")]
    NoAgents,
    #[error("the file has more than {max} agents: import it in parts")]
    TooManyAgents { max: usize },
    #[error("the file has more than {max} numbers: import it in parts")]
    TooManyNumbers { max: usize },
    #[error(
        "{column} may have North American numbers without their 1: decide with --country US, or \
         name their country"
    )]
    MaybeNorthAmerican { column: String },
    #[error(
        "the file's prices are in {in_file}, and --currency is {given}: prices are not \
         converted"
    )]
    CurrencyMismatch { in_file: String, given: String },
    #[error(
        "{note}, and rows without their own would get {increments}: decide with --increments, \
         or for some countries with --country-increments PREFIX=FIRST/NEXT"
    )]
    NoteContradictsIncrements { note: String, increments: String },
    #[error("{note}, and the tariff's last import had {increments}: decide with --increments")]
    NoteContradictsKeptIncrements { note: String, increments: String },
    #[error("{note}, and the tariff's last import had {unit}: decide with --unit")]
    NoteContradictsKeptUnit { note: String, unit: String },
    #[error(
        "{column} has area codes: give their country code with --country-code, or \
         --country-code none if they include it"
    )]
    AreaCodesOnly { column: String },
    #[error(
        "{column} may have NPA-NXX codes without their 1: decide with --country-code 1 or \
         --country-code none"
    )]
    MaybeNpaNxx { column: String },
    #[error(
        "{column} may include the country code or follow it: decide with --column \
         prefix={letter} or --column area_code={letter}"
    )]
    AmbiguousPrefixColumn { column: String, letter: String },
    #[error(
        "{area} may follow the codes in {prefix}, or be a part of them: decide with --column \
         country_code={letter} or --column prefix={letter}"
    )]
    AmbiguousAreaColumn {
        area: String,
        prefix: String,
        letter: String,
    },
    #[error(
        "the median price of a minute would be {median} {currency}, and {expected}: decide with \
         --unit cents, --unit per-second, or --unit whole if it is right"
    )]
    UnusualMedian {
        median: UnitPrice,
        currency: String,
        expected: String,
    },
    #[error("the file has no rows with rates")]
    NoRates,
    #[error("the title {title}: {cause}, or give the date with --effective")]
    InvalidTitleDate { title: Quoted, cause: RowError },
    #[error("{note} may say when the rates begin: decide with --effective DATE or --effective now")]
    NoteMayGiveStart { note: String },
    #[error("{text} names a time zone: give it with --time-zone, such as Europe/Berlin or UTC+1")]
    NamedTimeZone { text: Quoted },
    #[error("{text} may begin with its year: decide with --date-order ymd, dmy or mdy")]
    MaybeYearFirst { text: Quoted },
    #[error(
        "the prices in {first} and {second} are for different times: convert them to prices of a minute"
    )]
    DifferentPeriods { first: String, second: String },
    #[error(
        "the deck has more than {max} rates, with eight origins counted as one: import it in \
         parts"
    )]
    TooManyRates { max: usize },
    #[error("{column} may be in pence or in pounds: decide with --unit cents or --unit whole")]
    PenceOrPounds { column: String },
    #[error("{column} may have prices of a second: decide with --unit per-second or --unit whole")]
    MaybePerSecond { column: String },
    #[error("{note}: decide with --unit per-second or --unit whole")]
    NoteSuggestsPerSecond { note: String },
    #[error("{column} may be in cents like {other}: decide with --unit cents or --unit whole")]
    MaybeInCents { column: String, other: String },
    #[error("{note}: decide with --unit cents or --unit whole")]
    NoteSuggestsCents { note: String },
    #[error("{column} {what}{choices}")]
    UnusedColumn {
        column: String,
        what: &'static str,
        choices: String,
    },
    #[error(
        "{column} has flags: give the column a role with --column enabled={letter}, \
         blocked={letter} or ignore={letter}"
    )]
    StatusWithFlags { column: String, letter: String },
    #[error("{}", lines(.0))]
    Several(Vec<ReadError>),
    #[error(transparent)]
    Merge(#[from] MergeError),
    #[error("{cause}; {what} with {options}")]
    ProposedRoles {
        cause: String,
        what: String,
        options: String,
    },
    #[error(
        "{row}: {cause}. Its rates would get the increments {general} of all others: give theirs with \
         --country-increments PREFIX=FIRST/NEXT, or leave the sheet out with {ignore}"
    )]
    UnplacedIncrements {
        row: String,
        cause: Box<RowError>,
        general: String,
        ignore: String,
    },
    #[error("{note} gives some calls another price: {remedy}, or leave it out with {ignore}")]
    NoteGivesOtherPrice {
        note: String,
        remedy: &'static str,
        ignore: String,
    },
    #[error("{note} names a charge: add it with {option}, or leave it out with {ignore}")]
    NoteNamesCharge {
        note: String,
        option: String,
        ignore: String,
    },
    #[error(
        "{note} calls the file an amendment, and it would remove {removed} of the tariff's {all} \
         prefixes: decide with --amend or --replace"
    )]
    MayBeAmendment {
        note: String,
        removed: usize,
        all: usize,
    },
    #[error(
        "the sheet {sheet} has {subject} that can't be applied ({cause}): correct that, or leave \
         the sheet out with {ignore}"
    )]
    UnclearSheet {
        sheet: Quoted,
        subject: &'static str,
        cause: Box<ReadError>,
        ignore: String,
    },
    #[error(
        "the file states the increments {in_file}, and the tariff's last import had {saved}: decide with {option}"
    )]
    SavedIncrementsDiffer {
        option: &'static str,
        in_file: String,
        saved: String,
    },
    #[error("line {line}: {cause}")]
    BadLine { line: u32, cause: RowError },
    #[error("the terms outside the table concern too many rates: import the deck in parts")]
    TooManyTerms,
    #[error(
        "{note} withdraws codes that have a price: give them rows with that status, or leave it out with {ignore}"
    )]
    NoteWithdrawsCodes { note: String, ignore: String },
    #[error("{column} may hold {what}: decide with --column {role}={letter} or ignore={letter}")]
    MaybePartOfNumber {
        column: String,
        what: &'static str,
        role: &'static str,
        letter: String,
    },
    #[error(
        "all numbers in {column} are too short for their country: name the column of their area \
         codes with --column area_code=COLUMN, or end prefixes with *"
    )]
    EntriesTooShort { column: String },
}

fn lines(doubts: &[ReadError]) -> String {
    let lines: Vec<String> = doubts.iter().map(ToString::to_string).collect();
    lines.join("\n")
}

/// Why the bytes of a file can't be read as sheets of cells.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum FileError {
    /// The memory budget is exhausted, with the reason that [`Reserve`](crate::Reserve) gave.
    #[error("{0}")]
    Memory(String),
    /// The CSV parser failed.
    #[error(transparent)]
    Csv(#[from] csv::Error),
    #[error("the file is larger than {mib_max} MiB when it is unpacked: import it in parts")]
    UnpackedTooLarge { mib_max: usize },
    #[error("the file has more than {max} rows: import it in parts")]
    TooManyRows { max: usize },
    #[error(
        "the file's cells, the empty ones too, take more than {mib_max} MiB of memory: remove \
         unused columns, or import it in parts"
    )]
    CellsTooLarge { mib_max: usize },
    #[error("the file is not text, XLSX or zip: save it as CSV or XLSX")]
    NotText,
    #[error("--separator takes one character or `tab`, not {separator}")]
    InvalidSeparator { separator: Quoted },
    #[error("--encoding {label} is unknown: use a name such as windows-1252")]
    UnknownEncoding { label: Quoted },
    #[error("line {line} is not in {encoding}: name the encoding with --encoding")]
    WrongEncoding { line: usize, encoding: &'static str },
    #[error(
        "line {line}: the row is longer than {mib_max} MiB: remove its empty cells, or split it"
    )]
    RowTooLong { line: usize, mib_max: usize },
    #[error(
        "line {line}: a quote opens a cell, and no quote closes it before a separator or the \
         end of a line"
    )]
    UnclosedQuote { line: usize },
    #[error("this is {what}")]
    Unsupported { what: &'static str },
    #[error("the archive has more than {max} files: pack only those to import")]
    TooManyMembers { max: usize },
    #[error("this is an XLSB or ODS workbook: save it as XLSX or CSV")]
    XlsbOrOds,
    #[error("this is an archive inside an archive: unpack it")]
    NestedArchive,
    #[error("{name}: {cause}")]
    Member { name: Quoted, cause: Box<FileError> },
    #[error("the archive has no CSV or XLSX file")]
    EmptyArchive,
    #[error(
        "the archive or workbook can't be unpacked ({cause}): it is damaged, incomplete or has \
         a password"
    )]
    DamagedArchive { cause: String },
    #[error("the workbook has more than {max} sheets")]
    TooManySheets { max: usize },
    #[error("the workbook can't be read ({cause}): save it again as XLSX or CSV")]
    DamagedWorkbook { cause: String },
    #[error(
        "the workbook's part {name} has a text above {mib_max} MiB, or is nested too deeply: \
         save it again as XLSX or CSV"
    )]
    WorkbookPartTooLarge { name: Quoted, mib_max: u64 },
    #[error(
        "this is the Rates.csv of CGRateS, which has no prefixes: import a zip archive that \
         also has Destinations.csv and DestinationRates.csv"
    )]
    CgratesRatesAlone,
    #[error("the archive has several tariff plans, {first} and {second}: pack one of them")]
    SeveralTariffPlans { first: Quoted, second: Quoted },
    #[error("the tariff plan's {file} lacks {id}")]
    MissingInTariffPlan { file: String, id: Quoted },
}

/// Why an option of an import is invalid.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum OptionError {
    #[error("{option} {text}: write NAME=VALUE")]
    NotAPair { option: String, text: Quoted },
    #[error("{option} takes one of {choices}, not {text}")]
    InvalidChoice {
        option: String,
        choices: String,
        text: Quoted,
    },
    #[error("--column: {role} is not a role; the roles are {roles}")]
    UnknownRole { role: Quoted, roles: String },
    #[error("--sheet {sheet}: the file has {sheets}")]
    UnknownSheet { sheet: Quoted, sheets: String },
    #[error("--column {role}={column}: there is no such column")]
    UnknownColumn { role: String, column: String },
    #[error("--time-zone {name} is unknown: use a name such as Europe/Berlin")]
    UnknownTimeZone { name: Quoted },
    #[error("--country {country} is not an ISO 3166 country code such as NL or GB")]
    UnknownCountry { country: Quoted },
    #[error("{option}: {cause}")]
    InvalidValue {
        option: &'static str,
        cause: RowError,
    },
    #[error("--currency {currency} is not an ISO 4217 code such as EUR")]
    InvalidCurrency { currency: Quoted },
    #[error("--country-code {code} is not a country code such as 1 or 49")]
    InvalidCountryCode { code: Quoted },
    #[error("--origin-group {name}: {cause}")]
    InvalidOriginGroup { name: String, cause: RowError },
    #[error("--origin-group: the groups have more than {max} prefixes")]
    OriginGroupsTooLarge { max: usize },
    #[error("--column: give the price for all other callers as per_minute={letter}")]
    PriceOfOtherCallers { letter: String },
}

/// Why a row, or one of its cells, is bad. The other rows are still read.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum RowError {
    #[error(
        "the row has {cells} cells and the header {headings}: put a value that contains the \
         separator in quotes"
    )]
    TooManyCells { cells: usize, headings: usize },
    #[error("{text} is neither true nor false")]
    NotABoolean { text: Quoted },
    #[error(
        "{text} has lost digits in a spreadsheet: format the column as text, and enter the \
         number again"
    )]
    DigitsLost { text: Quoted },
    #[error("{text} is not a date: write one such as 2027-01-31 or 31.01.2027")]
    NotADate { text: Quoted },
    #[error("{text} has an unknown time zone: name it with --time-zone")]
    UnknownTimeZone { text: Quoted },
    #[error(
        "{text} may have the day or the month first: decide with --date-order dmy or \
         --date-order mdy"
    )]
    AmbiguousDate { text: Quoted },
    #[error("{text} is not a price")]
    NotAPrice { text: Quoted },
    #[error("{text} is negative")]
    NegativePrice { text: Quoted },
    #[error("{text} is too large for a price")]
    PriceTooLarge { text: Quoted },
    #[error(
        "{text} may have decimals or thousands: decide with --decimal point or --decimal comma"
    )]
    AmbiguousDecimal { text: Quoted },
    #[error("the number is missing")]
    MissingNumber,
    #[error("{text} is not a range: its ends need equal lengths, the lower one first")]
    InvalidNumberRange { text: Quoted },
    #[error("{text} is not a telephone number")]
    NotANumber { text: Quoted },
    #[error("{text} is not a telephone number: it needs a country code and 7 to 15 digits")]
    InvalidE164 { text: Quoted },
    #[error("{text} has no country code: name the country of national numbers with --country")]
    NationalNumber { text: Quoted },
    #[error("{text} is not a number of its country, and has no country code")]
    InvalidNationalNumber { text: Quoted },
    #[error("{text} is not a quantity of numbers")]
    NotAQuantity { text: Quoted },
    #[error("the row has {numbers} numbers, and its quantity is {quantity}")]
    WrongQuantity { numbers: usize, quantity: u32 },
    #[error("{text} has more than {max} numbers")]
    TooManyNumbers { text: Quoted, max: usize },
    #[error("{text} is not a prefix")]
    NotAPrefix { text: Quoted },
    #[error(
        "{text} may be one prefix or several: format the column as text, or write `, ` between \
         prefixes"
    )]
    PrefixWithThousands { text: Quoted },
    #[error("{text} has more than {max} prefixes")]
    TooManyPrefixesInCell { text: Quoted, max: usize },
    #[error("{text} may be a range or one prefix: write {range} or {prefix}")]
    AmbiguousBrackets {
        text: Quoted,
        range: Quoted,
        prefix: Quoted,
    },
    #[error("{text} may be a range or one prefix: write `{first} - {last}` or `{first}{last}`")]
    AmbiguousDash {
        text: Quoted,
        first: String,
        last: String,
    },
    #[error("{text} is not a range: write both ends in full, the lower one first")]
    InvalidPrefixRange { text: Quoted },
    #[error("{text} may be one prefix or several: write commas between prefixes")]
    AmbiguousSpace { text: Quoted },
    #[error("{text} has more than {max} digits")]
    PrefixTooLong { text: Quoted, max: usize },
    #[error("{text} has no country code: if the deck is national, name it with --country-code")]
    NationalPrefix { text: Quoted },
    #[error("a spreadsheet has cut digits off {text}: format the column as text")]
    DigitsCut { text: Quoted },
    #[error("{text} is a second entry: write one on each line")]
    SecondEntry { text: Quoted },
    #[error("column {letter} has no number")]
    MissingEntry { letter: String },
    #[error("{text} is a date: name the column of numbers with --column entry=COLUMN")]
    EntryIsDate { text: Quoted },
    #[error("{reason}")]
    InvalidEntry { reason: String },
    #[error("{number} is also in line {line}, with other values")]
    DuplicateNumber { number: String, line: u32 },
    #[error("{number} is not a number of {country}: write it with a plus")]
    NumberOfOtherCountry { number: Quoted, country: Quoted },
    #[error("the country {country} is unknown: write its ISO 3166 code, or name it with --country")]
    UnknownCountry { country: Quoted },
    #[error(
        "{name} has several trunks, such as {first} and {second}: name the trunk in a column \
         `trunk`"
    )]
    SeveralTrunks {
        name: Quoted,
        first: String,
        second: String,
    },
    #[error("{name} is neither a trunk nor a tenant with a trunk")]
    UnknownTrunk { name: Quoted },
    #[error("NPA-NXX codes can't have their range's end in another column")]
    ExchangeWithRangeEnd,
    #[error("the prefix is missing")]
    MissingPrefix,
    #[error(
        "the origin {text} is a name: give its prefixes with --origin-group '{group}=PREFIXES'"
    )]
    NamedOrigin { text: Quoted, group: String },
    #[error("the country code is missing")]
    MissingCountryCode,
    #[error("the row has several country codes")]
    SeveralCountryCodes,
    #[error("{text} is not an area code")]
    NotAnAreaCode { text: Quoted },
    #[error("{text} is not an NPA or NPA-NXX")]
    NotAnNpa { text: Quoted },
    #[error("the row has more than {max} prefixes")]
    TooManyPrefixesInRow { max: usize },
    #[error(
        "{prefix}{from} has another rate in line {line}: decide with --duplicates first, last, \
         highest or lowest"
    )]
    DuplicateRate {
        prefix: String,
        from: String,
        line: u32,
    },
    #[error("{text} is not a pair of increments such as 60/1")]
    NotIncrements { text: Quoted },
    #[error(
        "{text} is not a pair of increments such as 60/1; a spreadsheet has turned it into a \
         date: format the column as text"
    )]
    IncrementsAsDate { text: Quoted },
    #[error(
        "the row has a first increment and no further one: give it with --increments \
         {first}/SECONDS"
    )]
    MissingNextIncrement { first: u32 },
    #[error("{text} is not an increment of 1 to {seconds_max} seconds")]
    NotAnIncrement { text: Quoted, seconds_max: u32 },
    #[error("a price of a call can't depend on the jurisdiction or the duration")]
    VaryingCallPrice,
    #[error("{text} is not a currency such as EUR")]
    NotACurrency { text: Quoted },
    #[error("the row has more cells than the header: put the price `{whole},{decimals}` in quotes")]
    SplitPrice { whole: String, decimals: String },
    #[error("{column} may be in cents like the price: decide with --unit cents or --unit whole")]
    MaybeInCents { column: String },
    #[error("{text} is in whole units, and its heading or row says cents: correct one")]
    WholeUnitsAmongCents { text: Quoted },
    #[error("this price is in {currency}, and those before it are in {earlier}")]
    MixedCurrencies { currency: String, earlier: String },
    #[error("the first increment has its own price, and no length: give it with --increments")]
    FirstPriceWithoutLength,
    #[error(
        "a tariff can't have {first} for the first increment and {next} for the others: choose \
         one price with --column per_minute=COLUMN, and ignore the other"
    )]
    UnsupportedSteps { first: UnitPrice, next: UnitPrice },
    #[error("{price} is too large for a price")]
    ScaledPriceTooLarge { price: UnitPrice },
    #[error("an incoming rate can't be blocked")]
    BlockedIncoming,
    #[error("the price is missing: write 0 if calls are free, or `blocked`")]
    MissingPrice,
    #[error("the rate ends before it begins")]
    EndBeforeStart,
    #[error(
        "the remark {text} may be a state: decide with --column status={letter} or --column \
         comment={letter}"
    )]
    RemarkMayBeStatus { text: Quoted, letter: String },
    #[error(
        "the status {text} is unclear: write `blocked` or `deleted`, or take the column as \
         remarks with --column comment={letter}"
    )]
    UnclearStatus { text: Quoted, letter: String },
    #[error("{text} is not a direction: write inbound or outbound")]
    NotADirection { text: Quoted },
    #[error(
        "{text} is not a unit for this price, such as `per minute`, `60s` or `per call`: \
         --column ignore={letter} leaves the column out"
    )]
    NotAUnit { text: Quoted, letter: String },
    #[error("{text} can't be the name of a schedule")]
    NotASchedule { text: Quoted },
    #[error("the deck has more than {max} time bands")]
    TooManyBands { max: usize },
    #[error("it has a start or an end of its own")]
    DatedTerm,
    #[error("no column is headed `Increments`, or `First increment` and `Next increment`")]
    UnheadedIncrements,
    #[error("the deck has no destination {text}")]
    UnknownDestination { text: Quoted },
    #[error("the surcharge states no unit, and the prices are not in whole units for a minute")]
    SurchargeWithoutUnit,
    #[error("a note gives the surcharges another unit than their heading")]
    UnitInNote,
    #[error("the code may be that of the origin, and not of a destination")]
    CodeOfOrigin,
    #[error("the origin is missing")]
    MissingOrigin,
    #[error("the same calls already have another value")]
    ContradictingTerm,
    #[error("{prefix} also has a price in the deck")]
    AlsoPriced { prefix: String },
    #[error("{column} may not be a surcharge for a minute")]
    NotASurcharge { column: String },
    #[error("{column} has no clear role")]
    UnclearColumn { column: String },
}

impl RowError {
    /// Wraps the reason for which a block list rejects an entry.
    pub(crate) fn invalid_entry(reason: impl Display) -> RowError {
        RowError::InvalidEntry {
            reason: reason.to_string(),
        }
    }
}

/// Why a deck can't be merged into a tariff.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum MergeError {
    #[error("--tariff {name}: {reason}")]
    InvalidName { name: Quoted, reason: String },
    #[error(
        "the deck is in {deck}, and the tariff in {tariff}: import it into another tariff, or \
         replace all rates at once with --currency, also those of the other direction and those \
         without a plus"
    )]
    OtherCurrency { deck: String, tariff: String },
    #[error("`$` may be any dollar: name the currency with --currency")]
    AmbiguousDollar,
    #[error("the file names no currency: give it with --currency")]
    NoCurrency,
    #[error("{prefix} would have more than {max} rates")]
    TooManyRates { prefix: String, max: usize },
}
