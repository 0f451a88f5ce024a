//! A serde `Deserializer` over compact JSON without escapes. Each method mirrors that of `decode::Decoder`.

use super::{Declined, decline, plain_bytes, precedes};
use crate::{
    decode::{FieldName, forward},
    wire::DEPTH_MAX,
};
use quorate_values::safe_integer;
use serde::de::{
    DeserializeSeed, Deserializer, IgnoredAny, IntoDeserializer, MapAccess, SeqAccess, Visitor,
    value::MapAccessDeserializer,
};
use serde_json::Value;
use std::mem;

/// Every integer with at most this many digits is in the safe range.
const SAFE_DIGITS: usize = 15;

type Read<T> = Result<T, Declined>;
type Names = &'static [&'static str];

/// Its own methods do most of the work. They are not generic, so they are fully optimized, unlike the plugin's crate.
pub(super) struct Reader<'a> {
    json: &'a str,
    /// The offset of the next byte.
    at: usize,
    depth: usize,
}

impl<'a> Reader<'a> {
    /// Declines escapes before any of the type's code runs, because that code may expect a borrowed string.
    pub(super) fn new(json: &'a [u8]) -> Option<Self> {
        let json = str::from_utf8(json).ok().filter(|_| !json.contains(&b'\\'))?;
        Some(Self { json, at: 0, depth: 0 })
    }

    pub(super) fn is_finished(&self) -> bool {
        self.at == self.json.len()
    }

    #[inline]
    fn rest(&self) -> &'a [u8] {
        &self.json.as_bytes()[self.at..]
    }

    #[inline]
    fn peek(&self) -> Option<u8> {
        self.json.as_bytes().get(self.at).copied()
    }

    #[inline]
    fn expect(&mut self, byte: u8) -> Read<()> {
        if self.peek() != Some(byte) {
            return Err(decline());
        }
        self.at += 1;
        Ok(())
    }

    fn keyword(&mut self, word: &str) -> Read<()> {
        word.bytes().try_for_each(|byte| self.expect(byte))
    }

    fn open(&mut self, bracket: u8) -> Read<()> {
        self.depth += 1;
        if self.depth > DEPTH_MAX { Err(decline()) } else { self.expect(bracket) }
    }

    fn close(&mut self, bracket: u8) -> Read<()> {
        self.depth -= 1;
        self.expect(bracket)
    }

    fn string(&mut self) -> Read<&'a str> {
        self.expect(b'"')?;
        let start = self.at;
        self.at += plain_bytes(self.rest());
        self.expect(b'"')?;
        self.json.get(start..self.at - 1).ok_or_else(decline)
    }

    /// Reads an integer in its usual form. For any other text, it consumes nothing.
    #[inline]
    fn short_integer(&mut self) -> Option<i64> {
        let rest = self.rest();
        let digits = rest.strip_prefix(b"-").unwrap_or(rest);
        let (mut magnitude, mut count) = (0_i64, 0_usize);
        while let Some(digit) = digits.get(count).filter(|byte| byte.is_ascii_digit()) {
            magnitude = magnitude.wrapping_mul(10).wrapping_add(i64::from(digit & 0xf));
            count += 1;
        }
        let sign_bytes = rest.len() - digits.len();
        let is_usual = (1..=SAFE_DIGITS).contains(&count)
            && (digits[0] != b'0' || sign_bytes + count == 1)
            && !matches!(digits.get(count), Some(b'.' | b'e' | b'E'));
        is_usual.then(|| {
            self.at += sign_bytes + count;
            if sign_bytes == 0 { magnitude } else { -magnitude }
        })
    }

    fn number(&mut self) -> Read<Value> {
        if let Some(integer) = self.short_integer() {
            return Ok(integer.into());
        }
        let rest = self.rest();
        let bytes = rest.iter().take_while(|byte| b"0123456789+-.eE".contains(byte)).count();
        self.at += bytes;
        serde_json::from_slice(&rest[..bytes]).map_err(|_| decline())
    }

    fn integer(&mut self) -> Read<i64> {
        self.short_integer().map_or_else(|| safe_integer(&self.number()?).ok_or_else(decline), Ok)
    }

    fn skip(&mut self) -> Read<()> {
        self.deserialize_any(IgnoredAny).map(drop)
    }

    fn float(&mut self) -> Read<f64> {
        self.number()?.as_f64().ok_or_else(decline)
    }
}

impl<'a> Deserializer<'a> for &mut Reader<'a> {
    type Error = Declined;

    fn deserialize_any<V: Visitor<'a>>(self, visitor: V) -> Read<V::Value> {
        match self.peek() {
            Some(b'"') => self.deserialize_str(visitor),
            Some(b'n') => self.keyword("null").and_then(|()| visitor.visit_unit()),
            Some(b't') => self.keyword("true").and_then(|()| visitor.visit_bool(true)),
            Some(b'f') => self.keyword("false").and_then(|()| visitor.visit_bool(false)),
            Some(b'[') => self.deserialize_seq(visitor),
            Some(b'{') => self.deserialize_map(visitor),
            _ => {
                let number = self.number()?;
                match safe_integer(&number) {
                    Some(integer) => visitor.visit_i64(integer),
                    None => visitor.visit_f64(number.as_f64().ok_or_else(decline)?),
                }
            }
        }
    }

    fn deserialize_i64<V: Visitor<'a>>(self, visitor: V) -> Read<V::Value> {
        visitor.visit_i64(self.integer()?)
    }

    fn deserialize_f64<V: Visitor<'a>>(self, visitor: V) -> Read<V::Value> {
        visitor.visit_f64(self.float()?)
    }

    fn deserialize_f32<V: Visitor<'a>>(self, visitor: V) -> Read<V::Value> {
        let number = self.float()?;
        if number.abs() <= f32::MAX.into() { visitor.visit_f64(number) } else { Err(decline()) }
    }

    fn deserialize_str<V: Visitor<'a>>(self, visitor: V) -> Read<V::Value> {
        visitor.visit_borrowed_str(self.string()?)
    }

    fn deserialize_option<V: Visitor<'a>>(self, visitor: V) -> Read<V::Value> {
        if self.peek() == Some(b'n') {
            self.keyword("null").and_then(|()| visitor.visit_none())
        } else {
            visitor.visit_some(self)
        }
    }

    fn deserialize_newtype_struct<V: Visitor<'a>>(self, _: &str, visitor: V) -> Read<V::Value> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_seq<V: Visitor<'a>>(self, visitor: V) -> Read<V::Value> {
        self.open(b'[')?;
        let value = visitor.visit_seq(Elements { reader: self, is_first: true })?;
        self.close(b']').map(|()| value)
    }

    fn deserialize_map<V: Visitor<'a>>(self, visitor: V) -> Read<V::Value> {
        self.open(b'{')?;
        let value = visitor.visit_map(Fields { reader: self, previous: None })?;
        self.close(b'}').map(|()| value)
    }

    fn deserialize_enum<V: Visitor<'a>>(self, _: &str, _: Names, visitor: V) -> Read<V::Value> {
        if self.peek() == Some(b'"') {
            return visitor.visit_enum(self.string()?.into_deserializer());
        }
        self.open(b'{')?;
        let value =
            visitor.visit_enum(MapAccessDeserializer::new(Fields { reader: self, previous: None }))?;
        self.close(b'}').map(|()| value)
    }

    fn deserialize_ignored_any<V: Visitor<'a>>(self, visitor: V) -> Read<V::Value> {
        self.skip().and_then(|()| visitor.visit_unit())
    }

    forward! { deserialize_i64: deserialize_i8 deserialize_i16 deserialize_i32 deserialize_i128 }
    forward! { deserialize_i64: deserialize_u8 deserialize_u16 deserialize_u32 deserialize_u64 deserialize_u128 }
    forward! { deserialize_str: deserialize_char deserialize_string deserialize_identifier }
    forward! { deserialize_seq: deserialize_tuple(usize) deserialize_tuple_struct(&str, usize) }
    forward! { deserialize_map: deserialize_struct(&str, Names) }
    serde::forward_to_deserialize_any! { <V: Visitor<'a>> bool bytes byte_buf unit unit_struct }
}

struct Elements<'r, 'a> {
    reader: &'r mut Reader<'a>,
    is_first: bool,
}

impl<'a> SeqAccess<'a> for Elements<'_, 'a> {
    type Error = Declined;

    fn next_element_seed<S: DeserializeSeed<'a>>(&mut self, seed: S) -> Read<Option<S::Value>> {
        if self.reader.peek() == Some(b']') {
            return Ok(None);
        }
        if !mem::take(&mut self.is_first) {
            self.reader.expect(b',')?;
        }
        seed.deserialize(&mut *self.reader).map(Some)
    }
}

struct Fields<'r, 'a> {
    reader: &'r mut Reader<'a>,
    previous: Option<&'a str>,
}

impl<'a> Fields<'_, 'a> {
    /// Declines unless the keys ascend, because a `Value` would sort them and drop duplicates.
    fn next_name(&mut self) -> Read<Option<&'a str>> {
        if self.reader.peek() == Some(b'}') {
            return Ok(None);
        }
        if self.previous.is_some() {
            self.reader.expect(b',')?;
        }
        let name = self.reader.string()?;
        self.reader.expect(b':')?;
        match self.previous.replace(name) {
            Some(previous) if !precedes(previous.as_bytes(), name.as_bytes()) => Err(decline()),
            _ => Ok(Some(name)),
        }
    }
}

impl<'a> MapAccess<'a> for Fields<'_, 'a> {
    type Error = Declined;

    fn next_key_seed<S: DeserializeSeed<'a>>(&mut self, seed: S) -> Read<Option<S::Value>> {
        let Some(name) = self.next_name()? else { return Ok(None) };
        seed.deserialize(FieldName::new(name, None)).map(Some)
    }

    fn next_value_seed<S: DeserializeSeed<'a>>(&mut self, seed: S) -> Read<S::Value> {
        seed.deserialize(&mut *self.reader)
    }
}
