//! The routing key in a query string.

use super::query_string;
use crate::{ApiError, validate};
use bytes::Bytes;
use quorate_proto::v1;
use quorate_types::decode_hex;
use tonic::codegen::http::request::Parts;

/// The parameters that [`route`] reads.
pub(super) const PARAMETERS: [&str; 3] = ["key", "key_hex", "before"];

/// The route of a command or query. An empty value is the empty key.
pub(super) fn route(parts: &Parts) -> Result<Option<v1::Route>, ApiError> {
    let (mut keys, mut before) = (Vec::new(), false);
    for (name, value) in query_string(parts) {
        match name.as_str() {
            "key" => keys.push(Bytes::from(value)),
            "key_hex" => {
                keys.push(decode_hex(&value).map_err(|detail| validate::invalid("key_hex", detail))?);
            }
            "before" => before = validate::parse("before", &value)?,
            _ => {}
        }
    }
    match keys.pop() {
        Some(_) if !keys.is_empty() => Err(validate::invalid("key_hex", "cannot be combined with `key`")),
        None if before => Err(validate::invalid("before", "requires `key` or `key_hex`")),
        key => Ok(key.map(|key| v1::Route { key, before })),
    }
}
