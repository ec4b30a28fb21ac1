//! The description of a WebSocket stream that its peer is sent.

use env::MediaStream;
use record::CallId;
use trunk::settings::Delivery;
use trunk::{Name, ServiceUrl, Trunk};

use crate::wire::context::Context;

/// The facts of a call for its streams.
pub(crate) struct StreamFacts<'a> {
    pub call: CallId,
    pub tenant: Option<&'a Name>,
    /// The trunk whose key and timeout apply.
    pub trunk: Option<&'a Trunk>,
    /// The caller's number as it may be shown, and the called one.
    pub numbers: [&'a str; 2],
}

impl StreamFacts<'_> {
    /// The stream with this number. `tracks` is `None` for a voice bot. `callSid` is the same at every owner of the call.
    pub fn stream(
        &self,
        context: &Context,
        number: u16,
        url: &ServiceUrl,
        tracks: Option<[bool; 2]>,
    ) -> MediaStream {
        let decoded =
            |text: &str| String::from_utf8_lossy(&sip::decode(text.as_bytes())).into_owned();
        let mut parameters: Vec<_> = url
            .parameters()
            .map(|(name, value)| (decoded(name), decoded(value)))
            .collect();
        let [from, to] = self.numbers;
        let id = self.call.to_string();
        for (name, value) in [
            ("call_id", id.as_str()),
            ("from_number", from),
            ("to_number", to),
        ] {
            if parameters.iter().all(|(known, _)| known != name) {
                parameters.push((name.to_owned(), value.to_owned()));
            }
        }
        let account = self
            .tenant
            .and_then(|name| context.resources.tenants.get(name)?.account_sid.clone());
        let stream = context.secret.digest(&[
            b"stream",
            id.as_bytes(),
            &number.to_be_bytes(),
            &context.epoch.0.to_be_bytes(),
        ]);
        let key = self
            .trunk
            .map(|trunk| context.secret.stream_key(trunk, &context.resources));
        MediaStream {
            url: url.address().to_owned(),
            is_restricted: url.is_restricted,
            signature: key.map(|key| auth::twilio_signature(key.as_bytes(), &url.requested())),
            connect_timeout: self.trunk.map_or(Delivery::STREAM_TIMEOUT, |trunk| {
                trunk.delivery.stream_timeout
            }),
            is_two_way: tracks.is_none(),
            tracks: tracks.unwrap_or([true, false]),
            account: account.unwrap_or_else(|| format!("AC{:032x}", 0)),
            call: format!("CA{:032x}", self.call.0),
            stream: format!("MZ{stream:032x}"),
            parameters,
        }
    }
}
