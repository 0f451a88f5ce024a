//! Builds requests for typed plugins, and compares their results with the expected JSON.

use bytes::Bytes;
use serde::Deserialize;
use serde_json::{Number, Value, json};

/// A call of a typed method: `{ method = "add", args = { amount = 1 } }`.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq)]
#[serde(deny_unknown_fields)]
pub struct MethodCall {
    method: String,
    args: Option<Json>,
}

impl MethodCall {
    pub(crate) fn request(&self) -> Bytes {
        let args = self.args.as_ref().map_or_else(|| json!({}), |args| args.0.clone());
        format!(r#"{{"method":{},"args":{args}}}"#, json!(self.method)).into()
    }
}

/// A JSON value that is written in TOML.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq)]
#[serde(try_from = "toml::Value")]
pub(crate) struct Json(pub(crate) Value);

impl TryFrom<toml::Value> for Json {
    type Error = String;

    fn try_from(value: toml::Value) -> Result<Self, String> {
        toml_to_json(value).map(Self)
    }
}

fn toml_to_json(value: toml::Value) -> Result<Value, String> {
    Ok(match value {
        toml::Value::String(text) => text.into(),
        toml::Value::Integer(number) => number.into(),
        toml::Value::Float(number) => Number::from_f64(number).ok_or("JSON has only finite numbers")?.into(),
        toml::Value::Boolean(flag) => flag.into(),
        toml::Value::Datetime(time) => time.to_string().into(),
        toml::Value::Array(items) => items.into_iter().map(toml_to_json).collect::<Result<_, _>>()?,
        toml::Value::Table(fields) => {
            let fields = fields.into_iter().map(|(name, value)| Ok((name, toml_to_json(value)?)));
            Value::Object(fields.collect::<Result<_, String>>()?)
        }
    })
}

/// Whether two typed values are equal. A `null` field equals an absent one, and `1.0` equals `1`.
#[must_use]
pub fn same_json(left: &Value, right: &Value) -> bool {
    match (left, right) {
        (Value::Number(a), Value::Number(b)) if a.is_f64() || b.is_f64() => a.as_f64() == b.as_f64(),
        (Value::Array(a), Value::Array(b)) => {
            a.len() == b.len() && a.iter().zip(b).all(|(a, b)| same_json(a, b))
        }
        (Value::Object(a), Value::Object(b)) => {
            a.keys().chain(b.keys()).all(|name| same_json(&left[name], &right[name]))
        }
        _ => left == right,
    }
}

pub(crate) fn has_result(reply: &[u8], expected: &Value) -> bool {
    serde_json::from_slice(reply).is_ok_and(|result| same_json(&result, expected))
}

pub(crate) fn has_code(rejection: &[u8], expected: &str) -> bool {
    serde_json::from_slice::<Value>(rejection).is_ok_and(|rejection| rejection["code"] == expected)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn results_are_compared_as_json_values_rather_than_as_text() {
        let expected = json!({"rows": [1, "2"]});
        assert!(has_result(br#"{"next": null, "rows": [1.0, "2"]}"#, &expected));
        for other in
            [r#"{"rows": [1]}"#, r#"{"rows": [1, 2]}"#, r#"{"rows": [1, "2"], "next": ""}"#, "{}", "rows"]
        {
            assert!(!has_result(other.as_bytes(), &expected), "{other}");
        }
        assert!(has_code(br#"{"code": "TAKEN"}"#, "TAKEN"));
        assert!(!has_code(br#"{"code": "OTHER", "message": "TAKEN"}"#, "TAKEN"));
    }
}
