//! The canonical encoding of a request, which is the same in every language.

use serde_json::{Number, Value};

/// Rewrites a request with `method` first, and `args` in the form of RFC 8785. Returns `None` unless it is JSON.
pub(super) fn canonical(request: &str) -> Option<String> {
    let request: Value = serde_json::from_str(request).ok()?;
    Some(format!(r#"{{"method":{},"args":{}}}"#, request["method"], write(&request["args"])))
}

fn write(json: &Value) -> String {
    match json {
        Value::Object(object) => {
            let mut members: Vec<_> = object.iter().collect();
            members.sort_by(|(a, _), (b, _)| a.encode_utf16().cmp(b.encode_utf16()));
            let member =
                |(key, value): (&String, &Value)| format!("{}:{}", Value::from(key.as_str()), write(value));
            format!("{{{}}}", members.into_iter().map(member).collect::<Vec<_>>().join(","))
        }
        Value::Array(items) => format!("[{}]", items.iter().map(write).collect::<Vec<_>>().join(",")),
        Value::Number(value) => number(value),
        _ => json.to_string(),
    }
}

/// Formats a number with the digits that `serde_json` chooses, but uses an exponent only below 10⁻⁶ and from
/// 10²¹.
fn number(value: &Number) -> String {
    let text = value.to_string();
    let Some((mantissa, Ok(exponent))) = text.split_once('e').map(|(a, b)| (a, b.parse::<isize>())) else {
        return if text == "-0.0" { "0" } else { text.strip_suffix(".0").unwrap_or(&text) }.to_owned();
    };
    let sign = if mantissa.starts_with('-') { "-" } else { "" };
    let (digits, places) = (mantissa.replace(['-', '.'], ""), exponent.unsigned_abs());
    match exponent {
        -6..0 => format!("{sign}0.{}{digits}", "0".repeat(places - 1)),
        0..21 => format!("{sign}{digits:0<width$}", width = places + 1),
        _ => format!("{mantissa}e{exponent:+}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn canonical_encoding_matches_test_vectors() {
        let vectors: Vec<String> =
            serde_json::from_str(include_str!("../../../tests/typed/requests.json")).unwrap();
        for expected in vectors {
            let reformatted = format!("{:#}", serde_json::from_str::<Value>(&expected).unwrap());
            assert_eq!(canonical(&reformatted).unwrap(), expected);
        }
        let floats = canonical(r#"{"args": [3.0, -0.0, 1e17, -1.5e16], "method": "m"}"#).unwrap();
        assert_eq!(floats, r#"{"method":"m","args":[3,0,100000000000000000,-15000000000000000]}"#);
    }
}
