//! A strict serde `Deserializer` over a JSON value, whose errors include the path of the invalid field.

use super::{EXPECTED_INTEGER, FieldName, ValidationError, forward};
use quorate_values::safe_integer;
use serde::de::{
    DeserializeSeed, Deserializer, Error, IntoDeserializer, MapAccess, SeqAccess, Visitor,
    value::MapAccessDeserializer,
};
use serde_json::{Value, map};
use std::cell::{Cell, RefCell};

type Decoded<T> = Result<T, ValidationError>;
type Names = &'static [&'static str];
/// The name and field names of a struct.
type StructInfo = (&'static str, Names);

#[derive(Default)]
pub(super) struct State {
    is_strict: bool,
    is_row: bool,
    /// Whether serde has read a value without specifying its type, and so may have buffered it. Strict
    /// decoding then also checks the input against the schema.
    pub(super) has_buffered: Cell<bool>,
    not_nullable: RefCell<Vec<(Option<StructInfo>, String)>>,
    /// The structs in a row that have refused a field that they lack, as with `deny_unknown_fields`.
    closed_structs: RefCell<Vec<StructInfo>>,
}

impl State {
    pub(super) fn strict() -> Self {
        Self { is_strict: true, ..Self::default() }
    }

    pub(super) fn row() -> Self {
        Self { is_row: true, ..Self::default() }
    }

    /// Returns the number of refusals that another attempt would avoid.
    pub(super) fn refusals(&self) -> usize {
        self.not_nullable.borrow().len() + self.closed_structs.borrow().len()
    }
}

#[derive(Clone, Copy)]
pub(super) struct Decoder<'a> {
    pub(super) json: &'a Value,
    pub(super) state: &'a State,
}

impl<'a> Decoder<'a> {
    fn fields(self, struct_info: Option<StructInfo>) -> Decoded<Fields<'a>> {
        let rest = self.json.as_object().ok_or_else(|| ValidationError::new("expected an object"))?.iter();
        Ok(Fields { rest, struct_info, name: "", current: self })
    }
}

impl<'a> Deserializer<'a> for Decoder<'a> {
    type Error = ValidationError;

    fn deserialize_any<V: Visitor<'a>>(self, visitor: V) -> Decoded<V::Value> {
        self.state.has_buffered.update(|before| before || self.json.is_object() || self.json.is_array());
        match self.json {
            Value::Null => visitor.visit_unit(),
            Value::Bool(flag) => visitor.visit_bool(*flag),
            Value::String(text) => visitor.visit_borrowed_str(text),
            Value::Number(_) if safe_integer(self.json).is_some() => self.deserialize_i64(visitor),
            Value::Number(_) => self.deserialize_f64(visitor),
            Value::Array(_) => self.deserialize_seq(visitor),
            Value::Object(_) => self.deserialize_map(visitor),
        }
    }

    fn deserialize_i64<V: Visitor<'a>>(self, visitor: V) -> Decoded<V::Value> {
        visitor.visit_i64(safe_integer(self.json).ok_or_else(|| ValidationError::new(EXPECTED_INTEGER))?)
    }

    fn deserialize_f64<V: Visitor<'a>>(self, visitor: V) -> Decoded<V::Value> {
        visitor.visit_f64(self.json.as_f64().ok_or_else(|| ValidationError::new("expected a number"))?)
    }

    fn deserialize_f32<V: Visitor<'a>>(self, visitor: V) -> Decoded<V::Value> {
        let number = self.json.as_f64().filter(|number| number.abs() <= f32::MAX.into());
        visitor.visit_f64(
            number.ok_or_else(|| ValidationError::new("expected a number in the range of a 32-bit float"))?,
        )
    }

    fn deserialize_str<V: Visitor<'a>>(self, visitor: V) -> Decoded<V::Value> {
        visitor
            .visit_borrowed_str(self.json.as_str().ok_or_else(|| ValidationError::new("expected a string"))?)
    }

    fn deserialize_option<V: Visitor<'a>>(self, visitor: V) -> Decoded<V::Value> {
        if self.json.is_null() { visitor.visit_none() } else { visitor.visit_some(self) }
    }

    fn deserialize_newtype_struct<V: Visitor<'a>>(self, _: &str, visitor: V) -> Decoded<V::Value> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_seq<V: Visitor<'a>>(self, visitor: V) -> Decoded<V::Value> {
        let all = self.json.as_array().ok_or_else(|| ValidationError::new("expected an array"))?;
        let mut elements = Elements { items: all, next_index: 0, state: self.state };
        let value = visitor.visit_seq(&mut elements)?;
        if elements.next_index == all.len() {
            Ok(value)
        } else {
            Err(ValidationError::new("the array has too many elements"))
        }
    }

    fn deserialize_map<V: Visitor<'a>>(self, visitor: V) -> Decoded<V::Value> {
        visitor.visit_map(self.fields(None)?)
    }

    fn deserialize_struct<V: Visitor<'a>>(
        self,
        name: &'static str,
        fields: Names,
        visitor: V,
    ) -> Decoded<V::Value> {
        visitor.visit_map(self.fields(Some((name, fields)))?)
    }

    fn deserialize_enum<V: Visitor<'a>>(self, _: &str, variants: Names, visitor: V) -> Decoded<V::Value> {
        match self.json {
            Value::String(name) => visitor.visit_enum(name.as_str().into_deserializer()),
            Value::Object(tag) if tag.len() == 1 => {
                visitor.visit_enum(MapAccessDeserializer::new(self.fields(None)?))
            }
            _ => Err(ValidationError::new(format!("expected one of {}", variants.join(", ")))),
        }
    }

    fn deserialize_ignored_any<V: Visitor<'a>>(self, visitor: V) -> Decoded<V::Value> {
        visitor.visit_unit()
    }

    forward! { deserialize_i64: deserialize_i8 deserialize_i16 deserialize_i32 deserialize_i128 }
    forward! { deserialize_i64: deserialize_u8 deserialize_u16 deserialize_u32 deserialize_u64 deserialize_u128 }
    forward! { deserialize_str: deserialize_char deserialize_string deserialize_identifier }
    forward! { deserialize_seq: deserialize_tuple(usize) deserialize_tuple_struct(&str, usize) }
    serde::forward_to_deserialize_any! { <V: Visitor<'a>> bool bytes byte_buf unit unit_struct }
}

struct Elements<'a> {
    items: &'a [Value],
    next_index: usize,
    state: &'a State,
}

impl<'a> SeqAccess<'a> for Elements<'a> {
    type Error = ValidationError;

    fn next_element_seed<S: DeserializeSeed<'a>>(&mut self, seed: S) -> Decoded<Option<S::Value>> {
        let Some(json) = self.items.get(self.next_index) else { return Ok(None) };
        let element = seed
            .deserialize(Decoder { json, state: self.state })
            .map_err(|error| error.at_index(self.next_index))?;
        self.next_index += 1;
        Ok(Some(element))
    }
}

struct Fields<'a> {
    rest: map::Iter<'a>,
    /// The struct that is being read. `None` for a map, and for a struct that serde reads like a map.
    struct_info: Option<StructInfo>,
    name: &'a str,
    current: Decoder<'a>,
}

impl Fields<'_> {
    fn advance(&mut self) -> Decoded<bool> {
        let state = self.current.state;
        for (name, json) in self.rest.by_ref() {
            if let Some(info @ (_, known)) = self.struct_info
                && (state.is_strict || state.closed_structs.borrow().contains(&info))
                && !known.contains(&name.as_str())
            {
                if state.is_strict {
                    return Err(ValidationError::unknown_field(name, known));
                }
                continue;
            }
            if !(json.is_null() && state.not_nullable.borrow().contains(&(self.struct_info, name.clone()))) {
                (self.name, self.current.json) = (name, json);
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn record_key_failure(&self, error: ValidationError) -> ValidationError {
        let closed =
            self.struct_info.filter(|(_, known)| self.current.state.is_row && !known.contains(&self.name));
        self.current.state.closed_structs.borrow_mut().extend(closed);
        if error.path.is_empty() { error.at(self.name) } else { error }
    }

    fn record_failure(&self, error: ValidationError) -> ValidationError {
        if self.struct_info.is_some() && self.current.json.is_null() {
            self.current.state.not_nullable.borrow_mut().push((self.struct_info, self.name.to_owned()));
        }
        error.at(self.name)
    }
}

impl<'a> MapAccess<'a> for Fields<'a> {
    type Error = ValidationError;

    fn next_key_seed<S: DeserializeSeed<'a>>(&mut self, seed: S) -> Decoded<Option<S::Value>> {
        if !self.advance()? {
            return Ok(None);
        }
        let has_buffered = self.struct_info.is_none().then_some(&self.current.state.has_buffered);
        let key = seed.deserialize(FieldName::<ValidationError>::new(self.name, has_buffered));
        key.map(Some).map_err(|error| self.record_key_failure(error))
    }

    fn next_value_seed<S: DeserializeSeed<'a>>(&mut self, seed: S) -> Decoded<S::Value> {
        seed.deserialize(self.current).map_err(|error| self.record_failure(error))
    }
}
