//! The messages of a stream that carry audio or commands. There are fifty a second each way, so they build no JSON tree.

use std::borrow::Cow;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use env::BotCommand;
use serde::{Deserialize, Serialize, Serializer};

/// A `media` message for the peer.
#[derive(Serialize)]
#[serde(tag = "event", rename = "media", rename_all = "camelCase")]
pub(super) struct MediaMessage<'a> {
    #[serde(serialize_with = "as_text")]
    pub sequence_number: u64,
    pub media: Media<'a>,
    pub stream_sid: &'a str,
}

/// 20 ms of one track.
#[derive(Serialize)]
pub(super) struct Media<'a> {
    pub track: &'a str,
    #[serde(serialize_with = "as_text")]
    pub chunk: u64,
    #[serde(serialize_with = "as_text")]
    pub timestamp: u64,
    #[serde(serialize_with = "as_base64")]
    pub payload: &'a [u8],
}

/// The command in a bot's message; `None` if the message is malformed or has none.
pub(super) fn parse_command(json: &str) -> Option<BotCommand> {
    let message: BotMessage<'_> = serde_json::from_str(json).ok()?;
    match &*message.event {
        "media" => BASE64
            .decode(&*message.media?.payload?.0)
            .ok()
            .map(BotCommand::Play),
        "mark" => Some(BotCommand::Mark(message.mark?.name?)),
        "clear" => Some(BotCommand::Clear),
        _ => None,
    }
}

#[derive(Deserialize)]
struct BotMessage<'a> {
    #[serde(borrow)]
    event: Cow<'a, str>,
    #[serde(borrow)]
    media: Option<BotMedia<'a>>,
    mark: Option<BotMark>,
}

#[derive(Deserialize)]
struct BotMedia<'a> {
    #[serde(borrow)]
    payload: Option<Text<'a>>,
}

#[derive(Deserialize)]
struct BotMark {
    name: Option<String>,
}

/// A string that is copied only if it has escapes. Serde borrows a `Cow` only where it is a field's whole type.
#[derive(Deserialize)]
struct Text<'a>(#[serde(borrow)] Cow<'a, str>);

/// The format has numbers as strings.
fn as_text<S: Serializer>(number: &u64, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_str(number)
}

fn as_base64<S: Serializer>(octets: &[u8], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(&BASE64.encode(octets))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn audio_has_the_fields_of_twilio_with_numbers_as_strings() {
        let message = MediaMessage {
            sequence_number: 3,
            media: Media {
                track: "inbound",
                chunk: 1,
                timestamp: 20,
                payload: &[0xFF; 3],
            },
            stream_sid: "MZ1",
        };
        assert_eq!(
            serde_json::to_string(&message).unwrap(),
            r#"{"event":"media","sequenceNumber":"3","media":{"track":"inbound","chunk":"1","timestamp":"20","payload":"////"},"streamSid":"MZ1"}"#
        );
    }

    #[test]
    fn commands_are_read_in_any_order_and_with_escapes_and_other_fields() {
        let check = |json: &str, expected| assert_eq!(parse_command(json), expected, "{json}");
        let play = || Some(BotCommand::Play(vec![0xFF; 3]));
        check(r#"{"event":"media","media":{"payload":"////"}}"#, play());
        check(
            r#"{"media":{"track":1,"payload":"\/\/\/\/"},"mark":{},"streamSid":null,"event":"media"}"#,
            play(),
        );
        check(
            r#"{"event":"mark","media":null,"mark":{"name":"end"}}"#,
            Some(BotCommand::Mark("end".to_owned())),
        );
        check(r#"{"event":"clear","media":{}}"#, Some(BotCommand::Clear));
        check(r#"{"event":"media","media":{"payload":"?"}}"#, None);
        check(r#"{"event":"media"}"#, None);
        check(r#"{"event":"other"}"#, None);
        check("[", None);
    }
}
