//! JSON (RFC 8259) into the tree: the same keys as in TOML. A reader of our own, because mistakes are reported by
//! line and column.

use std::collections::BTreeSet;
use std::ops::Range;

use crate::syntax::problem::Problems;
use crate::syntax::tree::{DEPTH_MAX, Entry, Node, Table, Value};

/// Reads a JSON document; the first mistake ends it.
pub(crate) fn read(text: &str, file: usize, problems: &mut Problems<'_>) -> Node {
    if !problems.reserve(file, crate::syntax::memory::of_json(text)) {
        return Node::empty();
    }
    let mut reader = Reader { text, at: 0 };
    let result = reader.value(0).and_then(|node| {
        reader.skip_whitespace();
        if reader.at < text.len() {
            Err(reader.error_here("nothing may follow the document"))
        } else {
            Ok(node)
        }
    });
    match result {
        Ok(node) => node,
        Err((span, message)) => {
            problems.error(file, &span, message.to_owned(), None);
            Node::empty()
        }
    }
}

type SyntaxError = (Range<usize>, &'static str);

struct Reader<'a> {
    text: &'a str,
    at: usize,
}

impl Reader<'_> {
    fn value(&mut self, depth: usize) -> Result<Node, SyntaxError> {
        self.skip_whitespace();
        if depth > DEPTH_MAX {
            return Err(self.error_here("nested too deeply"));
        }
        let start = self.at;
        let value = match self.peek() {
            Some(b'{') => self.table(depth)?,
            Some(b'[') => self.list(depth)?,
            Some(b'"') => Value::Text(self.string()?),
            Some(b'-' | b'0'..=b'9') => self.number(),
            Some(b't') => self.literal("true", Value::Boolean(true))?,
            Some(b'f') => self.literal("false", Value::Boolean(false))?,
            Some(b'n') => self.literal("null", Value::Null)?,
            _ => return Err(self.error_here("expected a value")),
        };
        Ok(Node {
            span: start..self.at,
            value,
        })
    }

    fn table(&mut self, depth: usize) -> Result<Value, SyntaxError> {
        self.at += 1;
        let mut table = Table::default();
        let mut keys = BTreeSet::new();
        self.skip_whitespace();
        if self.eat(b'}') {
            return Ok(Value::Table(table));
        }
        loop {
            self.skip_whitespace();
            let start = self.at;
            if self.peek() != Some(b'"') {
                return Err(self.error_here("expected a key in quotes"));
            }
            let key = self.string()?;
            let key_span = start..self.at;
            if !keys.insert(key.clone()) {
                return Err((key_span, "duplicate key"));
            }
            self.skip_whitespace();
            if !self.eat(b':') {
                return Err(self.error_here("expected `:`"));
            }
            let node = self.value(depth + 1)?;
            table.entries.push(Entry {
                key,
                key_span,
                node,
            });
            self.skip_whitespace();
            if self.eat(b'}') {
                table.entries.shrink_to_fit();
                return Ok(Value::Table(table));
            }
            if !self.eat(b',') {
                return Err(self.error_here("expected `,` or `}`"));
            }
        }
    }

    fn list(&mut self, depth: usize) -> Result<Value, SyntaxError> {
        self.at += 1;
        let mut items = Vec::new();
        self.skip_whitespace();
        if self.eat(b']') {
            return Ok(Value::List(items));
        }
        loop {
            items.push(self.value(depth + 1)?);
            self.skip_whitespace();
            if self.eat(b']') {
                return Ok(Value::List(items));
            }
            if !self.eat(b',') {
                return Err(self.error_here("expected `,` or `]`"));
            }
        }
    }

    fn string(&mut self) -> Result<String, SyntaxError> {
        let start = self.at;
        self.at += 1;
        let mut text = String::new();
        loop {
            let rest = self.text.get(self.at..).unwrap_or_default();
            let Some(next) = rest.chars().next() else {
                return Err((start..self.at, "unterminated string"));
            };
            self.at += next.len_utf8();
            match next {
                '"' => return Ok(text),
                '\\' => text.push(self.escape()?),
                '\0'..='\u{1f}' => {
                    return Err((self.at - 1..self.at, "a control character in text"));
                }
                other => text.push(other),
            }
        }
    }

    fn escape(&mut self) -> Result<char, SyntaxError> {
        let kind = self.peek();
        self.at += usize::from(kind.is_some());
        match kind {
            Some(b'"') => Ok('"'),
            Some(b'\\') => Ok('\\'),
            Some(b'/') => Ok('/'),
            Some(b'b') => Ok('\u{8}'),
            Some(b'f') => Ok('\u{c}'),
            Some(b'n') => Ok('\n'),
            Some(b'r') => Ok('\r'),
            Some(b't') => Ok('\t'),
            Some(b'u') => self.unicode(),
            _ => {
                self.at -= usize::from(kind.is_some());
                Err(self.error_here("invalid escape sequence"))
            }
        }
    }

    /// `\uXXXX`, or two of them for a character beyond the first plane.
    fn unicode(&mut self) -> Result<char, SyntaxError> {
        let start = self.at.saturating_sub("\\u".len());
        let invalid = |reader: &Self| (start..reader.at, "invalid Unicode escape");
        let first = self.four_digits().ok_or_else(|| invalid(self))?;
        let code = if (0xd800..0xdc00).contains(&first) {
            let marked = self.eat(b'\\') && self.eat(b'u');
            let second = if marked { self.four_digits() } else { None };
            let second = second
                .filter(|low| (0xdc00..0xe000).contains(low))
                .ok_or_else(|| invalid(self))?;
            0x1_0000 + ((first - 0xd800) << 10) + (second - 0xdc00)
        } else {
            first
        };
        char::from_u32(code).ok_or_else(|| invalid(self))
    }

    fn four_digits(&mut self) -> Option<u32> {
        let digits = self.text.get(self.at..self.at + 4)?;
        if !digits.bytes().all(|b| b.is_ascii_hexdigit()) {
            return None;
        }
        self.at += 4;
        u32::from_str_radix(digits, 16).ok()
    }

    fn number(&mut self) -> Value {
        let rest = self.text.get(self.at..).unwrap_or_default();
        let is_part = |b: &u8| matches!(b, b'0'..=b'9' | b'+' | b'-' | b'.' | b'e' | b'E');
        let length = rest.bytes().take_while(is_part).count();
        self.at += length;
        let digits = rest.get(..length).unwrap_or_default();
        digits
            .parse()
            .map_or_else(|_| Value::Float(digits.to_owned()), Value::Integer)
    }

    fn literal(&mut self, word: &'static str, value: Value) -> Result<Value, SyntaxError> {
        if !self
            .text
            .get(self.at..)
            .unwrap_or_default()
            .starts_with(word)
        {
            return Err(self.error_here("expected a value"));
        }
        self.at += word.len();
        Ok(value)
    }

    fn skip_whitespace(&mut self) {
        while matches!(self.peek(), Some(b' ' | b'\t' | b'\n' | b'\r')) {
            self.at += 1;
        }
    }

    fn peek(&self) -> Option<u8> {
        self.text.as_bytes().get(self.at).copied()
    }

    fn eat(&mut self, byte: u8) -> bool {
        let is_next = self.peek() == Some(byte);
        self.at += usize::from(is_next);
        is_next
    }

    fn error_here(&self, message: &'static str) -> SyntaxError {
        (self.at..self.at, message)
    }
}
