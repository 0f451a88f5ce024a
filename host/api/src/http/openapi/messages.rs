//! Derives the JSON Schemas of messages from the protobuf descriptors.

use super::fields::{self, Constraints};
use crate::http::methods::{Methods, accepts_json};
use prost_reflect::{
    EnumDescriptor, FieldDescriptor, FileDescriptor, Kind, MessageDescriptor, MethodDescriptor,
};
use serde_json::{Map, Value, json};
use std::{collections::BTreeMap, ops::RangeInclusive};

/// Messages that the raw HTTP routes return, and that no JSON method refers to.
const RAW_ROUTE_RESPONSES: [&str; 3] =
    ["quorate.v1.Event", "quorate.v1.EventsMissed", "quorate.v1.UploadPluginResponse"];

/// Whether a schema describes a request or a response. Responses have one canonical encoding, while requests
/// accept several.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Direction {
    Request,
    Response,
}

type ByName = BTreeMap<String, MessageDescriptor>;

/// All messages that appear in the HTTP API.
pub(super) struct Messages {
    requests: ByName,
    responses: ByName,
}

/// Returns these messages and all that are nested in them, except map entries.
fn with_nested(mut messages: Vec<MessageDescriptor>) -> ByName {
    let mut found = ByName::new();
    while let Some(message) = messages.pop() {
        if found.insert(message.full_name().to_owned(), message.clone()).is_none() {
            let inner = |field: FieldDescriptor| field.kind().as_message().cloned();
            messages.extend(message.fields().filter_map(inner));
        }
    }
    found.retain(|_, message| !message.is_map_entry());
    found
}

/// Returns the leading comment of an item in a `.proto` file, joined into one paragraph.
pub(super) fn comment(path: &[i32], file: &FileDescriptor) -> String {
    let file = file.file_descriptor_proto();
    let mut locations = file.source_code_info.iter().flat_map(|info| &info.location);
    let location = locations.find(|location| location.path == path && location.leading_comments.is_some());
    let comment = location.and_then(|location| location.leading_comments.clone()).unwrap_or_default();
    comment.lines().map(str::trim).collect::<Vec<_>>().join(" ").trim().to_owned()
}

fn value_names(descriptor: &EnumDescriptor) -> Vec<String> {
    descriptor.values().map(|value| value.name().to_owned()).collect()
}

fn integer_schema(range: &RangeInclusive<u64>) -> Value {
    json!({ "type": "integer", "minimum": range.start(), "maximum": range.end() })
}

/// Makes a schema also accept `null`, which means that the field is unset.
fn or_null(mut schema: Value) -> Value {
    if let Some(values) = schema.get_mut("enum").and_then(Value::as_array_mut) {
        values.push(Value::Null);
    }
    match schema.get_mut("type") {
        Some(Value::Array(types)) => types.push("null".into()),
        Some(single) => *single = json!([single.take(), "null"]),
        None => return json!({ "anyOf": [schema, { "type": "null" }] }),
    }
    schema
}

impl Messages {
    pub(super) fn new(methods: &Methods) -> Self {
        let unary = || methods.all().map(|(_, method)| method).filter(|method| accepts_json(method));
        let raw_responses =
            RAW_ROUTE_RESPONSES.iter().filter_map(|name| methods.pool.get_message_by_name(name));
        Self {
            requests: with_nested(unary().map(MethodDescriptor::input).collect()),
            responses: with_nested(unary().map(MethodDescriptor::output).chain(raw_responses).collect()),
        }
    }

    /// Returns the name of a message's schema. A message that is used in both directions has a separate
    /// request schema.
    fn name(&self, message: &str, direction: Direction) -> String {
        let is_both = self.requests.contains_key(message) && self.responses.contains_key(message);
        if is_both && direction == Direction::Request {
            format!("{message}-Input")
        } else {
            message.to_owned()
        }
    }

    pub(super) fn reference(&self, message: &MessageDescriptor, direction: Direction) -> Value {
        json!({ "$ref": format!("#/components/schemas/{}", self.name(message.full_name(), direction)) })
    }

    fn response_type_schema(&self, kind: &Kind) -> Value {
        match kind {
            Kind::Double | Kind::Float => json!({ "type": "number" }),
            Kind::Int32 | Kind::Sint32 | Kind::Sfixed32 => json!({ "type": "integer", "format": "int32" }),
            Kind::Uint32 | Kind::Fixed32 => integer_schema(&(0..=u32::MAX.into())),
            // Responses encode 64-bit integers as strings, because JavaScript numbers cannot represent them
            // all.
            Kind::Int64 | Kind::Sint64 | Kind::Sfixed64 => {
                json!({ "type": "string", "pattern": "^-?[0-9]{1,19}$" })
            }
            Kind::Uint64 | Kind::Fixed64 => json!({ "type": "string", "pattern": "^[0-9]{1,20}$" }),
            Kind::Bool => json!({ "type": "boolean" }),
            Kind::String => json!({ "type": "string" }),
            Kind::Bytes => json!({ "type": "string", "format": "byte" }),
            Kind::Message(message) => self.reference(message, Direction::Response),
            Kind::Enum(descriptor) => json!({ "type": "string", "enum": value_names(descriptor) }),
        }
    }

    fn request_type_schema(&self, kind: &Kind, constraints: &Constraints) -> Value {
        match kind {
            Kind::Uint32 | Kind::Fixed32 => {
                integer_schema(constraints.range.as_ref().unwrap_or(&(0..=u32::MAX.into())))
            }
            Kind::Uint64 | Kind::Fixed64 => match &constraints.range {
                Some(range) => integer_schema(range),
                None => {
                    json!({ "type": ["integer", "string"], "minimum": 0, "maximum": u64::MAX, "pattern": "^[0-9]{1,19}$" })
                }
            },
            // The first value means "unspecified", which a required field must not be.
            Kind::Enum(descriptor) if constraints.is_required => {
                json!({ "type": "string", "enum": value_names(descriptor)[1..] })
            }
            Kind::Message(message) => self.reference(message, Direction::Request),
            other => self.response_type_schema(other),
        }
    }

    fn field(&self, field: &FieldDescriptor, direction: Direction, constraints: &Constraints) -> Value {
        let type_schema = |kind: &Kind| match direction {
            Direction::Request => self.request_type_schema(kind, constraints),
            Direction::Response => self.response_type_schema(kind),
        };
        let mut schema = match field.kind() {
            Kind::Message(entry) if field.is_map() => {
                json!({ "type": "object", "additionalProperties": type_schema(&entry.map_entry_value_field().kind()) })
            }
            kind if field.is_list() => json!({ "type": "array", "items": type_schema(&kind) }),
            kind => type_schema(&kind),
        };
        if let (Some(Value::Object(keywords)), Some(schema)) = (&constraints.keywords, schema.as_object_mut())
        {
            schema.extend(keywords.clone());
        }
        if direction == Direction::Request && !constraints.is_required {
            schema = or_null(schema);
        }
        schema["description"] = comment(field.path(), &field.parent_message().parent_file()).into();
        schema
    }

    fn schema(&self, message: &MessageDescriptor, direction: Direction) -> Value {
        let mut required = Vec::new();
        let fields = message.fields().map(|field| {
            let constraints = match direction {
                Direction::Request => fields::constraints(message.name(), field.name()),
                Direction::Response => Constraints::default(),
            };
            if constraints.is_required {
                required.push(field.json_name().to_owned());
            }
            (field.json_name().to_owned(), self.field(&field, direction, &constraints))
        });
        let properties: Map<String, Value> = fields.collect();
        let mut schema = json!({
            "type": "object",
            "description": comment(message.path(), &message.parent_file()),
            "properties": properties,
            "additionalProperties": false,
        });
        if !required.is_empty() {
            schema["required"] = required.into();
        }
        schema
    }

    /// Returns the schemas of all messages, by name.
    pub(super) fn schemas(&self) -> Map<String, Value> {
        let all = |messages: &ByName, direction| {
            let schema = |(name, message): (&String, &MessageDescriptor)| {
                (self.name(name, direction), self.schema(message, direction))
            };
            messages.iter().map(schema).collect::<Vec<_>>()
        };
        all(&self.responses, Direction::Response)
            .into_iter()
            .chain(all(&self.requests, Direction::Request))
            .collect()
    }
}
