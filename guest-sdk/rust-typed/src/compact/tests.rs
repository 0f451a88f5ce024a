//! Compares both directions with the general path, on random types, values and damaged rows.

use crate::{Int64, Time, decode, wire};
use serde::{
    Deserialize, Deserializer, Serialize, Serializer,
    de::{DeserializeSeed, EnumAccess, Error, IgnoredAny, MapAccess, SeqAccess, VariantAccess, Visitor},
    ser::{SerializeStruct, SerializeStructVariant, SerializeTuple, SerializeTupleVariant},
};
use serde_json::Value;
use std::{cell::RefCell, collections::BTreeMap, fmt};

const ROUNDS: usize = 20_000;
const NAMES: [&str; 9] = ["a", "b", "ab", "a!", "", "é", "10", "9", "q\""];
const TEXTS: [&str; 9] = [
    "",
    "x",
    "名前",
    "a,",
    "\u{7f} !#[]",
    "a long text, of several words",
    "\"",
    "12345678\\",
    "1234567890\n",
];
const INTEGERS: [i128; 9] =
    [0, 7, -1, 300, 999_999_999_999_999, (1 << 53) - 1, 1 - (1 << 53), 1 << 53, 1 << 64];
const FLOATS: [f64; 8] = [0.0, -0.0, 0.1, 1.0, 1e21, -2.5e-7, 1e300, f64::NAN];
const DAMAGE: [&str; 18] = [
    "", "", " ", ",", "\"", "0", "-", ".0", "e1", "null", "}", "]", "[", ":", "\\u0061", "\n", "\"a\":1,",
    "z",
];

struct Random(u64);

impl Random {
    fn below(&mut self, limit: usize) -> usize {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (self.0 >> 33) as usize % limit
    }

    /// Prefers the first choices, which are the usual ones.
    fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len()).min(self.below(choices.len() * 2))]
    }

    fn some<T>(&mut self, mut create: impl FnMut(&mut Self) -> T) -> Vec<T> {
        (0..self.below(4)).map(|_| create(self)).collect()
    }

    fn node(&mut self, depth: usize) -> Node {
        let inner = |random: &mut Self| random.node(depth - 1);
        let field = |random: &mut Self| (random.pick(&NAMES), inner(random));
        match self.below(if depth == 0 { 11 } else { 24 }) {
            0 | 1 => Node::Integer(self.pick(&INTEGERS)),
            2 | 3 => Node::Text(self.pick(&TEXTS)),
            4 => Node::Float(self.pick(&FLOATS)),
            5 => Node::ShortFloat(self.pick(&[0.1, 3.0, f32::MAX, f32::INFINITY])),
            6 => Node::Bool(self.below(2) == 0),
            7 => Node::None,
            8 => Node::UnitVariant(self.pick(&NAMES)),
            9 => Node::Time(Time::from_unix_ms(self.pick(&[0, -1, 1_800_000_000_123])).expect("in range")),
            10 => Node::Bytes,
            11 => Node::Some(Box::new(inner(self))),
            12 => Node::Newtype(Box::new(inner(self))),
            13 => Node::NewtypeVariant(self.pick(&NAMES), Box::new(inner(self))),
            14 => Node::List(self.some(inner)),
            15 => Node::Tuple(self.some(inner)),
            16 => Node::TupleVariant(self.some(inner)),
            17 => Node::StructVariant(self.some(field)),
            18 | 19 => Node::Map(self.some(|random| (random.key(depth - 1), inner(random)))),
            _ => Node::Struct(self.some(field)),
        }
    }

    fn key(&mut self, depth: usize) -> Node {
        if self.below(2) == 0 { Node::Text(self.pick(&NAMES)) } else { self.node(depth) }
    }
}

/// A value of serde's data model. When reading, it stands for its type.
#[derive(Clone, Debug)]
enum Node {
    Integer(i128),
    Text(&'static str),
    Float(f64),
    ShortFloat(f32),
    Bool(bool),
    None,
    Time(Time),
    Bytes,
    Some(Box<Node>),
    Newtype(Box<Node>),
    List(Vec<Node>),
    Tuple(Vec<Node>),
    Map(Vec<(Node, Node)>),
    Struct(Vec<(&'static str, Node)>),
    UnitVariant(&'static str),
    NewtypeVariant(&'static str, Box<Node>),
    TupleVariant(Vec<Node>),
    StructVariant(Vec<(&'static str, Node)>),
}

impl Serialize for Node {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Integer(integer) => integer.serialize(serializer),
            Self::Text(text) => text.serialize(serializer),
            Self::Float(float) => float.serialize(serializer),
            Self::ShortFloat(float) => float.serialize(serializer),
            Self::Bool(flag) => flag.serialize(serializer),
            Self::None => serializer.serialize_none(),
            Self::Time(time) => time.serialize(serializer),
            Self::Bytes => serializer.serialize_bytes(&[0, 255]),
            Self::Some(inner) => serializer.serialize_some(inner),
            Self::Newtype(inner) => serializer.serialize_newtype_struct("N", inner),
            Self::List(items) => serializer.collect_seq(items),
            Self::Map(entries) => serializer.collect_map(entries.iter().map(|(key, value)| (key, value))),
            Self::UnitVariant(name) => serializer.serialize_unit_variant("E", 0, name),
            Self::NewtypeVariant(name, inner) => serializer.serialize_newtype_variant("E", 0, name, inner),
            Self::Tuple(items) => {
                let mut tuple = serializer.serialize_tuple(items.len())?;
                items.iter().try_for_each(|item| tuple.serialize_element(item))?;
                tuple.end()
            }
            Self::TupleVariant(items) => {
                let mut variant = serializer.serialize_tuple_variant("E", 0, "t", items.len())?;
                items.iter().try_for_each(|item| variant.serialize_field(item))?;
                variant.end()
            }
            Self::Struct(fields) => {
                let mut record = serializer.serialize_struct("S", fields.len())?;
                fields.iter().try_for_each(|(name, value)| record.serialize_field(name, value))?;
                record.end()
            }
            Self::StructVariant(fields) => {
                let mut variant = serializer.serialize_struct_variant("E", 0, "s", fields.len())?;
                fields.iter().try_for_each(|(name, value)| variant.serialize_field(name, value))?;
                variant.end()
            }
        }
    }
}

/// Reads a value of the node's type, and describes all that the deserializer has provided.
impl<'a> DeserializeSeed<'a> for &Node {
    type Value = String;

    fn deserialize<D: Deserializer<'a>>(self, deserializer: D) -> Result<String, D::Error> {
        fn show<'a, T: Deserialize<'a> + fmt::Debug, D: Deserializer<'a>>(
            from: D,
        ) -> Result<String, D::Error> {
            T::deserialize(from).map(|value| format!("{value:?}"))
        }
        match self {
            Node::Integer(0) => show::<u8, _>(deserializer),
            Node::Integer(7) => show::<Int64, _>(deserializer),
            Node::Integer(_) => show::<i64, _>(deserializer),
            Node::Text(_) => show::<&str, _>(deserializer),
            Node::Float(_) => show::<f64, _>(deserializer),
            Node::ShortFloat(_) => show::<f32, _>(deserializer),
            Node::Bool(_) => show::<bool, _>(deserializer),
            Node::None => show::<Option<u8>, _>(deserializer),
            Node::Time(_) => show::<Time, _>(deserializer),
            Node::Bytes => show::<Value, _>(deserializer),
            Node::Some(_) => deserializer.deserialize_option(self),
            Node::Newtype(_) => deserializer.deserialize_newtype_struct("N", self),
            Node::List(_) => deserializer.deserialize_seq(self),
            Node::Tuple(items) => deserializer.deserialize_tuple(items.len(), self),
            Node::Map(_) => deserializer.deserialize_map(self),
            Node::Struct(_) => deserializer.deserialize_struct("S", &NAMES, self),
            _ => deserializer.deserialize_enum("E", &NAMES, self),
        }
    }
}

impl<'a> Visitor<'a> for &Node {
    type Value = String;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{self:?}")
    }

    fn visit_none<E>(self) -> Result<String, E> {
        Ok("none".to_owned())
    }

    fn visit_some<D: Deserializer<'a>>(self, deserializer: D) -> Result<String, D::Error> {
        self.visit_newtype_struct(deserializer)
    }

    fn visit_newtype_struct<D: Deserializer<'a>>(self, deserializer: D) -> Result<String, D::Error> {
        let (Node::Some(inner) | Node::Newtype(inner)) = self else {
            return Err(Error::custom("no content"));
        };
        inner.deserialize(deserializer)
    }

    fn visit_seq<A: SeqAccess<'a>>(self, mut access: A) -> Result<String, A::Error> {
        let (Node::List(items) | Node::Tuple(items) | Node::TupleVariant(items)) = self else {
            return Err(Error::custom("not an array"));
        };
        let items = items.iter().map(|item| access.next_element_seed(item));
        items.collect::<Result<Vec<_>, _>>().map(|items| format!("{items:?}"))
    }

    fn visit_map<A: MapAccess<'a>>(self, mut access: A) -> Result<String, A::Error> {
        let mut seen = Vec::new();
        if let Node::Struct(fields) | Node::StructVariant(fields) = self {
            while let Some(name) = access.next_key::<String>()? {
                // The first field is unknown, as if an upgrade had removed it.
                seen.push(match fields.iter().skip(1).rfind(|(known, _)| *known == name) {
                    Some((_, node)) => (name, access.next_value_seed(node)?),
                    None => (name, access.next_value::<IgnoredAny>().map(|_| String::new())?),
                });
            }
        } else {
            let key = if let Node::Map(entries) = self { entries.first().map(|(key, _)| key) } else { None };
            while let Some(key) = access.next_key_seed(key.unwrap_or(&Node::Text("")))? {
                seen.push((key, access.next_value_seed(&Node::Bytes)?));
            }
        }
        Ok(format!("{seen:?}"))
    }

    fn visit_enum<A: EnumAccess<'a>>(self, access: A) -> Result<String, A::Error> {
        let (name, variant) = access.variant::<String>()?;
        let content = match self {
            Node::NewtypeVariant(_, inner) => variant.newtype_variant_seed(&**inner),
            Node::TupleVariant(items) => variant.tuple_variant(items.len(), self),
            Node::StructVariant(_) => variant.struct_variant(&NAMES, self),
            _ => variant.unit_variant().map(|()| String::new()),
        };
        Ok(format!("{name}({})", content?))
    }
}

thread_local! {
    static TYPE: RefCell<Node> = const { RefCell::new(Node::None) };
}

/// A value of the type in `TYPE`.
#[derive(Debug, PartialEq)]
struct Typed(String);

impl<'a> Deserialize<'a> for Typed {
    fn deserialize<D: Deserializer<'a>>(deserializer: D) -> Result<Self, D::Error> {
        TYPE.with_borrow(|node| node.deserialize(deserializer)).map(Self)
    }
}

fn general_write(value: &impl Serialize) -> Option<Vec<u8>> {
    let json = quorate_values::to_json(value).ok()?;
    wire::is_within_depth(&json, wire::DEPTH_MAX).then(|| wire::to_bytes(&json))
}

#[test]
fn written_text_is_that_of_the_general_path() {
    let (mut random, mut accepted) = (Random(1), 0);
    for _ in 0..ROUNDS {
        let node = random.node(3);
        if let Some(json) = super::write(&node) {
            assert_eq!(
                String::from_utf8(json).ok(),
                general_write(&node).and_then(|json| json.try_into().ok()),
                "{node:?}"
            );
            accepted += 1;
        }
    }
    assert!(accepted > ROUNDS / 2, "only {accepted} values were accepted");
}

#[test]
fn read_values_are_those_of_the_general_path() {
    let (mut random, mut accepted) = (Random(2), [0; 2]);
    for _ in 0..ROUNDS * 2 {
        let node = random.node(3);
        // Half of the rows have their fields in the order of declaration, as other SDKs write them.
        let row = if random.below(2) == 0 { general_write(&node) } else { serde_json::to_vec(&node).ok() };
        let Some(mut row) = row else { continue };
        TYPE.set(if random.below(8) == 0 { random.node(1) } else { node });
        for accepted in &mut accepted {
            if let Some(value) = super::read::<Typed>(&row) {
                let general = wire::parse(&row).and_then(|json| decode::row(&json));
                assert_eq!(
                    Some(value),
                    general.ok(),
                    "{} as {:?}",
                    row.escape_ascii(),
                    TYPE.with_borrow(Node::clone)
                );
                *accepted += 1;
            }
            let at = random.below(row.len() + 1);
            let end = row.len().min(at + random.below(2));
            row.splice(at..end, DAMAGE[random.below(DAMAGE.len())].bytes());
        }
    }
    assert!(accepted[0] > ROUNDS && accepted[1] > ROUNDS / 10, "only {accepted:?} rows were accepted");
}

#[test]
fn deep_nesting_is_left_to_the_general_path() {
    let nested = |depth| (0..depth).fold(Value::Null, |inner, _| Value::Array(vec![inner]));
    for (depth, is_accepted) in [(wire::DEPTH_MAX, true), (wire::DEPTH_MAX + 1, false)] {
        assert_eq!(super::write(&nested(depth)).is_some(), is_accepted);
        assert_eq!(super::read::<Value>(&wire::to_bytes(&nested(depth))).is_some(), is_accepted);
    }
}

#[test]
fn an_error_that_a_type_ignores_still_declines() {
    #[derive(Debug, PartialEq)]
    struct OrDefault(BTreeMap<String, u8>);

    impl<'a> Deserialize<'a> for OrDefault {
        fn deserialize<D: Deserializer<'a>>(deserializer: D) -> Result<Self, D::Error> {
            Ok(Self(BTreeMap::deserialize(deserializer).unwrap_or_default()))
        }
    }

    assert_eq!(super::read(br#"{"a":1}"#), Some(OrDefault([("a".to_owned(), 1)].into())));
    // The reader fails at the end of the text, which is not even JSON.
    assert_eq!(super::read::<OrDefault>(br#"{"a":1"#), None);
}

#[test]
fn escapes_are_declined_before_a_type_runs() {
    struct Unreachable;

    impl<'a> Deserialize<'a> for Unreachable {
        fn deserialize<D: Deserializer<'a>>(_: D) -> Result<Self, D::Error> {
            panic!("the type's code has run")
        }
    }

    assert!(super::read::<Unreachable>(br#""\n""#).is_none());
}

#[test]
fn special_structs_of_serde_json_are_left_to_the_general_path() {
    #[derive(Serialize)]
    #[serde(rename = "$serde_json::private::RawValue")]
    struct Raw {
        text: &'static str,
    }

    assert_eq!(super::write(&Raw { text: "[1]" }), None);
}
