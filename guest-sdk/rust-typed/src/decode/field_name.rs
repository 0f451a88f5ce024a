//! A serde `Deserializer` over the key of an object.

use super::{EXPECTED_INTEGER, forward};
use quorate_values::safe_integer;
use serde::de::{Deserializer, Error, IntoDeserializer, Visitor};
use std::{cell::Cell, marker::PhantomData};

/// The current key of an object. serde_json writes numeric and boolean map keys as strings.
pub(crate) struct FieldName<'a, E> {
    name: &'a str,
    /// Set if serde reads the key as a field's name. In a map, that shows that it buffers a struct.
    has_buffered: Option<&'a Cell<bool>>,
    error: PhantomData<E>,
}

impl<'a, E> FieldName<'a, E> {
    pub(crate) fn new(name: &'a str, has_buffered: Option<&'a Cell<bool>>) -> Self {
        Self { name, has_buffered, error: PhantomData }
    }
}

impl<'a, E: Error> Deserializer<'a> for FieldName<'a, E> {
    type Error = E;

    fn deserialize_any<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, E> {
        visitor.visit_borrowed_str(self.name)
    }

    fn deserialize_identifier<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, E> {
        if let Some(has_buffered) = self.has_buffered {
            has_buffered.set(true);
        }
        self.deserialize_any(visitor)
    }

    fn deserialize_i64<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, E> {
        let integer = self.name.parse::<i64>().ok().and_then(|integer| safe_integer(&integer.into()));
        visitor.visit_i64(integer.ok_or_else(|| E::custom(EXPECTED_INTEGER))?)
    }

    fn deserialize_bool<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, E> {
        visitor.visit_bool(self.name.parse().map_err(E::custom)?)
    }

    fn deserialize_newtype_struct<V: Visitor<'a>>(self, _: &str, visitor: V) -> Result<V::Value, E> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_enum<V: Visitor<'a>>(self, _: &str, _: &[&str], visitor: V) -> Result<V::Value, E> {
        visitor.visit_enum(self.name.into_deserializer())
    }

    forward! { deserialize_i64: deserialize_i8 deserialize_i16 deserialize_i32 deserialize_i128 }
    forward! { deserialize_i64: deserialize_u8 deserialize_u16 deserialize_u32 deserialize_u64 deserialize_u128 }
    serde::forward_to_deserialize_any! {
        <V: Visitor<'a>> f32 f64 char str string bytes byte_buf option unit unit_struct seq tuple tuple_struct map
        struct ignored_any
    }
}
