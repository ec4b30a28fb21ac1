//! The memory that the XLSX reader takes beside the cells. It keeps all shared strings and styles, and has no limits of its
//! own, so each part of a workbook is measured first.

use std::io::{BufReader, Read};

use quick_xml::Reader;
use quick_xml::events::Event;

use crate::budget::GROWTH;
use crate::cell::quoted;
use crate::error::FileError;

/// The estimate for one workbook.
#[derive(Default)]
pub(crate) struct WorkbookMemory {
    /// For shared strings and other text.
    text_bytes: usize,
    /// Styles, sheets and what they refer to.
    records: usize,
    /// The longest tag or text beside those: each record may get copies of it.
    longest_bytes: usize,
}

impl WorkbookMemory {
    /// Measures a part. Its name does not tell its use, which the workbook's relationships decide.
    pub(crate) fn add_part(
        &mut self,
        name: &str,
        content: &mut dyn Read,
        size: usize,
    ) -> Result<(), FileError> {
        if self.add_xml(content) {
            return Ok(());
        }
        let lower = name.to_lowercase();
        if lower.ends_with(".xml") || lower.ends_with(".rels") {
            return Err(FileError::WorkbookPartTooLarge {
                name: quoted(name),
                mib_max: EVENT_BYTES_MAX >> 20,
            });
        }
        // Most likely a picture.
        self.text_bytes += UNMEASURED_FACTOR * size;
        Ok(())
    }

    pub(crate) fn bytes(&self) -> usize {
        self.text_bytes + self.records * (RECORD_BYTES + 2 * self.longest_bytes)
    }

    /// Returns whether the part stays within the limits.
    fn add_xml(&mut self, content: &mut dyn Read) -> bool {
        let mut reader = Reader::from_reader(BufReader::new(content).take(0));
        reader.config_mut().check_end_names = false;
        reader.config_mut().expand_empty_elements = true;
        let mut buffer = Vec::new();
        let mut depth = 0_usize;
        let mut longest = 0;
        let records_before = self.records;
        loop {
            buffer.clear();
            reader.get_mut().set_limit(EVENT_BYTES_MAX);
            let event = reader.read_event_into(&mut buffer);
            let length = EVENT_BYTES_MAX - reader.get_ref().limit();
            if length == EVENT_BYTES_MAX || depth > DEPTH_MAX {
                return false;
            }
            longest = longest.max(length as usize);
            match event {
                Ok(Event::Start(tag)) => {
                    depth += 1;
                    self.add_element(tag.local_name().as_ref());
                }
                Ok(Event::End(_)) => depth = depth.saturating_sub(1),
                // The XLSX reader stops at the same error.
                Ok(Event::Eof) | Err(_) => return true,
                Ok(_) => self.text_bytes += GROWTH * length as usize,
            }
            if self.records > records_before {
                self.longest_bytes = self.longest_bytes.max(longest);
            }
        }
    }

    fn add_element(&mut self, name: &str) {
        match name {
            "c" | "v" | "row" => {}
            "si" => self.text_bytes += GROWTH * size_of::<String>(),
            "xf" | "font" | "fill" | "border" | "numFmt" | "sheet" | "definedName"
            | "Relationship" => self.records += 1,
            _ => {}
        }
    }
}

/// A cell of Excel has at most 32,767 characters.
const EVENT_BYTES_MAX: u64 = 1 << 20;
const DEPTH_MAX: usize = 64;
const RECORD_BYTES: usize = 1 << 10;
const UNMEASURED_FACTOR: usize = 16;
