//! The table in a file: its sheet, its header, the role of each column, and its data rows.

use std::collections::BTreeSet;

use crate::cell::{self, clipped, quoted};
use crate::error::{FileError, OptionError, ReadError, RowError};
use crate::options::{self, Layout};
use crate::reading::{ColumnRole, Reading};
use crate::sheet::{COLUMNS_MAX, Row, Sheet};
use crate::{Progress, Reserve, source, workbook};

/// The columns that one kind of file can have.
pub(crate) struct Vocabulary<'a> {
    /// All roles. A heading that equals a role has that role.
    pub(crate) roles: Vec<&'a str>,
    /// The beginnings of roles that end in a name. Only the user gives those.
    pub(crate) families: &'static [&'static str],
    /// The role of another heading, and its rank: of two columns, that of the lower rank gets the role.
    pub(crate) role_of: fn(&str) -> Option<(&'static str, u8)>,
    /// Roles that several columns may have.
    pub(crate) repeatable: &'static [&'static str],
    /// A table needs one role of each of these lists.
    pub(crate) needed: &'static [&'static [&'static str]],
    /// Corrects the roles by the values of the columns.
    pub(crate) refine: fn(&mut Table) -> Result<(), ReadError>,
    /// Makes whole tables of sheets that refer to each other.
    pub(crate) join: Option<Join>,
}

type Join = fn(Vec<Sheet>, Reserve<'_>) -> Result<Vec<Sheet>, FileError>;

/// A sheet whose columns have roles.
#[derive(Debug)]
pub(crate) struct Table {
    sheet: Sheet,
    /// The index of the header row.
    header: Option<usize>,
    columns: Vec<Column>,
    /// The name of the layout, if the roles are not from headings.
    layout: Option<&'static str>,
    /// What is unclear about its roles.
    pub(crate) doubt: Option<ReadError>,
    /// The file's other sheets, without the roles that the user gave.
    pub(crate) others: Vec<Table>,
}

#[derive(Debug, Clone, Default)]
struct Column {
    heading: String,
    role: Option<String>,
    rank: u8,
    is_given: bool,
    /// Whether the layout says that it needs no role.
    is_known: bool,
}

/// Roles that the user gave, each with its column.
type Given = [(String, String)];

impl Table {
    /// Warns of the other sheets that are more than a cover letter.
    pub(crate) fn warn_of_others(&self, reading: &mut Reading) {
        for other in self
            .others
            .iter()
            .filter(|other| other.sheet.len() > NOTE_ROWS_MAX)
        {
            let name = quoted(other.name());
            let rows = other.sheet.len();
            reading.warn(&format!("the sheet {name} with {rows} rows is not read"));
        }
    }

    /// Finds the one table of a file. The caller must report its `doubt`.
    pub(crate) fn search(
        bytes: &[u8],
        layout: Layout<'_>,
        vocabulary: &Vocabulary<'_>,
        reading: &mut Reading,
        reserve: Reserve<'_>,
    ) -> Result<Table, ReadError> {
        reading.roles = vocabulary
            .roles
            .iter()
            .chain(&[IGNORE])
            .map(|role| (*role).to_owned())
            .collect();
        let given = options::pairs("--column", layout.columns)?;
        for (role, _) in &given {
            if vocabulary
                .families
                .iter()
                .any(|family| role.starts_with(family))
            {
                reading.offer_role(role);
            }
        }
        if let Some((role, _)) = given.iter().find(|(role, _)| !reading.roles.contains(role)) {
            return Err(OptionError::UnknownRole {
                role: quoted(role),
                roles: reading.roles.join(", "),
            }
            .into());
        }
        let count_headings =
            |sheet: &Sheet| header(sheet, &given, vocabulary).map_or(0, |(_, known)| known);
        let mut sheets = source::sheets(bytes, layout, &count_headings, reserve)?;
        sheets.retain(|sheet| sheet.len() > 0);
        if let Some(join) = vocabulary.join {
            sheets = join(sheets, reserve)?;
        }
        reading.sheets = sheets
            .iter()
            .map(|sheet| sheet.name().to_owned())
            .filter(|name| !name.is_empty())
            .collect();
        let mut others = Vec::new();
        if !sheets.is_empty()
            && let Some(wanted) = layout.sheet
        {
            let wanted_lower = wanted.to_lowercase();
            others
                .extend(sheets.extract_if(.., |sheet| sheet.name().to_lowercase() != wanted_lower));
            if sheets.is_empty() {
                return Err(OptionError::UnknownSheet {
                    sheet: quoted(wanted),
                    sheets: listed(&reading.sheets),
                }
                .into());
            }
        }
        let mut tables: Vec<Table> = sheets
            .into_iter()
            .map(|sheet| Table::of(sheet, &given, vocabulary))
            .collect();
        let is_candidate = |table: &Table| table.missing(vocabulary).is_none();
        let candidates = tables.iter().filter(|table| is_candidate(table));
        let names: Vec<String> = candidates
            .map(|table| table.sheet.name().to_owned())
            .collect();
        if names.len() > 1 {
            return Err(ReadError::SeveralTables {
                sheets: listed(&names),
            });
        }
        tables.sort_by_key(|table| {
            (
                is_candidate(table),
                table
                    .columns
                    .iter()
                    .filter(|column| column.role.is_some())
                    .count(),
                table.sheet.len(),
            )
        });
        let mut table = tables.pop().ok_or(ReadError::EmptyFile)?;
        table.report(reading);
        others.extend(tables.into_iter().map(|other| other.sheet));
        table.others = others
            .into_iter()
            .map(|sheet| Table::of(sheet, &[], vocabulary))
            .collect();
        Ok(table)
    }

    pub(crate) fn of(sheet: Sheet, given: &Given, vocabulary: &Vocabulary<'_>) -> Table {
        let header = header(&sheet, given, vocabulary).map(|(at, _)| at);
        let width = sheet
            .rows(0)
            .take(HEADER_ROWS_MAX * 2)
            .map(Row::width)
            .max()
            .unwrap_or(0);
        let headings = header.and_then(|at| sheet.row(at));
        let column = |at: usize| {
            let heading = headings
                .map_or("", |row| row.get(at))
                .trim_start_matches(['#', ' ']);
            let (role, rank) = role_of(heading, vocabulary).unzip();
            Column {
                heading: heading.to_owned(),
                role: role.map(str::to_owned),
                rank: rank.unwrap_or(0),
                ..Column::default()
            }
        };
        let columns = (0..width).map(column).collect();
        let mut table = Table {
            sheet,
            header,
            columns,
            layout: None,
            doubt: None,
            others: Vec::new(),
        };
        let outcome = table
            .assign_given_roles(given)
            .and_then(|()| (vocabulary.refine)(&mut table));
        let outcome = outcome.and_then(|()| table.resolve_repeated_roles(vocabulary));
        let missing = table
            .missing(vocabulary)
            .map(|role| ReadError::MissingRole { role });
        table.doubt = outcome.err().or(missing);
        table
    }

    fn assign_given_roles(&mut self, given: &Given) -> Result<(), ReadError> {
        for (role, wanted) in given {
            let by_heading = self
                .columns
                .iter()
                .position(|column| same_heading(&column.heading, wanted));
            let at = by_heading
                .or_else(|| (0..COLUMNS_MAX).find(|at| letter(*at).eq_ignore_ascii_case(wanted)));
            let at = at.or_else(|| wanted.parse::<usize>().ok()?.checked_sub(1));
            for column in &mut self.columns {
                if !column.is_given && column.role.as_ref() == Some(role) {
                    column.role = None;
                }
            }
            let column = at.and_then(|at| self.columns.get_mut(at));
            let column = column.ok_or_else(|| OptionError::UnknownColumn {
                role: role.clone(),
                column: clipped(wanted),
            })?;
            column.role = (role != IGNORE).then(|| role.clone());
            column.rank = 0;
            column.is_given = true;
        }
        Ok(())
    }

    fn resolve_repeated_roles(&mut self, vocabulary: &Vocabulary<'_>) -> Result<(), ReadError> {
        for role in vocabulary
            .roles
            .iter()
            .filter(|role| !vocabulary.repeatable.contains(role))
        {
            let Some(best) = self.column(role) else {
                continue;
            };
            let others: Vec<usize> = self.all(role).filter(|at| *at != best).collect();
            for at in others {
                if self.columns[at].rank == self.columns[best].rank {
                    let first = self.describe(best);
                    let second = self.describe(at);
                    return Err(ReadError::AmbiguousRole {
                        first,
                        second,
                        role: role.to_string(),
                        letter: letter(best),
                    });
                }
                self.set(at, None);
            }
        }
        Ok(())
    }

    fn missing(&self, vocabulary: &Vocabulary<'_>) -> Option<&'static str> {
        let unmet = vocabulary
            .needed
            .iter()
            .find(|roles| !roles.iter().any(|role| self.column(role).is_some()));
        unmet.and_then(|roles| roles.first().copied())
    }

    pub(crate) fn report(&self, reading: &mut Reading) {
        reading.format = self.sheet.format().to_owned();
        reading.sheet = Some(self.sheet.name().to_owned()).filter(|name| !name.is_empty());
        reading.header_line = self.header.and_then(|at| self.sheet.row(at)).map(Row::line);
        if let Some(layout) = self.layout {
            reading.assume("layout", layout, "the values of the columns");
        }
        let columns = self
            .columns
            .iter()
            .enumerate()
            .map(|(at, column)| ColumnRole {
                column: letter(at),
                heading: clipped(&column.heading),
                role: column.role.clone(),
                examples: self.values(at).take(3).map(clipped).collect(),
            });
        reading.columns = columns
            .filter(|column| !column.heading.is_empty() || !column.examples.is_empty())
            .collect();
    }

    /// The name of its sheet.
    pub(crate) fn name(&self) -> &str {
        self.sheet.name()
    }

    /// The column of a role.
    pub(crate) fn column(&self, role: &str) -> Option<usize> {
        self.all(role).min_by_key(|at| self.columns[*at].rank)
    }

    /// All columns of a role.
    pub(crate) fn all<'a>(&'a self, role: &'a str) -> impl Iterator<Item = usize> + 'a {
        (0..self.columns.len()).filter(move |at| self.columns[*at].role.as_deref() == Some(role))
    }

    /// The columns that have no role and that the user has not named.
    pub(crate) fn unused(&self) -> Vec<usize> {
        let is_unused =
            |column: &Column| column.role.is_none() && !column.is_given && !column.is_known;
        (0..self.columns.len())
            .filter(|at| is_unused(&self.columns[*at]))
            .collect()
    }

    /// The number of its columns.
    pub(crate) fn width(&self) -> usize {
        self.columns.len()
    }

    pub(crate) fn role(&self, at: usize) -> Option<&str> {
        self.columns.get(at)?.role.as_deref()
    }

    pub(crate) fn has_header(&self) -> bool {
        self.header.is_some()
    }

    pub(crate) fn set_layout(&mut self, name: &'static str) {
        self.layout = Some(name);
    }

    /// Gives a column the role that it has in a known layout, unless the user has named the column.
    pub(crate) fn set_known(&mut self, at: usize, role: Option<&str>) {
        let is_taken = role.is_some_and(|role| self.all(role).any(|other| self.is_given(other)));
        if let Some(column) = self.columns.get_mut(at).filter(|column| !column.is_given) {
            column.role = if is_taken {
                None
            } else {
                role.map(str::to_owned)
            };
            column.is_known = true;
        }
    }

    pub(crate) fn set(&mut self, at: usize, role: Option<&str>) {
        if let Some(column) = self.columns.get_mut(at) {
            column.role = role.map(str::to_owned);
        }
    }

    /// Whether the user gave its role.
    pub(crate) fn is_given(&self, at: usize) -> bool {
        self.columns.get(at).is_some_and(|column| column.is_given)
    }

    pub(crate) fn heading(&self, at: impl Into<Option<usize>>) -> &str {
        at.into()
            .and_then(|at| self.columns.get(at))
            .map_or("", |column| &column.heading)
    }

    /// A column in a message.
    pub(crate) fn describe(&self, at: usize) -> String {
        match self.heading(at) {
            "" => format!("column {}", letter(at)),
            heading => format!("column {} ({})", letter(at), clipped(heading)),
        }
    }

    /// The rows below the header.
    pub(crate) fn body(&self) -> impl DoubleEndedIterator<Item = Row<'_>> + Clone {
        self.sheet.rows(self.header.map_or(0, |at| at + 1))
    }

    /// The cells of a column that have a value.
    pub(crate) fn values(&self, at: usize) -> impl Iterator<Item = &str> + Clone {
        self.body()
            .map(move |row| row.get(at))
            .filter(|text| !cell::is_blank(text))
    }

    /// Whether most of the first values of a column pass a test.
    pub(crate) fn most_values_are(&self, at: usize, test: impl Fn(&str) -> bool) -> bool {
        let values = self.values(at).take(HEADER_ROWS_MAX);
        values.clone().filter(|text| test(text)).count() * 2 > values.count()
    }

    /// The rows above the header.
    pub(crate) fn title_rows(&self) -> impl Iterator<Item = Row<'_>> {
        self.sheet.rows(0).take(self.header.unwrap_or(0))
    }

    /// All rows, with the titles and the header.
    pub(crate) fn rows(&self) -> impl Iterator<Item = Row<'_>> {
        self.sheet.rows(0)
    }

    /// The number of cells of a CSV file's header.
    pub(crate) fn csv_width(&self) -> Option<usize> {
        if self.sheet.format() == workbook::FORMAT {
            return None;
        }
        self.sheet.row(self.header?).map(Row::width)
    }

    /// Reads each data row. A row without the marks of data is a note if it has one cell, or stands above or below all data.
    pub(crate) fn each_row<'a>(
        &'a self,
        has_data: impl Fn(Row<'_>) -> bool,
        (reading, progress): (&mut Reading, Progress<'_>),
        mut read: impl FnMut(Row<'a>, &mut Reading) -> Result<(), RowError>,
    ) {
        let header = self.header.and_then(|at| self.sheet.row(at));
        let is_remark = |row: Row<'_>| {
            is_remark(row) || header.is_some_and(|header| header.filled().eq(row.filled()))
        };
        let is_data = |row: Row<'_>| has_data(row) && !is_remark(row);
        let first = self.body().position(is_data).unwrap_or(usize::MAX);
        let end = self.body().count() - self.body().rev().position(is_data).unwrap_or(0);
        let width = self.csv_width();
        for (at, row) in self.body().enumerate() {
            if at % PROGRESS_ROWS == 0 {
                progress(at, self.sheet.len());
            }
            let is_among_data = || (first..end).contains(&at) && row.filled().nth(1).is_some();
            if is_remark(row) || !(has_data(row) || is_among_data()) {
                reading.ignore(row.line());
                continue;
            }
            reading.rows += 1;
            let has_cells_beyond =
                |width: &usize| row.cells().skip(*width).any(|cell| !cell.is_empty());
            let outcome = match width.filter(has_cells_beyond) {
                Some(width) => Err(RowError::TooManyCells {
                    cells: row.width(),
                    headings: width,
                }),
                None => read(row, reading),
            };
            if let Err(why) = outcome {
                reading.refuse(row.line(), &why);
            }
        }
    }
}

/// The index of the row with the most known headings, and their number.
fn header(sheet: &Sheet, given: &Given, vocabulary: &Vocabulary<'_>) -> Option<(usize, usize)> {
    let mut best: Option<(usize, usize)> = None;
    for (at, row) in sheet.rows(0).take(HEADER_ROWS_MAX).enumerate() {
        let is_number = |text: &str| cell::is_numeric(text) && !text.contains(['x', 'X', '/']);
        if row.cells().any(is_number) {
            // Titles may have numbers too, but not below a row with several headings that is directly above them.
            if best.is_some_and(|(best, known)| best + 1 == at && known > 2) {
                break;
            }
            continue;
        }
        let role = |heading: &str| {
            let given = given
                .iter()
                .find(|(_, wanted)| same_heading(heading, wanted));
            given
                .map(|(role, _)| role.as_str())
                .or_else(|| Some(role_of(heading, vocabulary)?.0))
        };
        let known = row
            .filled()
            .filter_map(role)
            .collect::<BTreeSet<&str>>()
            .len();
        if known > 0
            && best.is_none_or(|(_, most)| {
                known > most || (known == most && is_number_free(sheet, at))
            })
        {
            best = Some((at, known));
        }
    }
    best
}

/// Whether no data is above a row: of two equal candidates, the later is the header only then.
fn is_number_free(sheet: &Sheet, until: usize) -> bool {
    !sheet
        .rows(0)
        .take(until)
        .any(|row| row.cells().any(cell::is_numeric))
}

fn role_of<'a>(heading: &str, vocabulary: &Vocabulary<'a>) -> Option<(&'a str, u8)> {
    match vocabulary
        .roles
        .iter()
        .find(|role| **role == heading && role.contains('_'))
    {
        Some(role) => Some((role, 0)),
        None => (vocabulary.role_of)(heading).or_else(|| {
            let name = cell::words(heading).join("_");
            vocabulary
                .roles
                .iter()
                .find(|role| **role == name)
                .map(|role| (*role, 0))
        }),
    }
}

fn same_heading(heading: &str, wanted: &str) -> bool {
    !wanted.is_empty()
        && heading.trim_start_matches(['#', ' ']).to_lowercase() == wanted.to_lowercase()
}

/// Whether it is a comment or a row of totals.
fn is_remark(row: Row<'_>) -> bool {
    let first = row.filled().next().unwrap_or_default();
    let is_error_value =
        first.starts_with("#N/") || first.ends_with(['!', '?']) || first.starts_with("###");
    let is_comment = row.get(0).starts_with('#') && !is_error_value && !cell::is_numeric(first);
    is_comment
        || TOTALS
            .iter()
            .any(|total| total.eq_ignore_ascii_case(first.trim_end_matches(':')))
}

/// A, B, … Z, AA.
pub(crate) fn letter(column: usize) -> String {
    let letter = |at: usize| char::from(b'A' + (at % 26) as u8);
    (column / 26)
        .checked_sub(1)
        .map(letter)
        .into_iter()
        .chain([letter(column)])
        .collect()
}

fn listed(names: &[String]) -> String {
    match names {
        [] => "no sheets".to_owned(),
        _ => names
            .iter()
            .take(20)
            .map(|name| quoted(name).to_string())
            .collect::<Vec<_>>()
            .join(", "),
    }
}

/// The role that takes a column out of use.
const IGNORE: &str = "ignore";
/// The header is among the first rows.
const HEADER_ROWS_MAX: usize = 100;
/// A sheet with more rows is more than a cover letter.
const NOTE_ROWS_MAX: usize = 20;
const PROGRESS_ROWS: usize = 4_096;
const TOTALS: [&str; 7] = [
    "total",
    "totals",
    "grand total",
    "sum",
    "summe",
    "gesamt",
    "totaal",
];
