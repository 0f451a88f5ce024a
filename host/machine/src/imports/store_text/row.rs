//! Renders a pair of a typed table as an element of a page: `{"key":["A",7],"value":{"free":true}}`.

use super::shape::Shape;

const INTEGER_TAG: u8 = 1;
const TEXT_TAG: u8 = 2;
const TEXT_END: [u8; 2] = [0, 1];

/// Appends a row to `json`. Returns `None`, and leaves `json` unusable, unless the row's text matches `shape`.
pub(super) fn append(json: &mut Vec<u8>, key_parts: &[u8], value: &[u8], shape: &Shape) -> Option<()> {
    let start = json.len();
    json.extend_from_slice(br#"{"key":"#);
    append_key(json, key_parts)?;
    json.extend_from_slice(br#","value":"#);
    json.extend_from_slice(value);
    json.push(b'}');
    shape.matches(str::from_utf8(&json[start..]).ok()?).then_some(())
}

/// Appends a single part as it is, and several as an array.
fn append_key(json: &mut Vec<u8>, parts: &[u8]) -> Option<()> {
    let start = json.len();
    let mut rest = append_part(json, parts)?;
    if !rest.is_empty() {
        json.insert(start, b'[');
        while !rest.is_empty() {
            json.push(b',');
            rest = append_part(json, rest)?;
        }
        json.push(b']');
    }
    Some(())
}

/// Appends the first part, and returns the others. Returns `None` for text with a zero byte, which has an escape.
fn append_part<'a>(json: &mut Vec<u8>, parts: &'a [u8]) -> Option<&'a [u8]> {
    match parts.split_first()? {
        (&INTEGER_TAG, rest) => {
            let (integer, rest) = rest.split_first_chunk()?;
            serde_json::to_writer(json, &(i64::from_be_bytes(*integer) ^ i64::MIN)).ok()?;
            Some(rest)
        }
        (&TEXT_TAG, rest) => {
            let (text, rest) = rest.split_at(rest.iter().position(|byte| *byte == 0)?);
            serde_json::to_writer(json, str::from_utf8(text).ok()?).ok()?;
            rest.strip_prefix(&TEXT_END)
        }
        _ => None,
    }
}
