//! Describes an index, and checks its fields against the schema of the table's rows.

use super::{definition::IndexDefinition, field::FieldType};
use crate::describe::{items, resolve};
use schemars::SchemaGenerator;
use serde_json::{Value, json};

pub(crate) fn describe(generator: &SchemaGenerator, index: &IndexDefinition, row: &Value) -> Value {
    let subject = format!("the index {} of table {}", index.name, index.table);
    let rows = alternatives(generator, row);
    let fields = index.fields.iter().zip(index.types).map(|(name, declared)| {
        let schemas = rows.iter().filter_map(|row| row["properties"].get(name));
        let mut types = schemas.flat_map(|field| alternatives(generator, field)).map(field_type);
        let Some(first) = types.next() else {
            panic!("{subject}: the row has no field {name:?}; spell a top-level field as in its JSON");
        };
        let Some(found) = first.filter(|_| types.all(|other| other == first)) else {
            panic!("{subject}: the field {name:?} cannot be indexed; use a string, enum, time, integer or boolean");
        };
        assert!(
            found == *declared,
            "{subject}: the field {name:?} has the type {}, not {}; declare the index with the field's type",
            found.name(),
            declared.name()
        );
        json!({"name": name, "type": found.name()})
    });
    json!({"fields": fields.collect::<Vec<_>>(), "unique": index.is_unique})
}

/// Returns the schemas of the forms that a value can have, except `null`.
fn alternatives<'a>(generator: &'a SchemaGenerator, schema: &'a Value) -> Vec<&'a Value> {
    let schema = resolve(generator, schema);
    let variants: Vec<_> = ["allOf", "anyOf", "oneOf"].iter().flat_map(|key| items(&schema[key])).collect();
    // A struct that flattens an enum has both fields and variants.
    let is_form = schema["type"] != "null" && (variants.is_empty() || schema.get("properties").is_some());
    let inner = variants.into_iter().flat_map(|variant| alternatives(generator, variant));
    is_form.then_some(schema).into_iter().chain(inner).collect()
}

fn field_type(schema: &Value) -> Option<FieldType> {
    let kinds = items(&schema["type"]).iter().chain([&schema["type"]]).filter_map(Value::as_str);
    match (&kinds.filter(|kind| *kind != "null").collect::<Vec<_>>()[..], schema["format"].as_str()) {
        (["integer"], _) | (["string"], Some("int64" | "uint64")) => Some(FieldType::Integer),
        (["string"], Some("decimal")) => None,
        (["string"], _) if schema.get("contentEncoding").is_none() => Some(FieldType::String),
        (["boolean"], _) => Some(FieldType::Boolean),
        _ => None,
    }
}
