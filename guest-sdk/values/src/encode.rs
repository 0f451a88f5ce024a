//! Encodes values as JSON that every language reads exactly.

use crate::SAFE_INTEGER_MAX;
use serde::ser::{self, Error as _, Serialize};
use serde_json::{Error, Value};

/// Converts a value to JSON that every language reads exactly. Object keys are sorted, even those of a `HashMap`.
///
/// # Errors
/// Fails for a plain integer beyond ±(2⁵³ − 1), a float that is not finite, or a map whose keys are not scalars.
pub fn to_json<T: Serialize + ?Sized>(value: &T) -> Result<Value, Error> {
    value.serialize(NumberChecker)?;
    let mut json = serde_json::to_value(value)?;
    // This has an effect only if another crate enables serde_json's `preserve_order`.
    json.sort_all_objects();
    Ok(json)
}

/// A serializer that only validates numbers. It is a separate pass, because serde_json silently writes NaN
/// and infinity as `null`.
struct NumberChecker;

type CheckResult<T = ()> = Result<T, Error>;
type Name = &'static str;

macro_rules! accept {
    ($output:ty = $value:expr; $($method:ident($($parameter:ty),*))*) => {$(
        fn $method(self $(, _: $parameter)*) -> CheckResult<$output> {
            Ok($value)
        }
    )*};
}

macro_rules! check_integers {
    ($($method:ident($integer:ty))*) => {$(
        fn $method(self, value: $integer) -> CheckResult {
            match i64::try_from(value) {
                Ok(value) if (-SAFE_INTEGER_MAX..=SAFE_INTEGER_MAX).contains(&value) => Ok(()),
                _ => Err(Error::custom(format!("{value} is beyond ±(2^53 - 1); use the type Int64 or Uint64"))),
            }
        }
    )*};
}

macro_rules! check_inner {
    ($($method:ident($($parameter:ty),*))*) => {$(
        fn $method<T: Serialize + ?Sized>(self, $(_: $parameter,)* value: &T) -> CheckResult {
            value.serialize(self)
        }
    )*};
}

impl ser::Serializer for NumberChecker {
    type Ok = ();
    type Error = Error;
    type SerializeSeq = Self;
    type SerializeTuple = Self;
    type SerializeTupleStruct = Self;
    type SerializeTupleVariant = Self;
    type SerializeMap = Self;
    type SerializeStruct = Self;
    type SerializeStructVariant = Self;

    accept! { () = ();
        serialize_bool(bool) serialize_char(char) serialize_str(&str) serialize_bytes(&[u8]) serialize_none()
        serialize_i8(i8) serialize_i16(i16) serialize_i32(i32) serialize_u8(u8) serialize_u16(u16) serialize_u32(u32)
        serialize_unit() serialize_unit_struct(Name) serialize_unit_variant(Name, u32, Name)
    }
    accept! { Self = Self;
        serialize_seq(Option<usize>) serialize_map(Option<usize>) serialize_tuple(usize)
        serialize_tuple_struct(Name, usize) serialize_tuple_variant(Name, u32, Name, usize)
        serialize_struct(Name, usize) serialize_struct_variant(Name, u32, Name, usize)
    }
    check_integers! { serialize_i64(i64) serialize_u64(u64) serialize_i128(i128) serialize_u128(u128) }
    check_inner! { serialize_some() serialize_newtype_struct(Name) serialize_newtype_variant(Name, u32, Name) }

    fn serialize_f32(self, value: f32) -> CheckResult {
        self.serialize_f64(value.into())
    }

    fn serialize_f64(self, value: f64) -> CheckResult {
        if value.is_finite() { Ok(()) } else { Err(Error::custom("the number is not finite")) }
    }

    fn collect_str<T: ?Sized>(self, _: &T) -> CheckResult {
        Ok(())
    }
}

macro_rules! check_members {
    ($compound:ident: $($method:ident($($field:ident)?))*) => {
        impl ser::$compound for NumberChecker {
            type Ok = ();
            type Error = Error;

            $(fn $method<T: Serialize + ?Sized>(&mut self, $($field: Name,)? value: &T) -> CheckResult {
                value.serialize(Self)$(.map_err(|error| in_field($field, &error)))?
            })*

            fn end(self) -> CheckResult {
                Ok(())
            }
        }
    };
}

check_members!(SerializeSeq: serialize_element());
check_members!(SerializeTuple: serialize_element());
check_members!(SerializeTupleStruct: serialize_field());
check_members!(SerializeTupleVariant: serialize_field());
check_members!(SerializeMap: serialize_key() serialize_value());
check_members!(SerializeStruct: serialize_field(field));
check_members!(SerializeStructVariant: serialize_field(field));

fn in_field(field: Name, error: &Error) -> Error {
    Error::custom(format!("{field}: {error}"))
}
