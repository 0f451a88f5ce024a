//! Checks arguments against the structure of their schema.
//!
//! For flattened fields and most enum representations, serde buffers the input. It then drops unknown fields and
//! loses the path of errors. Building the schema costs fuel, so only these types use this check.

use super::{EXPECTED_INTEGER, ValidationError};
use crate::{
    definition::SchemaOf,
    describe::{items, resolve},
};
use quorate_values::safe_integer;
use schemars::SchemaGenerator;
use serde::de::Error;
use serde_json::Value;
use std::ptr;

pub(super) fn check(schema: SchemaOf, json: &Value) -> Result<(), ValidationError> {
    let mut generator = SchemaGenerator::default();
    let schema = schema(&mut generator);
    visit(&generator, &[&schema], json)
}

/// Collects the parts of a schema that apply to `json`, without the variants that have another tag.
fn expand<'a>(generator: &'a SchemaGenerator, schema: &'a Value, json: &Value, parts: &mut Vec<&'a Value>) {
    let mut fields = schema["properties"].as_object().into_iter().flatten();
    if json.is_object()
        && fields.any(|(name, field)| field.get("const").is_some_and(|tag| *tag != json[name]))
    {
        return;
    }
    let target = Some(resolve(generator, schema)).filter(|target| !ptr::eq(*target, schema));
    let inner: Vec<_> =
        ["allOf", "anyOf", "oneOf"].iter().flat_map(|key| items(&schema[key])).chain(target).collect();
    let before = parts.len();
    inner.iter().for_each(|part| expand(generator, part, json, parts));
    if inner.is_empty() || schema.get("type").is_some() && parts.len() > before {
        parts.push(schema);
    }
}

fn visit(generator: &SchemaGenerator, schemas: &[&Value], json: &Value) -> Result<(), ValidationError> {
    let (mut all, mut parts) = (Vec::new(), Vec::<&Value>::new());
    schemas.iter().for_each(|schema| expand(generator, schema, json, &mut all));
    // In a recursive type, duplicates would multiply at every level.
    for part in all {
        if !parts.iter().any(|known| ptr::eq(*known, part)) {
            parts.push(part);
        }
    }
    // serde reports an unknown tag, and a schema without a type accepts anything.
    if parts.iter().all(|part| part["type"] == "null") || parts.iter().any(|part| part.get("type").is_none())
    {
        return Ok(());
    }
    let kinds = parts.iter().flat_map(|part| items(&part["type"]).iter().chain([&part["type"]]));
    let mut kinds: Vec<_> = kinds.filter_map(Value::as_str).collect();
    kinds.dedup();
    let allows = |kind| kinds.contains(&kind);
    let is_wide = parts.iter().any(|part| matches!(part["format"].as_str(), Some("int64" | "uint64")));
    match json {
        Value::Object(fields) if allows("object") => fields.iter().try_for_each(|(name, json)| {
            let schemas: Vec<_> = parts.iter().filter_map(|part| field_schema(part, name)).collect();
            if schemas.is_empty() {
                return Err(ValidationError::unknown_field(name, &[]));
            }
            visit(generator, &schemas, json).map_err(|error| error.at(name))
        }),
        Value::Array(elements) if allows("array") => {
            elements.iter().enumerate().try_for_each(|(index, json)| {
                let schemas =
                    parts.iter().filter_map(|part| part["prefixItems"].get(index).or(part.get("items")));
                visit(generator, &schemas.collect::<Vec<_>>(), json).map_err(|error| error.at_index(index))
            })
        }
        Value::Null => Ok(()),
        Value::Bool(_) if allows("boolean") => Ok(()),
        Value::String(_) if allows("string") => Ok(()),
        Value::Number(_) if allows("number") => Ok(()),
        _ if allows("integer") || is_wide => {
            safe_integer(json).map(drop).ok_or_else(|| ValidationError::new(EXPECTED_INTEGER))
        }
        _ => Err(ValidationError::new(format!("expected the JSON type {}", kinds.join(" or ")))),
    }
}

fn field_schema<'a>(object: &'a Value, name: &str) -> Option<&'a Value> {
    let others = ["additionalProperties", "unevaluatedProperties"].iter().filter_map(|key| object.get(key));
    let patterns = object["patternProperties"].as_object().into_iter().flat_map(|patterns| patterns.values());
    object["properties"].get(name).or_else(|| patterns.chain(others).find(|schema| **schema != false))
}
