//! Decodes JSON by the rules of the typed format, which are stricter than serde_json's, and names invalid fields.

mod buffered;
mod deserializer;
mod field_name;

pub(crate) use field_name::FieldName;

use crate::{Data, describe::schema};
use deserializer::{Decoder, State};
use serde::de::{self, DeserializeOwned};
use serde_json::Value;
use std::fmt;

const EXPECTED_INTEGER: &str = "expected an integer within ±(2^53 - 1)";

/// Implements `Deserializer` methods by delegating to `$target`, which keeps the code generated for each type
/// small.
macro_rules! forward {
    ($target:ident: $($method:ident $(($($parameter:ty),*))?)*) => {$(
        fn $method<V: Visitor<'a>>(self, $($(_: $parameter,)*)? visitor: V) -> Result<V::Value, Self::Error> {
            self.$target(visitor)
        }
    )*};
}

pub(crate) use forward;

/// Decodes arguments, in which an unknown field is an error.
pub(crate) fn strict<T: Data>(json: &Value) -> Result<T, ValidationError> {
    let state = State::strict();
    let result = decode(json, &state);
    if state.has_buffered.get() {
        buffered::check(schema::<T>, json)?;
    }
    result
}

/// Decodes a stored row, whose removed fields are ignored even if its type denies unknown ones.
pub(crate) fn row<T: DeserializeOwned>(json: &Value) -> Result<T, ValidationError> {
    decode(json, &State::row())
}

/// Decodes other data, in which the type decides about unknown fields.
pub(crate) fn lenient<T: DeserializeOwned>(json: &Value) -> Result<T, ValidationError> {
    decode(json, &State::default())
}

/// Decodes `json`, treating `null` as absent in fields that are not nullable.
///
/// serde does not reveal which fields have a default. So if a field refuses `null`, decoding restarts with
/// its nulls treated as absent. That happens at most once for each field of a type. In the same way, a struct
/// that refuses an unknown field of a row is no longer shown any.
fn decode<T: DeserializeOwned>(json: &Value, state: &State) -> Result<T, ValidationError> {
    loop {
        let known = state.refusals();
        let result = T::deserialize(Decoder { json, state });
        if state.refusals() == known {
            return result;
        }
    }
}

#[derive(Debug)]
pub(crate) struct ValidationError {
    /// The path of the invalid field, such as `.seats[2].row`.
    path: String,
    problem: String,
}

impl ValidationError {
    pub(crate) fn new(problem: impl Into<String>) -> Self {
        Self { path: String::new(), problem: problem.into() }
    }

    pub(crate) fn at(self, field: &str) -> Self {
        Self { path: format!(".{field}{}", self.path), ..self }
    }

    fn at_index(self, index: usize) -> Self {
        Self { path: format!("[{index}]{}", self.path), ..self }
    }

    pub(crate) fn path(&self) -> &str {
        self.path.strip_prefix('.').unwrap_or(&self.path)
    }
}

impl fmt::Display for ValidationError {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.path() {
            "" => formatter.write_str(&self.problem),
            path => write!(formatter, "{path}: {}", self.problem),
        }
    }
}

impl std::error::Error for ValidationError {}

impl de::Error for ValidationError {
    fn custom<T: fmt::Display>(problem: T) -> Self {
        Self::new(problem.to_string())
    }

    fn invalid_type(_: de::Unexpected, expected: &dyn de::Expected) -> Self {
        Self::new(format!("expected {expected}"))
    }

    fn missing_field(field: &'static str) -> Self {
        Self::new("missing field").at(field)
    }

    fn unknown_field(field: &str, known: &'static [&'static str]) -> Self {
        let hint =
            if known.is_empty() { String::new() } else { format!("; the fields are {}", known.join(", ")) };
        Self::new(format!("unknown field{hint}")).at(field)
    }
}
