//! The types of indexed fields, and their encoding.

use crate::{AsKey, Int64, Key, Time, Uint64, wire};
use quorate_values::safe_integer;
use serde::Serialize;
use serde_json::Value;

const LARGE_INTEGER_TAG: u8 = 3;
const BOOLEAN_TAG: u8 = 4;

/// The type of an indexed field. The discriminants are stored in the index state.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FieldType {
    String = 1,
    Integer = 2,
    Boolean = 3,
}

/// The type of an indexed field, without `Option`: a `String`, `bool`, integer, [`Int64`], [`Uint64`] or [`Time`].
///
/// Derive it for an enum of unit variants, or for a newtype of one of these types.
#[diagnostic::on_unimplemented(
    message = "an index cannot have a field of the type `{Self}`",
    note = "use a string, integer, boolean or time, without `Option`, or derive `IndexField` for an enum or newtype"
)]
pub trait IndexField {
    #[doc(hidden)]
    const TYPE: FieldType;
}

/// The types of an index's fields: one [`IndexField`], or a tuple of two to eight.
#[diagnostic::on_unimplemented(
    message = "an index cannot have fields of the type `{Self}`",
    note = "use a string, integer, boolean or time, without `Option`, or a tuple of two to eight of these",
    note = "derive `IndexField` for an enum or newtype"
)]
pub trait IndexValues {
    #[doc(hidden)]
    const TYPES: &'static [FieldType];
}

impl<T: IndexField> IndexValues for T {
    const TYPES: &'static [FieldType] = &[T::TYPE];
}

macro_rules! tuples {
    ($last:ident) => {};
    ($first:ident $($rest:ident)+) => {
        impl<$first: IndexField, $($rest: IndexField),+> IndexValues for ($first, $($rest),+) {
            const TYPES: &'static [FieldType] = &[$first::TYPE, $($rest::TYPE),+];
        }
        tuples!($($rest)+);
    };
}

tuples!(A B C D E F G H);

macro_rules! fields {
    ($kind:ident: $($field:ty)*) => {$(
        impl IndexField for $field {
            const TYPE: FieldType = FieldType::$kind;
        }
    )*};
}

fields! { String: String Time }
fields! { Integer: i8 i16 i32 i64 u8 u16 u32 u64 usize Int64 Uint64 }
fields! { Boolean: bool }

impl AsKey<bool> for bool {
    fn push(&self, bytes: &mut Vec<u8>) {
        bytes.extend([BOOLEAN_TAG, u8::from(*self)]);
    }
}

impl AsKey<Uint64> for Uint64 {
    fn push(&self, bytes: &mut Vec<u8>) {
        if let Ok(small) = i64::try_from(self.0) {
            return Int64(small).push(bytes);
        }
        bytes.push(LARGE_INTEGER_TAG);
        bytes.extend(self.0.to_be_bytes());
    }
}

impl AsKey<Time> for Time {
    fn push(&self, bytes: &mut Vec<u8>) {
        push_field(self, bytes);
    }
}

/// Appends a lookup value by way of its JSON, so that it matches the entries of the rows that contain it.
#[doc(hidden)]
#[track_caller]
pub fn push_field<T: IndexField + Serialize>(value: &T, bytes: &mut Vec<u8>) {
    let json = wire::encode(value, "indexed value");
    assert!(
        T::TYPE.push(&json, bytes).is_some(),
        "the indexed value {json} is not of type {}",
        T::TYPE.name()
    );
}

impl FieldType {
    /// Removes an encoded value of this type from the start of `bytes`.
    pub(crate) fn skip(self, bytes: &mut &[u8]) -> Option<()> {
        match (self, *bytes) {
            (Self::String, _) => return String::skip(bytes),
            (Self::Integer, [LARGE_INTEGER_TAG, rest @ ..]) => *bytes = rest.get(size_of::<u64>()..)?,
            (Self::Integer, _) => return Int64::skip(bytes),
            (Self::Boolean, [BOOLEAN_TAG, _, rest @ ..]) => *bytes = rest,
            (Self::Boolean, _) => return None,
        }
        Some(())
    }

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::String => "string",
            Self::Integer => "integer",
            Self::Boolean => "boolean",
        }
    }

    /// Appends the encoding of a field's stored JSON. Returns `None` if the JSON has another form.
    pub(crate) fn push(self, json: &Value, bytes: &mut Vec<u8>) -> Option<()> {
        match (self, json) {
            (Self::String, Value::String(text)) => AsKey::push(text, bytes),
            (Self::Integer, Value::Number(_)) => Int64(safe_integer(json)?).push(bytes),
            (Self::Integer, Value::String(text)) if text.starts_with('-') => {
                text.parse::<Int64>().ok().filter(|integer| integer.0 != 0)?.push(bytes);
            }
            (Self::Integer, Value::String(text)) => text.parse::<Uint64>().ok()?.push(bytes),
            (Self::Boolean, Value::Bool(flag)) => flag.push(bytes),
            _ => return None,
        }
        Some(())
    }
}
