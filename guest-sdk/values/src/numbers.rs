//! Defines the 64-bit integer and decimal types, which are strings in JSON, and the safe range of plain
//! integers.

use crate::{InvalidValue, is_digits};
use serde_json::Value;
use std::{fmt, str::FromStr};

/// The largest magnitude of an integer that every language reads exactly from a JSON number: 2⁵³ − 1.
pub const SAFE_INTEGER_MAX: i64 = (1 << 53) - 1;
const DECIMAL_CHARS_MAX: usize = 100;

/// Returns the value of a JSON number if it is a whole number in the safe range. As in JSON Schema, `1.0` is
/// an integer.
#[must_use]
#[expect(clippy::cast_possible_truncation, reason = "the range is checked")]
pub fn safe_integer(value: &Value) -> Option<i64> {
    let number = value.as_f64()?;
    (number.fract() == 0.0 && number.abs() <= SAFE_INTEGER_MAX as f64).then_some(number as i64)
}

/// Whether `text` is an integer without `+` or leading zeros.
fn is_integer(text: &str) -> bool {
    let digits = text.strip_prefix('-').unwrap_or(text);
    is_digits(digits) && (digits == "0" || !digits.starts_with('0'))
}

macro_rules! wide_integer {
    ($name:ident($inner:ty), $expected:literal) => {
        #[doc = concat!("The full range of `", stringify!($inner), "`. Plain integers are limited to ±(2⁵³ − 1).")]
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name(pub $inner);

        impl $name {
            pub(crate) const INVALID: InvalidValue = InvalidValue($expected);
        }

        impl From<$inner> for $name {
            fn from(value: $inner) -> Self {
                Self(value)
            }
        }

        impl From<$name> for $inner {
            fn from(value: $name) -> Self {
                value.0
            }
        }

        impl FromStr for $name {
            type Err = InvalidValue;

            fn from_str(text: &str) -> Result<Self, InvalidValue> {
                text.parse().ok().filter(|_| is_integer(text)).map(Self).ok_or(Self::INVALID)
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.fmt(formatter)
            }
        }
    };
}

wide_integer!(Int64(i64), "a signed 64-bit integer as a decimal string");
wide_integer!(Uint64(u64), "an unsigned 64-bit integer as a decimal string");

/// An exact decimal number of at most 100 characters, such as `-19.90`. Create one with `parse`.
///
/// It keeps its digits as written, so `1.5` and `1.50` are not equal. For arithmetic, parse [`Decimal::as_str`] with a
/// decimal library.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Decimal(String);

impl Decimal {
    pub(crate) const INVALID: InvalidValue =
        InvalidValue("a decimal string such as \"-19.90\", of at most 100 characters");

    /// Returns the number as text, without an exponent.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl Default for Decimal {
    fn default() -> Self {
        Self("0".to_owned())
    }
}

impl FromStr for Decimal {
    type Err = InvalidValue;

    fn from_str(text: &str) -> Result<Self, InvalidValue> {
        let (whole, fraction) = text.split_once('.').unwrap_or((text, "0"));
        let is_valid = text.len() <= DECIMAL_CHARS_MAX && is_integer(whole) && is_digits(fraction);
        is_valid.then(|| Self(text.to_owned())).ok_or(Self::INVALID)
    }
}

impl fmt::Display for Decimal {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.0)
    }
}
