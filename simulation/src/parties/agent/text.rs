//! A SIP message before it is sent.

use std::fmt;

use super::message::Message;

/// A start line, header fields and a body.
pub struct Text {
    start: String,
    fields: Vec<String>,
    body: String,
}

impl Text {
    pub(super) const fn new(start: String) -> Text {
        Text {
            start,
            fields: Vec::new(),
            body: String::new(),
        }
    }

    pub(super) fn of(message: &Message) -> Text {
        let fields = message
            .text
            .lines()
            .skip(1)
            .take_while(|line| !line.is_empty())
            .map(str::to_owned)
            .collect();
        let mut text = Text {
            start: message.start().to_owned(),
            fields,
            body: message.body().to_owned(),
        };
        text.remove("Content-Length");
        text
    }

    /// RFC 3261 §8.2.6.2.
    pub(super) fn response(status: u16, request: &Message, to: &str) -> Text {
        let mut text = Text::new(format!("SIP/2.0 {status} Status"));
        text.copy(request, &["Via", "From", "Call-ID", "CSeq"]);
        text.extend([format!("To: {to}")]);
        text
    }

    /// A response that begins no dialog.
    pub(super) fn stateless_response(status: u16, request: &Message) -> Text {
        let tag = if request.has_to_tag() { "" } else { ";tag=o" };
        Text::response(status, request, &format!("{}{tag}", request.header("To")))
    }

    /// A CANCEL (§9.1), or the ACK of a refusal (§17.1.1.3).
    pub(super) fn hop_by_hop(method: &str, invite: &Message, to: &str) -> Text {
        let mut text = Text::new(format!("{method} {} SIP/2.0", invite.uri()));
        text.copy(invite, &["Via", "From", "Call-ID"]);
        text.extend([
            format!("To: {to}"),
            format!("CSeq: {} {method}", invite.cseq().0),
            "Max-Forwards: 70".to_owned(),
        ]);
        text
    }

    fn copy(&mut self, from: &Message, names: &[&str]) {
        for name in names {
            self.extend(
                from.headers(name)
                    .iter()
                    .map(|value| format!("{name}: {value}")),
            );
        }
    }

    /// Adds fields behind the others.
    pub fn extend(&mut self, fields: impl IntoIterator<Item = String>) {
        self.fields.extend(fields);
    }

    /// Adds a field, in place of those of its name.
    pub fn set(&mut self, field: &str) {
        self.remove(field.split(':').next().unwrap_or_default());
        self.fields.push(field.to_owned());
    }

    /// Removes the fields of a name.
    pub fn remove(&mut self, name: &str) {
        self.fields
            .retain(|field| field.split(':').next() != Some(name));
    }

    /// Sets the Request-URI.
    pub fn set_uri(&mut self, uri: &str) {
        self.start = format!(
            "{} {uri} SIP/2.0",
            self.start.split(' ').next().unwrap_or_default()
        );
    }

    /// Replaces a text wherever it occurs.
    pub fn replace(&mut self, old: &str, new: &str) {
        for part in self
            .fields
            .iter_mut()
            .chain([&mut self.start, &mut self.body])
        {
            *part = part.replace(old, new);
        }
    }

    /// Sets the body, with the type of SDP.
    pub fn set_body(&mut self, body: &str) {
        self.set("Content-Type: application/sdp");
        if body.is_empty() {
            self.remove("Content-Type");
        }
        body.clone_into(&mut self.body);
    }
}

impl fmt::Display for Text {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Text {
            start,
            fields,
            body,
        } = self;
        write!(
            f,
            "{start}\r\n{}\r\nContent-Length: {}\r\n\r\n{body}",
            fields.join("\r\n"),
            body.len()
        )
    }
}
