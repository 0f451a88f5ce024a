//! Builds the answer to `$describe`. Panics on definition errors that the compiler cannot detect.

use crate::{
    IndexError, Plugin,
    definition::{Handler, Method, SchemaOf, TableDefinition, is_name},
    index::{self, definition::Indexes},
    wire::{INVALID_ARGUMENTS, UNKNOWN_METHOD},
};
use schemars::{JsonSchema, SchemaGenerator};
use serde_json::{Value, json};
use std::any::TypeId;

#[doc(hidden)]
pub fn schema<T: JsonSchema>(generator: &mut SchemaGenerator) -> Value {
    generator.subschema_for::<T>().to_value()
}

#[doc(hidden)]
pub fn inline_schema<T: JsonSchema>(generator: &mut SchemaGenerator) -> Value {
    T::json_schema(generator).to_value()
}

/// Follows references to the definitions of `generator`.
pub(crate) fn resolve<'a>(generator: &'a SchemaGenerator, schema: &'a Value) -> &'a Value {
    let target =
        schema["$ref"].as_str().and_then(|path| generator.definitions().get(path.strip_prefix("#/$defs/")?));
    target.map_or(schema, |target| resolve(generator, target))
}

pub(crate) fn items(array: &Value) -> &[Value] {
    array.as_array().map_or(&[], Vec::as_slice)
}

pub(crate) fn describe<P: Plugin>() -> Value {
    let mut builder = Builder::new(P::STATE_VERSION);
    for &Method { name, description, routing_key, route_by_caller, access, args, result, ref handler } in
        P::METHODS
    {
        let (section, result) = match handler {
            Handler::Command(_) => ("commands", Some(result)),
            Handler::Query(_) => ("queries", Some(result)),
            Handler::Scheduled(_) | Handler::Callback(_) => ("scheduled", None),
        };
        let mut method = builder.method(name, args, result, routing_key);
        if matches!(handler, Handler::Callback(_)) {
            method["callback"] = true.into();
        }
        if route_by_caller {
            method["routeByCaller"] = true.into();
        }
        if let Some(kinds) = access {
            method["access"] = kinds.into();
        }
        builder.add(section, name, description, method);
    }
    P::TABLES.iter().for_each(|table| builder.table(table, P::INDEXES));
    builder.events(inline_schema::<P::Event>);
    if TypeId::of::<P::Rejection>() != TypeId::of::<IndexError>() {
        builder.rejections(inline_schema::<P::Rejection>);
    }
    if let Some(index) = P::INDEXES.definitions.first() {
        for (code, ..) in variants(&inline_schema::<IndexError>(&mut builder.generator)) {
            assert!(
                builder.document["rejections"][code].is_null(),
                "the rejection code {code} is reserved, because table {} has the index {}; rename the rejection",
                index.table,
                index.name
            );
        }
        builder.rejections(inline_schema::<IndexError>);
    }
    builder.finish()
}

struct Builder {
    document: Value,
    generator: SchemaGenerator,
}

impl Builder {
    fn new(state_version: u32) -> Self {
        Self {
            document: json!({"format": 1, "stateVersion": state_version}),
            generator: SchemaGenerator::default(),
        }
    }

    fn add(&mut self, section: &str, name: &str, description: &str, mut item: Value) {
        assert!(
            is_name(name),
            "{section}: {name:?} must match [A-Za-z][A-Za-z0-9_]* and have at most 64 characters"
        );
        assert!(self.document[section].get(name).is_none(), "two {section} have the name {name}");
        if !description.is_empty() {
            item["description"] = description.into();
        }
        self.document[section][name] = item;
    }

    fn method(
        &mut self,
        name: &str,
        args: SchemaOf,
        result: Option<SchemaOf>,
        routing_key: Option<&str>,
    ) -> Value {
        let args = args(&mut self.generator);
        let mut method = json!({"args": args});
        let args = resolve(&self.generator, &args);
        assert!(
            args.get("type").is_none_or(|kind| kind == "object"),
            "the `#[args]` of {name} must be a struct"
        );
        if let Some(key) = routing_key {
            let is_text = resolve(&self.generator, &args["properties"][key])["type"] == "string";
            let is_required = items(&args["required"]).iter().any(|field| field == key);
            assert!(
                is_text && is_required,
                "the routing key {key} of {name} must be a required string argument"
            );
            method["routingKey"] = key.into();
        }
        if let Some(result) = result {
            method["result"] = result(&mut self.generator);
        }
        method
    }

    fn table(&mut self, &TableDefinition { name, key, row, .. }: &TableDefinition, indexes: &Indexes) {
        let mut table = json!({"key": key(&mut self.generator), "row": row(&mut self.generator)});
        for index in indexes.of_table(name) {
            table["indexes"][index.name] = index::describe::describe(&self.generator, index, &table["row"]);
        }
        self.add("tables", name, "", table);
    }

    fn events(&mut self, events: SchemaOf) {
        for (name, description, payload) in variants(&events(&mut self.generator)) {
            self.add(
                "events",
                name,
                description,
                json!({"payload": payload.unwrap_or(&json!({"type": "null"}))}),
            );
        }
    }

    fn rejections(&mut self, rejections: SchemaOf) {
        for (code, description, data) in variants(&rejections(&mut self.generator)) {
            assert!(
                ![INVALID_ARGUMENTS, UNKNOWN_METHOD].contains(&code),
                "the rejection code {code} is reserved"
            );
            self.add(
                "rejections",
                code,
                description,
                data.map_or_else(|| json!({}), |data| json!({"data": data})),
            );
        }
    }

    fn finish(mut self) -> Value {
        self.document["$defs"] = self.generator.take_definitions(true).into();
        self.document
    }
}

/// Returns the name, description and content of each variant in the schema of an externally tagged enum.
fn variants(schema: &Value) -> Vec<(&str, &str, Option<&Value>)> {
    let units = items(&schema["enum"]).iter().filter_map(|name| Some((name.as_str()?, "", None)));
    let description = schema["description"].as_str().unwrap_or_default();
    let documented = schema["const"].as_str().map(|name| (name, description, None));
    let contents = schema["properties"].as_object().into_iter().flatten();
    let contents = contents.map(|(name, content)| (name.as_str(), description, Some(content)));
    // An enum with an `#[index]` variant, which is untagged, is described with `anyOf`.
    let alternatives = items(&schema["oneOf"]).iter().chain(items(&schema["anyOf"]));
    units.chain(documented).chain(contents).chain(alternatives.flat_map(variants)).collect()
}
