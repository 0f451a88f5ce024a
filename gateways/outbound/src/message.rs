//! Encodes an event as the JSON body of a request.

use base64::{Engine, engine::general_purpose::STANDARD};
use bytes::Bytes;
use quorate_client::Event;
use serde::de::IgnoredAny;
use serde_json::Value;
use std::time::{Duration, UNIX_EPOCH};

/// The end of the year 9999, which is the last time that RFC 3339 can express.
const TIME_MS_MAX: u64 = 253_402_300_799_999;

/// Returns the body for an event of `group`. It is the same in every delivery.
pub(crate) fn body(group: &str, event: &Event) -> Bytes {
    let time_ms = event.position.map_or(0, |position| position.time_ms).min(TIME_MS_MAX);
    let timestamp = humantime::format_rfc3339_millis(UNIX_EPOCH + Duration::from_millis(time_ms));
    let key = match event.key.as_deref().map(|key| (key, str::from_utf8(key))) {
        None => String::new(),
        Some((_, Ok(text))) => format!(r#""key":{},"#, Value::from(text)),
        Some((key, Err(_))) => format!(r#""key_base64":"{}","#, STANDARD.encode(key)),
    };
    let (encoding, data) = match str::from_utf8(&event.payload) {
        // Copy the text, because parsing would round large numbers and reorder the members of objects.
        Ok(text) if serde_json::from_str::<IgnoredAny>(text).is_ok() => ("json", text.to_owned()),
        Ok(text) => ("text", Value::from(text).to_string()),
        Err(_) => ("base64", Value::from(STANDARD.encode(&event.payload)).to_string()),
    };
    let (topic, group) = (Value::from(event.topic.as_str()), Value::from(group));
    Bytes::from(format!(
        r#"{{"type":{topic},"timestamp":"{timestamp}","group":{group},{key}"encoding":"{encoding}","data":{data}}}"#
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_client::Position;
    use serde_json::json;

    fn event(payload: &[u8]) -> Event {
        Event {
            position: Some(Position { index: 7, ordinal: 0, time_ms: 1_614_265_330_042 }),
            topic: "placed".to_owned(),
            payload: Bytes::copy_from_slice(payload),
            ..Event::default()
        }
    }

    fn parsed(event: &Event) -> Value {
        serde_json::from_slice(&body("acme/orders", event)).unwrap()
    }

    #[test]
    fn json_payload_is_embedded_unchanged() {
        let event =
            Event { key: Some(Bytes::from("ada")), ..event(br#"{"z": 123456789012345678901, "a": 1.0}"#) };
        let expected = concat!(
            r#"{"type":"placed","timestamp":"2021-02-25T15:02:10.042Z","group":"acme/orders","key":"ada","#,
            r#""encoding":"json","data":{"z": 123456789012345678901, "a": 1.0}}"#
        );
        assert_eq!(str::from_utf8(&body("acme/orders", &event)).unwrap(), expected);
    }

    #[test]
    fn other_payloads_become_strings_and_cannot_add_members() {
        for text in ["", "plain\n", r#"1,"type":"forged""#, "{} {}", "\u{feff}1"] {
            let message = parsed(&event(text.as_bytes()));
            assert_eq!((&message["encoding"], &message["data"]), (&json!("text"), &json!(text)));
            assert_eq!(message["type"], "placed");
        }
        let message = parsed(&event(b"\xff\x00"));
        assert_eq!((&message["encoding"], &message["data"]), (&json!("base64"), &json!("/wA=")));
    }

    #[test]
    fn any_topic_key_and_time_yield_valid_json() {
        let message = parsed(&Event {
            position: Some(Position { index: 7, ordinal: 0, time_ms: u64::MAX }),
            topic: "a\"\n".to_owned(),
            key: Some(Bytes::from_static(b"\xff")),
            ..Event::default()
        });
        let expected = json!({
            "type": "a\"\n",
            "timestamp": "9999-12-31T23:59:59.999Z",
            "group": "acme/orders",
            "key_base64": "/w==",
            "encoding": "text",
            "data": "",
        });
        assert_eq!(message, expected);
    }
}
