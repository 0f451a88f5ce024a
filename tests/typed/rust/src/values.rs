//! The record that the test vectors fill in, to check the encoding of each value type.

use quorate_typed::{Bytes, Decimal, Int64, Time, Uint64};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use std::collections::BTreeMap;

/// One optional field for each kind of value.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub(crate) struct Values {
    text: Option<String>,
    bytes: Option<Bytes>,
    flag: Option<bool>,
    integer: Option<i64>,
    int64: Option<Int64>,
    uint64: Option<Uint64>,
    decimal: Option<Decimal>,
    float: Option<f64>,
    time: Option<Time>,
    color: Option<Color>,
    list: Option<Vec<Int64>>,
    map: Option<BTreeMap<String, Int64>>,
    items: Option<Vec<Item>>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
enum Color {
    Red,
    DarkGreen,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
struct Item {
    name: String,
    count: Int64,
}

impl Values {
    pub(crate) fn native(self) -> String {
        let hex = |bytes: &[u8]| bytes.iter().map(|byte| format!("{byte:02x}")).collect();
        let mut parts: Vec<String> = Vec::new();
        parts.extend(self.text.map(|text| hex(text.as_bytes())));
        parts.extend(self.bytes.map(|bytes| hex(&bytes)));
        parts.extend(self.flag.map(|flag| flag.to_string()));
        parts.extend(self.integer.map(|integer| integer.to_string()));
        parts.extend(self.int64.map(|integer| integer.0.to_string()));
        parts.extend(self.uint64.map(|integer| integer.0.to_string()));
        parts.extend(self.decimal.map(|decimal| decimal.to_string()));
        parts.extend(self.float.map(|float| hex(&float.to_be_bytes())));
        parts.extend(self.time.map(|time| time.unix_ms().to_string()));
        parts.extend(
            self.color.map(|color| if color == Color::Red { "red" } else { "dark-green" }.to_owned()),
        );
        parts.extend(self.list.iter().flatten().map(Int64::to_string));
        parts.extend(self.map.iter().flatten().map(|(key, value)| format!("{key}={value}")));
        parts.extend(self.items.iter().flatten().map(|item| format!("{}={}", item.name, item.count)));
        parts.join(",")
    }
}

/// Converts between the probe's `Values` and the stub's.
pub(crate) fn convert<T: DeserializeOwned>(values: impl Serialize) -> T {
    serde_json::to_value(values).and_then(serde_json::from_value).expect("both records have the same fields")
}
