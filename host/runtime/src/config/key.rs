//! Describes the keys of the configuration file, and converts their values to and from field types.

use super::NodeConfig;
use quorate_node::applying::LocalSnapshots;
use std::{fmt, ops::RangeInclusive, time::Duration};

/// A key of the configuration file that has a default.
pub struct Key {
    /// The TOML table that contains the key.
    pub section: &'static str,
    /// The key's name within its section.
    pub name: &'static str,
    /// A one-line description for users.
    pub comment: &'static str,
    /// The default value, in the file's syntax.
    pub default: &'static str,
    /// Whether the key accepts `"auto"`.
    pub accepts_auto: bool,
    /// Whether the key can be changed without a restart.
    pub is_reloadable: bool,
    /// The allowed numeric ranges. If empty, no range is checked here, and `comment` states any constraints.
    pub(super) allowed: &'static [RangeInclusive<u64>],
    pub(super) get: fn(&NodeConfig) -> Value,
    pub(super) set: fn(&mut NodeConfig, Value) -> Result<(), &'static str>,
}

impl Key {
    /// Validates a value from the file, and stores it in `config`.
    ///
    /// # Errors
    /// If the value has the wrong type or is out of range. The message states what is allowed.
    pub fn set(&self, config: &mut NodeConfig, value: Value) -> Result<(), String> {
        let is_in_range = match value {
            Value::Number(number) => {
                self.allowed.is_empty() || self.allowed.iter().any(|range| range.contains(&number))
            }
            Value::Auto if self.accepts_auto => {
                config.auto.insert(self.name);
                return Ok(());
            }
            Value::Bool(_) | Value::Auto | Value::Always | Value::Never => true,
        };
        if !is_in_range {
            return Err(format!("{} is {value}, and must be {}", self.name, self.range()));
        }
        (self.set)(config, value)
            .map_err(|expected| format!("{} is {value}, and must be {expected}", self.name))
    }

    /// Returns the keywords that the key accepts besides values of its default's type, for an error message.
    #[must_use]
    pub fn alternatives(&self) -> Option<&'static str> {
        if self.accepts_auto {
            return Some(r#""auto""#);
        }
        self.default.starts_with('"').then_some(r#""always" or "never""#)
    }

    /// Returns the key's value in `config`, as it would appear in the file.
    #[must_use]
    pub fn get(&self, config: &NodeConfig) -> Value {
        if config.auto.contains(self.name) { Value::Auto } else { (self.get)(config) }
    }

    pub(super) fn copy(&self, from: &NodeConfig, to: &mut NodeConfig) {
        let set = (self.set)(to, (self.get)(from));
        debug_assert!(set.is_ok(), "{} does not accept its own value", self.name);
    }

    /// Sets a numeric key to the value in its main range that is closest to this number.
    pub(crate) fn set_clamped(&self, config: &mut NodeConfig, number: u64) {
        let number = self.allowed.first().map_or(number, |range| number.clamp(*range.start(), *range.end()));
        let set = (self.set)(config, Value::Number(number));
        debug_assert!(set.is_ok(), "{} is not numeric", self.name);
    }

    /// Formats the allowed numeric ranges, such as `1000 to 60000 or 0`. Empty if the key has none.
    #[must_use]
    pub fn range(&self) -> String {
        let format_range = |range: &RangeInclusive<u64>| match (range.start(), range.end()) {
            (start, end) if start == end => start.to_string(),
            (start, end) => format!("{start} to {end}"),
        };
        self.allowed.iter().map(format_range).collect::<Vec<_>>().join(" or ")
    }
}

/// A value of the configuration file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Value {
    /// A non-negative integer.
    Number(u64),
    Bool(bool),
    /// `"auto"`: the node chooses the value. For a numeric key, it derives the value from the machine's
    /// resources at startup.
    Auto,
    /// The keyword `"always"`.
    Always,
    /// The keyword `"never"`.
    Never,
}

impl Value {
    /// Parses a keyword such as `auto`. Returns `None` for any other string.
    #[must_use]
    pub fn from_keyword(word: &str) -> Option<Self> {
        match word {
            "auto" => Some(Self::Auto),
            "always" => Some(Self::Always),
            "never" => Some(Self::Never),
            _ => None,
        }
    }
}

impl fmt::Display for Value {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Number(number) => number.fmt(formatter),
            Self::Bool(switch) => switch.fmt(formatter),
            Self::Auto => formatter.write_str("\"auto\""),
            Self::Always => formatter.write_str("\"always\""),
            Self::Never => formatter.write_str("\"never\""),
        }
    }
}

impl From<u64> for Value {
    fn from(number: u64) -> Self {
        Self::Number(number)
    }
}

impl From<bool> for Value {
    fn from(switch: bool) -> Self {
        Self::Bool(switch)
    }
}

impl TryFrom<Value> for u64 {
    type Error = &'static str;

    fn try_from(value: Value) -> Result<Self, Self::Error> {
        match value {
            Value::Number(number) => Ok(number),
            _ => Err("a number"),
        }
    }
}

impl TryFrom<Value> for bool {
    type Error = &'static str;

    fn try_from(value: Value) -> Result<Self, Self::Error> {
        match value {
            Value::Bool(switch) => Ok(switch),
            _ => Err("true or false"),
        }
    }
}

impl From<LocalSnapshots> for Value {
    fn from(mode: LocalSnapshots) -> Self {
        match mode {
            LocalSnapshots::Auto => Self::Auto,
            LocalSnapshots::Always => Self::Always,
            LocalSnapshots::Never => Self::Never,
        }
    }
}

impl TryFrom<Value> for LocalSnapshots {
    type Error = &'static str;

    fn try_from(value: Value) -> Result<Self, Self::Error> {
        match value {
            Value::Auto => Ok(Self::Auto),
            Value::Always => Ok(Self::Always),
            Value::Never => Ok(Self::Never),
            Value::Number(_) | Value::Bool(_) => Err(r#""auto", "always" or "never""#),
        }
    }
}

/// A field type of [`NodeConfig`] that converts to and from its representation in the file.
pub(super) trait Setting {
    /// The type of the value in the file, such as milliseconds for a `Duration`.
    type Raw;

    fn from_raw(raw: Self::Raw) -> Self;

    /// The inverse of [`from_raw`](Self::from_raw).
    fn to_raw(&self) -> Self::Raw;
}

/// Implements `Setting` from rows of the form `Type, raw: RawType => from_raw, field => to_raw;`.
macro_rules! impl_setting {
    ($($type:ty, $raw:ident: $raw_type:ty => $from_raw:expr, $field:ident => $to_raw:expr;)+) => {
        $(impl Setting for $type {
            type Raw = $raw_type;

            fn from_raw($raw: $raw_type) -> Self {
                $from_raw
            }

            fn to_raw(&self) -> $raw_type {
                let $field = *self;
                $to_raw
            }
        })+
    };
}

impl_setting! {
    u64, number: u64 => number, field => field;
    usize, number: u64 => Self::try_from(number).unwrap_or(Self::MAX), field => field as u64;
    u32, number: u64 => Self::try_from(number).unwrap_or(Self::MAX), field => field.into();
    bool, switch: bool => switch, field => field;
    LocalSnapshots, mode: LocalSnapshots => mode, field => field;
    Duration, milliseconds: u64 => Self::from_millis(milliseconds),
        field => u64::try_from(field.as_millis()).unwrap_or(u64::MAX);
    Option<u64>, number: u64 => (number > 0).then_some(number), field => field.unwrap_or(0);
    Option<Duration>, milliseconds: u64 => (milliseconds > 0).then(|| Duration::from_millis(milliseconds)),
        field => field.unwrap_or_default().to_raw();
}
