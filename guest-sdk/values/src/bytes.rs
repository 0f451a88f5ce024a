//! Defines `Bytes`, binary data that is a base64 string in JSON.

use crate::InvalidValue;
use base64::{Engine, engine::general_purpose::STANDARD};
use std::{fmt, ops::Deref, str::FromStr};

/// Binary data, whose text form is standard base64 with padding. A plain `Vec<u8>` is a list of numbers in JSON.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Bytes(pub Vec<u8>);

impl Bytes {
    pub(crate) const INVALID: InvalidValue = InvalidValue("a string in standard base64 with padding");
}

impl From<Vec<u8>> for Bytes {
    fn from(bytes: Vec<u8>) -> Self {
        Self(bytes)
    }
}

impl Deref for Bytes {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        &self.0
    }
}

impl FromStr for Bytes {
    type Err = InvalidValue;

    fn from_str(text: &str) -> Result<Self, InvalidValue> {
        STANDARD.decode(text).map(Self).map_err(|_| Self::INVALID)
    }
}

impl fmt::Display for Bytes {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&STANDARD.encode(&self.0))
    }
}
