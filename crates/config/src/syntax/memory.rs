//! Estimates of the memory that a file takes from parsing until it is stored, with all copies on the way. Each is reserved
//! before the memory is allocated.

use toml_parser::lexer::TokenKind;
use trunk::settings::RareSettings;
use trunk::{Gateway, Kind, RareNumberSettings, Resource, Trunk};

/// Takes bytes from a memory budget, or says why it has too few.
pub type Reserve<'a> = &'a dyn Fn(usize) -> Result<(), String>;

/// For the values of a JSON document.
pub(crate) fn of_json(text: &str) -> usize {
    let mut total = text.len() * TEXT_COPIES;
    let mut is_quoted = false;
    let mut bytes = text.bytes();
    while let Some(byte) = bytes.next() {
        match (byte, is_quoted) {
            (b'"', _) => is_quoted = !is_quoted,
            (b'\\', true) => {
                bytes.next();
            }
            (b',' | b'[', false) => total += VALUE_BYTES,
            (b'{', false) => total += TABLE_BYTES,
            _ => {}
        }
    }
    total
}

/// For the values of a TOML document. Its parser keeps all tokens, and a tree of its own.
pub(crate) fn of_toml(text: &str) -> usize {
    let mut total = text.len() * TEXT_COPIES;
    let mut is_line_start = true;
    for token in toml_parser::Source::new(text).lex() {
        let kind = token.kind();
        total += match kind {
            TokenKind::Dot | TokenKind::LeftCurlyBracket => TOML_TABLE_BYTES,
            TokenKind::LeftSquareBracket if is_line_start => TOML_TABLE_BYTES,
            TokenKind::LeftSquareBracket | TokenKind::Comma | TokenKind::Equals => VALUE_BYTES,
            _ => TOKEN_BYTES,
        };
        is_line_start =
            kind == TokenKind::Newline || (is_line_start && kind == TokenKind::Whitespace);
    }
    total
}

/// For the syntax errors of a TOML document: each byte may be one.
pub(crate) fn of_toml_errors(text: &str) -> usize {
    text.len() * ERROR_BYTES
}

/// For a resource with its defaults.
pub(crate) fn of_resource(kind: Kind) -> usize {
    let boxed = match kind {
        Kind::Number => size_of::<RareNumberSettings>(),
        Kind::Trunk => 2 * (size_of::<Trunk>() + size_of::<RareSettings>()),
        Kind::Gateway => 2 * (size_of::<Gateway>() + size_of::<RareSettings>()),
        _ => TABLE_BYTES,
    };
    RESOURCE_COPIES * (size_of::<Resource>() + boxed)
}

const TEXT_COPIES: usize = 6;
const RESOURCE_COPIES: usize = 3;
const TOKEN_BYTES: usize = 72;
const VALUE_BYTES: usize = 240;
const TABLE_BYTES: usize = 400;
const TOML_TABLE_BYTES: usize = 1_300;
const ERROR_BYTES: usize = 400;
