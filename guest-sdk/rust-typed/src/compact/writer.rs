//! A serde `Serializer` that writes compact JSON.
//!
//! It appends a comma to every member, and the closing bracket replaces the last one. It writes an object's fields in
//! the order in which they arrive, and moves them if they turn out to be unsorted. It declines without an error, so
//! that a type's own code runs as usual.

use super::{Declined, HAS_DECLINED, decline, plain_bytes, precedes};
use crate::wire::DEPTH_MAX;
use quorate_values::SAFE_INTEGER_MAX;
use serde::ser::{self, Serialize, Serializer};
use serde_json::Value;
use std::cmp::Ordering;

/// Enough for a typical row, so that the buffers seldom grow.
const INITIAL_BYTES: usize = 256;
const INITIAL_FIELDS: usize = 16;

type Written<T = ()> = Result<T, Declined>;
type Name = &'static str;

pub(super) struct Writer {
    json: Vec<u8>,
    /// The fields of all unfinished objects.
    fields: Vec<Field>,
    depth: usize,
    /// Whether the current value is the key of a map, for which serde_json has its own rules.
    is_in_key: bool,
}

/// The offsets of a field's opening quote, of the quote after its name, and of the byte after its comma.
#[derive(Clone, Copy)]
struct Field {
    start: usize,
    name_end: usize,
    end: usize,
}

impl Writer {
    pub(super) fn new() -> Self {
        let (json, fields) = (Vec::with_capacity(INITIAL_BYTES), Vec::with_capacity(INITIAL_FIELDS));
        Self { json, fields, depth: 0, is_in_key: false }
    }

    pub(super) fn finish(self) -> Vec<u8> {
        self.json
    }

    fn raw(&mut self, text: &str) {
        self.json.extend_from_slice(text.as_bytes());
    }

    fn comma(&mut self) {
        self.json.push(b',');
    }

    fn general(&mut self, value: &Value) {
        serde_json::to_writer(&mut self.json, value).expect("a JSON value can be written");
    }

    fn integer(&mut self, integer: i64) {
        let mut rest = integer.unsigned_abs();
        if rest > SAFE_INTEGER_MAX.unsigned_abs() {
            decline();
        }
        if integer < 0 {
            self.json.push(b'-');
        }
        let mut digits = [0; 20];
        let mut first = digits.len();
        for digit in digits.iter_mut().rev() {
            (*digit, rest, first) = (b'0' | (rest % 10) as u8, rest / 10, first.wrapping_sub(1));
            if rest == 0 {
                break;
            }
        }
        self.json.extend_from_slice(&digits[first..]);
    }

    /// Takes the `Value` of a float, which is null unless the float is finite.
    fn float(&mut self, number: &Value) {
        if number.is_null() || self.is_in_key {
            decline();
        }
        self.general(number);
    }

    fn string(&mut self, text: &str) {
        if plain_bytes(text.as_bytes()) < text.len() {
            return self.general(&text.into());
        }
        self.json.push(b'"');
        self.json.extend_from_slice(text.as_bytes());
        self.json.push(b'"');
    }

    /// Writes a field's name. Declines one with escapes, whose text would not sort like the name.
    fn name(&mut self, name: &str) {
        if plain_bytes(name.as_bytes()) < name.len() {
            decline();
        }
        let start = self.json.len();
        self.json.push(b'"');
        self.json.extend_from_slice(name.as_bytes());
        self.fields.push(Field { start, name_end: self.json.len(), end: 0 });
        self.json.extend_from_slice(b"\":");
    }

    /// Turns the value from `start` into a field's name. Accepts only integers, and strings without escapes.
    fn end_key(&mut self, start: usize) {
        self.is_in_key = false;
        match &self.json[start..] {
            [b'"', name @ .., b'"'] if !name.contains(&b'\\') => {}
            [b'-' | b'0'..=b'9', ..] => {
                self.json.insert(start, b'"');
                self.json.push(b'"');
            }
            _ => {
                decline();
                return;
            }
        }
        self.fields.push(Field { start, name_end: self.json.len() - 1, end: 0 });
        self.json.push(b':');
    }

    fn end_field(&mut self) {
        self.comma();
        if let Some(field) = self.fields.last_mut() {
            field.end = self.json.len();
        }
    }

    fn open(&mut self, bracket: u8) -> Compound<'_> {
        self.depth += 1;
        if self.depth > DEPTH_MAX {
            decline();
        }
        self.json.push(bracket);
        Compound { first_field: self.fields.len(), writer: self }
    }

    /// Opens the object around an enum's content.
    fn open_variant(&mut self, variant: &str) -> &mut Self {
        self.open(b'{');
        self.string(variant);
        self.json.push(b':');
        self
    }

    fn close(&mut self, bracket: u8) {
        self.depth -= 1;
        self.json.pop_if(|last| *last == b',');
        self.json.push(bracket);
    }

    fn close_object(&mut self, first_field: usize) {
        if !HAS_DECLINED.get() {
            self.sort(first_field);
        }
        self.fields.truncate(first_field);
        self.close(b'}');
    }

    fn sort(&mut self, first_field: usize) {
        let (json, fields) = (&mut self.json, &mut self.fields[first_field..]);
        let name = |field: &Field| &json[field.start + 1..field.name_end];
        let ascend = |one: &Field, other: &Field| precedes(name(one), name(other));
        if !fields.is_sorted_by(ascend) {
            let (start, end) = (fields[0].start, json.len());
            fields.sort_unstable_by(|one, other| match (name(one), name(other)) {
                (one, other) if precedes(one, other) => Ordering::Less,
                (one, other) if precedes(other, one) => Ordering::Greater,
                _ => {
                    // A `Value` would keep only the last of these fields.
                    decline();
                    Ordering::Equal
                }
            });
            for field in fields {
                json.extend_from_within(field.start..field.end);
            }
            json.drain(start..end);
        }
    }
}

macro_rules! integers {
    ($($method:ident($integer:ty))*) => {$(
        fn $method(self, value: $integer) -> Written {
            self.serialize_i64(i64::try_from(value).unwrap_or(i64::MAX))
        }
    )*};
}

impl<'a> Serializer for &'a mut Writer {
    type Ok = ();
    type Error = Declined;
    type SerializeSeq = Compound<'a>;
    type SerializeTuple = Compound<'a>;
    type SerializeTupleStruct = Compound<'a>;
    type SerializeTupleVariant = Compound<'a>;
    type SerializeMap = Compound<'a>;
    type SerializeStruct = Compound<'a>;
    type SerializeStructVariant = Compound<'a>;

    integers! { serialize_i8(i8) serialize_i16(i16) serialize_i32(i32) serialize_i128(i128) }
    integers! { serialize_u8(u8) serialize_u16(u16) serialize_u32(u32) serialize_u64(u64) serialize_u128(u128) }

    fn serialize_i64(self, value: i64) -> Written {
        self.integer(value);
        Ok(())
    }

    fn serialize_f32(self, value: f32) -> Written {
        self.float(&value.into());
        Ok(())
    }

    fn serialize_f64(self, value: f64) -> Written {
        self.float(&value.into());
        Ok(())
    }

    fn serialize_bool(self, value: bool) -> Written {
        self.raw(if value { "true" } else { "false" });
        Ok(())
    }

    fn serialize_str(self, value: &str) -> Written {
        self.string(value);
        Ok(())
    }

    fn serialize_char(self, value: char) -> Written {
        self.serialize_str(value.encode_utf8(&mut [0; 4]))
    }

    fn serialize_bytes(self, value: &[u8]) -> Written {
        self.collect_seq(value)
    }

    fn serialize_unit(self) -> Written {
        self.raw("null");
        Ok(())
    }

    fn serialize_none(self) -> Written {
        self.serialize_unit()
    }

    fn serialize_unit_struct(self, _: Name) -> Written {
        self.serialize_unit()
    }

    fn serialize_unit_variant(self, _: Name, _: u32, variant: Name) -> Written {
        self.serialize_str(variant)
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Written {
        if self.is_in_key {
            decline();
        }
        value.serialize(self)
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, _: Name, value: &T) -> Written {
        value.serialize(self)
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        _: Name,
        _: u32,
        variant: Name,
        value: &T,
    ) -> Written {
        value.serialize(self.open_variant(variant))?;
        self.close(b'}');
        Ok(())
    }

    fn serialize_seq(self, _: Option<usize>) -> Written<Compound<'a>> {
        Ok(self.open(b'['))
    }

    fn serialize_tuple(self, _: usize) -> Written<Compound<'a>> {
        Ok(self.open(b'['))
    }

    fn serialize_tuple_struct(self, _: Name, _: usize) -> Written<Compound<'a>> {
        Ok(self.open(b'['))
    }

    fn serialize_tuple_variant(self, _: Name, _: u32, variant: Name, _: usize) -> Written<Compound<'a>> {
        Ok(self.open_variant(variant).open(b'['))
    }

    fn serialize_map(self, _: Option<usize>) -> Written<Compound<'a>> {
        Ok(self.open(b'{'))
    }

    fn serialize_struct(self, name: Name, _: usize) -> Written<Compound<'a>> {
        // serde_json gives its raw values and exact numbers such a name, and does not write them as objects.
        if name.starts_with('$') {
            decline();
        }
        Ok(self.open(b'{'))
    }

    fn serialize_struct_variant(self, _: Name, _: u32, variant: Name, _: usize) -> Written<Compound<'a>> {
        Ok(self.open_variant(variant).open(b'{'))
    }
}

/// An unfinished array or object.
pub(super) struct Compound<'a> {
    writer: &'a mut Writer,
    /// The index of the object's first field in [`Writer::fields`].
    first_field: usize,
}

macro_rules! arrays {
    ($($compound:ident::$method:ident $($variant_end:literal)?,)*) => {$(
        impl ser::$compound for Compound<'_> {
            type Ok = ();
            type Error = Declined;

            fn $method<T: Serialize + ?Sized>(&mut self, value: &T) -> Written {
                value.serialize(&mut *self.writer).map(|()| self.writer.comma())
            }

            fn end(self) -> Written {
                self.writer.close(b']');
                $(self.writer.close($variant_end);)?
                Ok(())
            }
        }
    )*};
}

arrays! {
    SerializeSeq::serialize_element,
    SerializeTuple::serialize_element,
    SerializeTupleStruct::serialize_field,
    SerializeTupleVariant::serialize_field b'}',
}

macro_rules! structs {
    ($($compound:ident $($variant_end:literal)?,)*) => {$(
        impl ser::$compound for Compound<'_> {
            type Ok = ();
            type Error = Declined;

            fn serialize_field<T: Serialize + ?Sized>(&mut self, name: Name, value: &T) -> Written {
                self.writer.name(name);
                value.serialize(&mut *self.writer).map(|()| self.writer.end_field())
            }

            fn end(self) -> Written {
                self.writer.close_object(self.first_field);
                $(self.writer.close($variant_end);)?
                Ok(())
            }
        }
    )*};
}

structs! {
    SerializeStruct,
    SerializeStructVariant b'}',
}

impl ser::SerializeMap for Compound<'_> {
    type Ok = ();
    type Error = Declined;

    fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> Written {
        let start = self.writer.json.len();
        self.writer.is_in_key = true;
        key.serialize(&mut *self.writer).map(|()| self.writer.end_key(start))
    }

    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Written {
        value.serialize(&mut *self.writer).map(|()| self.writer.end_field())
    }

    fn end(self) -> Written {
        self.writer.close_object(self.first_field);
        Ok(())
    }
}
