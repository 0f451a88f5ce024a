//! The `Idempotency-Key` header of HTTP, and the gRPC metadata of the same name.

use super::{ApiError, validate};
use quorate_types::IdempotencyKey;
use tonic::codegen::http::HeaderMap;

pub(super) const IDEMPOTENCY_KEY: &str = "idempotency-key";

/// The key of a request, from its headers or its `field`; empty if it has none. All given values must agree.
pub(super) fn key(headers: &HeaderMap, field: &str) -> Result<String, ApiError> {
    let mut key = field.to_owned();
    for value in headers.get_all(IDEMPOTENCY_KEY) {
        let text = unquote(&String::from_utf8_lossy(value.as_bytes())).ok_or_else(|| {
            let detail =
                "a quoted key must end at its closing quote, and may escape only quotes and backslashes";
            validate::invalid(IDEMPOTENCY_KEY, detail)
        })?;
        // An empty header is refused here. Treating it as absent would make retries unsafe.
        validate::parse::<IdempotencyKey>(IDEMPOTENCY_KEY, &text)?;
        if !key.is_empty() && key != text {
            return Err(validate::invalid(IDEMPOTENCY_KEY, "given more than once, with different values"));
        }
        key = text;
    }
    Ok(key)
}

/// Decodes a structured-field string (RFC 8941). A value that does not start with a quote is taken literally.
fn unquote(value: &str) -> Option<String> {
    let Some(quoted) = value.strip_prefix('"') else { return Some(value.to_owned()) };
    let (mut rest, mut text) = (quoted.chars(), String::new());
    loop {
        match rest.next()? {
            '"' => return rest.as_str().is_empty().then_some(text),
            '\\' => text.push(rest.next().filter(|escaped| matches!(escaped, '"' | '\\'))?),
            other => text.push(other),
        }
    }
}
