//! A list of agents: the rows of a file as members with their settings.

use std::collections::BTreeMap;

use crate::Progress;
use crate::budget::{Reserve, memory_of_settings};
use crate::cell::{self, is_in};
use crate::error::{FileError, ReadError};
use crate::options::AgentOptions;
use crate::reading::Reading;
use crate::table::{Table, Vocabulary};

/// One row of a list.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AgentRow {
    /// Its line.
    pub line: u32,
    /// The cells that the file has columns for, by their roles.
    pub cells: BTreeMap<&'static str, String>,
}

/// Reads a list of agents. Rows with too many cells are in `reading`, and not in the result.
///
/// # Errors
/// The file as a whole can't be read, or an option is wrong.
pub fn read_agents(
    bytes: &[u8],
    options: &AgentOptions,
    reading: &mut Reading,
    progress: Progress<'_>,
    reserve: Reserve<'_>,
) -> Result<Vec<AgentRow>, ReadError> {
    let vocabulary = Vocabulary {
        roles: HEADINGS.iter().map(|(role, _)| *role).collect(),
        families: &[],
        role_of,
        repeatable: &[],
        needed: &[&["name", "display_name", "username"]],
        refine: |_| Ok(()),
        join: None,
    };
    let searched = Table::search(bytes, options.layout(), &vocabulary, reading, reserve);
    // The report is shown on screens and kept in logs.
    for column in &mut reading.columns {
        if column.role.as_deref().is_none_or(|role| role == "password") {
            column.examples.fill("***".to_owned());
        }
    }
    let mut table = searched?;
    if options.sheet.is_none() {
        table.warn_of_others(reading);
    }
    if let Some(doubt) = table.doubt.take() {
        return Err(doubt);
    }
    let columns: Vec<(&'static str, usize)> = HEADINGS
        .iter()
        .filter_map(|(role, _)| Some((*role, table.column(role)?)))
        .collect();
    let mut rows = Vec::new();
    let mut reserved = Ok(());
    table.each_row(
        |row| columns.iter().any(|(_, at)| !row.get(*at).is_empty()),
        (reading, progress),
        |row, _| {
            if rows.len() <= AGENTS_MAX && reserved.is_ok() {
                let cell = |(role, at): &(&'static str, usize)| {
                    (*role, cell::one_line(row.get(*at)).into_owned())
                };
                let cells: BTreeMap<_, _> = columns.iter().map(cell).collect();
                reserved = reserve(memory_of_settings(cells.values()));
                let line = row.line();
                rows.push(AgentRow { line, cells });
            }
            Ok(())
        },
    );
    reserved.map_err(FileError::Memory)?;
    match reading.rows {
        0 => Err(ReadError::NoAgents),
        _ if rows.len() > AGENTS_MAX => Err(ReadError::TooManyAgents { max: AGENTS_MAX }),
        _ => Ok(rows),
    }
}

fn role_of(heading: &str) -> Option<(&'static str, u8)> {
    let name = cell::words(heading.split(['(', '[']).next().unwrap_or_default()).concat();
    let (role, _) = HEADINGS
        .iter()
        .find(|(_, headings)| is_in(headings, &name))?;
    // Beside a column `name`, one called `agent` is not it.
    Some((role, u8::from(name != role.replace('_', ""))))
}

const AGENTS_MAX: usize = 10_000;

/// Each role, and its headings.
const HEADINGS: [(&str, &str); 13] = [
    (
        "name",
        "name agent agentname agentid id login member naam nom nombre",
    ),
    (
        "display_name",
        "displayname fullname label anzeigename volledigenaam",
    ),
    ("trunk", "trunk trunkname siptrunk"),
    (
        "target",
        "target reachedat address sipaddress sipuri uri phone phonenumber telephone number mobile ziel telefon telefoon",
    ),
    (
        "username",
        "username sipusername sipuser account sipaccount benutzername gebruikersnaam",
    ),
    (
        "password",
        "password sippassword secret passwort kennwort wachtwoord",
    ),
    (
        "groups",
        "groups group team teams queue queues gruppe gruppen groep groepen",
    ),
    ("wrap_up", "wrapup wrapuptime acw nachbearbeitung"),
    ("retry", "retry"),
    ("pause_after", "pauseafter"),
    ("priority", "priority prio"),
    ("weight", "weight"),
    ("time_zone", "timezone zone zeitzone tijdzone"),
];
