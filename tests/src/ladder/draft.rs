//! A message that a ladder may change before it is sent.

use simulation::parties::agent::Text;

use super::leg::Leg;

/// A request or response with the usual content, which the ladder may change.
#[must_use]
pub struct Draft<'a> {
    leg: Leg<'a>,
    text: Text,
}

impl<'a> Draft<'a> {
    pub(super) const fn new(leg: Leg<'a>, text: Text) -> Draft<'a> {
        Draft { leg, text }
    }

    /// With this header field, in place of those of its name.
    pub fn with(mut self, field: &str) -> Self {
        self.text.set(field);
        self
    }

    /// With this header field behind those of its name.
    pub fn and(mut self, field: &str) -> Self {
        self.text.extend([field.to_owned()]);
        self
    }

    /// Without the header fields of this name.
    pub fn without(mut self, name: &str) -> Self {
        self.text.remove(name);
        self
    }

    /// With this Request-URI.
    pub fn uri(mut self, uri: &str) -> Self {
        self.text.set_uri(uri);
        self
    }

    /// With this body. Its type is SDP, unless [`Draft::with`] changes that afterwards.
    pub fn body(mut self, body: &str) -> Self {
        self.text.set_body(body);
        self
    }

    /// With SDP for one audio stream of these static payload types; 101 is `telephone-event`.
    pub fn audio(self, formats: &str) -> Self {
        let sdp = self.leg.dialog(|dialog| dialog.audio.describe(formats));
        self.body(&sdp)
    }

    /// With SDP that has these lines behind the session's own. `PORT` stands for the leg's media port.
    pub fn media(self, lines: &str) -> Self {
        let sdp = self.leg.dialog(|dialog| dialog.audio.session(lines));
        self.body(&sdp)
    }

    /// With an offer of SRTP.
    pub fn srtp(self) -> Self {
        let sdp = self.leg.dialog(|dialog| dialog.audio.offer_srtp());
        self.body(&sdp)
    }

    /// With a text replaced wherever it occurs.
    pub fn replace(mut self, old: &str, new: &str) -> Self {
        self.text.replace(old, new);
        self
    }

    /// Sends it.
    pub fn send(self) -> Leg<'a> {
        self.leg
            .agent(|agent, dialog| agent.send(dialog, &self.text));
        self.leg
    }
}
