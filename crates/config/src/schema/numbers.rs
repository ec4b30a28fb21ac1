//! Telephone numbers and free text in resources.

use trunk::{Name, Number};

use crate::schema::field::{Field, Sink, clip};
use crate::schema::rules;
use crate::schema::textual::Textual;
use crate::schema::visit::{Complaint, Visit};
use crate::syntax::output_tree::Out;
use crate::syntax::tree::{Node, Value};

/// An international number, which files may write with spaces and punctuation.
pub(crate) struct E164(pub(crate) Name);

impl Field for E164 {
    fn read(node: &Node, sink: &mut Sink<'_, '_>) -> Option<E164> {
        let Value::Text(written) = &node.value else {
            sink.wrong_type(node, "a telephone number", "in quotes");
            return None;
        };
        let number = trunk::compact(written);
        if let Some(complaint) = rules::e164(&number) {
            sink.error(
                &node.span,
                Complaint {
                    message: format!("`{}` is not an E.164 number", clip(written)),
                    ..complaint
                },
            );
            return None;
        }
        Name::new(&number).ok().map(E164)
    }

    fn write(&self) -> Out {
        Out::Text(self.0.to_string())
    }

    fn what() -> String {
        "telephone number".to_owned()
    }
}

/// Reports the keys of a number that contradict each other.
pub(crate) fn validate(number: &Number, v: &mut impl Visit) {
    // A wrong `e164` has been reported already.
    if let Some(last) = &number.last
        && number.e164.starts_with('+')
        && (last.len() != number.e164.len() || *last < number.e164)
    {
        let message = format!("a block that begins at {} can't end at {last}", number.e164);
        v.report(
            "last",
            Complaint::new(
                message,
                "write its last number in full, with as many digits",
            ),
        );
    }
    for (key, targets) in [("delivery", &number.delivery), ("forward", &number.forward)] {
        if number.trunk.is_none() && !targets.is_empty() {
            v.report(
                key,
                Complaint::new("a number without a trunk gets no calls", "add `trunk`"),
            );
        }
    }
}

/// One line of free text.
pub(crate) fn label(text: &str) -> Option<Complaint> {
    let lines = || {
        text.contains(['\n', '\r'])
            .then(|| Complaint::new("more than one line", "`note` may have several"))
    };
    free_text(text, 200).or_else(lines)
}

/// Free text of several lines, which may have tabs.
pub(crate) struct Note(pub(crate) String);

impl Textual for Note {
    const WHAT: &'static str = "text";

    fn parse(text: &str) -> Result<Note, Complaint> {
        note(text).map_or_else(|| Ok(Note(text.to_owned())), Err)
    }

    fn print(&self) -> String {
        self.0.clone()
    }
}

/// The rule of a [`Note`].
pub(crate) fn note(text: &str) -> Option<Complaint> {
    if text
        .chars()
        .any(|c| c.is_control() && !matches!(c, '\n' | '\r' | '\t'))
    {
        return Some(Complaint::new(
            "a control character in text",
            "a note may have line breaks and tabs",
        ));
    }
    free_text(text, 2_000)
}

fn free_text(text: &str, most: usize) -> Option<Complaint> {
    (text.chars().count() > most)
        .then(|| Complaint::new(format!("more than {most} characters"), ""))
}
