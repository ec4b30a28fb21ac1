//! The sheets of a file. Its format is known by its content, never by its name.

use std::io::{self, Cursor, Read};

use zip::ZipArchive;

use crate::budget::{Budget, Reserve};
use crate::cell::quoted;
use crate::delimited::{self, HeadingCount};
use crate::error::FileError;
use crate::options::Layout;
use crate::sheet::Sheet;
use crate::workbook;
use crate::workbook_memory::WorkbookMemory;

/// Reads a CSV file, a workbook, or an archive of such files.
pub(crate) fn sheets(
    bytes: &[u8],
    layout: Layout<'_>,
    count_headings: HeadingCount<'_>,
    reserve: Reserve<'_>,
) -> Result<Vec<Sheet>, FileError> {
    let mut source = Source {
        layout,
        count_headings,
        budget: Budget::new(reserve),
    };
    source.read("", bytes)
}

struct Source<'a> {
    layout: Layout<'a>,
    count_headings: HeadingCount<'a>,
    budget: Budget<'a>,
}

type Archive<'a> = ZipArchive<Cursor<&'a [u8]>>;

impl Source<'_> {
    /// `name` is empty for the file itself.
    fn read(&mut self, name: &str, bytes: &[u8]) -> Result<Vec<Sheet>, FileError> {
        if let Some((_, what)) = OTHER_FORMATS
            .iter()
            .find(|(start, _)| bytes.starts_with(start))
        {
            return Err(FileError::Unsupported { what });
        }
        if !bytes.starts_with(b"PK\x03\x04") && !bytes.starts_with(b"PK\x05\x06") {
            return Ok(vec![delimited::read(
                name,
                bytes,
                self.layout,
                self.count_headings,
                &mut self.budget,
            )?]);
        }
        self.budget.reserve(DIRECTORY_FACTOR * bytes.len())?;
        let mut archive = ZipArchive::new(Cursor::new(bytes)).map_err(damaged)?;
        if archive.len() > MEMBERS_MAX {
            return Err(FileError::TooManyMembers { max: MEMBERS_MAX });
        }
        let has = |member: &str| archive.index_for_name(member).is_some();
        if has("xl/workbook.bin") || has("META-INF/manifest.xml") {
            return Err(FileError::XlsbOrOds);
        }
        if has("[Content_Types].xml") || has("xl/workbook.xml") {
            let mut memory = WorkbookMemory::default();
            for (at, part) in names(&archive).iter().enumerate() {
                self.unpack(&mut archive, at, |content, size, _| {
                    memory.add_part(part, content, size)
                })?;
            }
            self.budget.reserve(memory.bytes())?;
            return workbook::read(name, bytes, &mut self.budget);
        }
        match name {
            "" => self.members(&mut archive),
            _ => Err(FileError::NestedArchive),
        }
    }

    fn members(&mut self, archive: &mut Archive<'_>) -> Result<Vec<Sheet>, FileError> {
        let names = names(archive);
        let mut sheets = Vec::new();
        let mut refused = None;
        for (at, name) in names.iter().enumerate() {
            let last = name.rsplit('/').next().unwrap_or_default().to_lowercase();
            let is_table =
                TABLE_ENDINGS.iter().any(|ending| last.ends_with(ending)) || names.len() == 1;
            // macOS adds `._NAME` for each file, and Excel `~$NAME` for an open one.
            if !is_table || last.is_empty() || last.starts_with(['.', '~']) {
                continue;
            }
            let mut bytes = Vec::new();
            self.unpack(archive, at, |content, size, budget| {
                budget.reserve(size)?;
                bytes.reserve_exact(size);
                content.read_to_end(&mut bytes).map(drop).map_err(damaged)
            })?;
            match self.read(name, &bytes) {
                Ok(more) => sheets.extend(more),
                // A text beside the table is often a letter.
                Err(why) if last.ends_with(".txt") || self.layout.sheet.is_some() => {
                    refused = Some(FileError::Member {
                        name: quoted(name),
                        cause: Box::new(why),
                    });
                }
                Err(why) => {
                    return Err(FileError::Member {
                        name: quoted(name),
                        cause: Box::new(why),
                    });
                }
            }
        }
        if sheets.is_empty() {
            return Err(refused.unwrap_or(FileError::EmptyArchive));
        }
        Ok(sheets)
    }

    /// Gives `read` the content of a member and its size, and checks that the member is no larger.
    fn unpack(
        &mut self,
        archive: &mut Archive<'_>,
        at: usize,
        read: impl FnOnce(&mut dyn Read, usize, &Budget<'_>) -> Result<(), FileError>,
    ) -> Result<(), FileError> {
        let member = archive.by_index(at).map_err(damaged)?;
        let size = usize::try_from(member.size()).unwrap_or(usize::MAX);
        self.budget.count_unpacked(size)?;
        let mut content = member.take(size as u64);
        read(&mut content, size, &self.budget)?;
        io::copy(&mut content, &mut io::sink()).map_err(damaged)?;
        match content.into_inner().read(&mut [0]).map_err(damaged)? {
            0 => Ok(()),
            _ => Err(damaged("a file in it is larger than its declared size")),
        }
    }
}

fn names(archive: &Archive<'_>) -> Vec<String> {
    archive
        .file_names()
        .map(|name| name.map(|name| name.into_owned()).unwrap_or_default())
        .collect()
}

fn damaged(error: impl std::fmt::Display) -> FileError {
    FileError::DamagedArchive {
        cause: error.to_string(),
    }
}

/// An archive may be all directory, which takes so many times its size before its members can be counted.
const DIRECTORY_FACTOR: usize = 8;
const MEMBERS_MAX: usize = 1_000;
const TABLE_ENDINGS: [&str; 9] = [
    ".csv", ".tsv", ".txt", ".xlsx", ".xlsm", ".xls", ".xlsb", ".ods", ".zip",
];
const OTHER_FORMATS: [(&[u8], &str); 6] = [
    (
        b"\xD0\xCF\x11\xE0",
        "an XLS workbook, or one with a password: save it as XLSX or CSV, without a password",
    ),
    (b"%PDF", "a PDF file: ask for CSV or XLSX"),
    (b"\x1F\x8B", "a gzip file: unpack it, or pack it as zip"),
    (b"7z\xBC\xAF", "a 7z archive: unpack it, or pack it as zip"),
    (b"Rar!", "a RAR archive: unpack it, or pack it as zip"),
    (b"<?xml", "an XML file: save it as XLSX or CSV"),
];
