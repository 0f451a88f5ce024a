//! Formats component types in WIT syntax, so that they can be compared with the contract and shown to a
//! plugin's author.

use wasmparser::component_types::{
    ComponentDefinedType, ComponentEntityType, ComponentFuncTypeId, ComponentValType,
};
use wasmparser::types::TypesRef;

/// The length at which a formatted type is truncated, because nesting can make it grow exponentially. Every
/// type in the contract is shorter.
const TEXT_BYTES_MAX: usize = 512;

/// Formats a function's signature. For any other item, returns the name of its kind.
pub(crate) fn describe(types: TypesRef<'_>, item: ComponentEntityType) -> String {
    match item {
        ComponentEntityType::Func(id) => function(types, id),
        ComponentEntityType::Module(_) => "core module".into(),
        ComponentEntityType::Value(_) => "value".into(),
        ComponentEntityType::Type { .. } => "type".into(),
        ComponentEntityType::Instance(_) => "instance".into(),
        ComponentEntityType::Component(_) => "component".into(),
    }
}

fn function(types: TypesRef<'_>, id: ComponentFuncTypeId) -> String {
    let function = &types[id];
    let mut text = TypeWriter { types, text: String::new() };
    if function.async_ {
        text.push("async ");
    }
    text.push("func(");
    text.write_fields(function.params.iter().map(|(name, value)| (name.as_str(), Some(*value))));
    text.push(")");
    if let Some(result) = function.result {
        text.push(" -> ");
        text.write_value(result);
    }
    text.finish()
}

struct TypeWriter<'a> {
    types: TypesRef<'a>,
    text: String,
}

impl TypeWriter<'_> {
    fn is_full(&self) -> bool {
        self.text.len() > TEXT_BYTES_MAX
    }

    fn push(&mut self, text: &str) {
        // Truncate each piece of text, because a single name could be almost as large as the plugin's file.
        self.text.extend(text.chars().take(TEXT_BYTES_MAX));
    }

    fn finish(mut self) -> String {
        if self.is_full() {
            let end = self.text.floor_char_boundary(TEXT_BYTES_MAX);
            self.text.truncate(end);
            self.text.push('…');
        }
        self.text
    }

    fn write_fields<'n>(&mut self, fields: impl Iterator<Item = (&'n str, Option<ComponentValType>)>) {
        for (index, (name, value)) in fields.enumerate() {
            if self.is_full() {
                return;
            }
            if index > 0 {
                self.push(", ");
            }
            self.push(name);
            if let Some(value) = value {
                if !name.is_empty() {
                    self.push(": ");
                }
                self.write_value(value);
            }
        }
    }

    fn write_value(&mut self, value: ComponentValType) {
        if self.is_full() {
            return;
        }
        match value {
            ComponentValType::Primitive(primitive) => self.push(&primitive.to_string()),
            ComponentValType::Type(id) => self.write_defined(&self.types[id].clone()),
        }
    }

    fn write_generic(&mut self, name: &str, values: &[Option<ComponentValType>]) {
        self.push(name);
        self.push("<");
        for (index, value) in values.iter().enumerate() {
            if index > 0 {
                self.push(", ");
            }
            match value {
                Some(value) => self.write_value(*value),
                None => self.push("_"),
            }
        }
        self.push(">");
    }

    fn write_braced<'n>(
        &mut self,
        name: &str,
        fields: impl Iterator<Item = (&'n str, Option<ComponentValType>)>,
    ) {
        self.push(name);
        self.push(" { ");
        self.write_fields(fields);
        self.push(" }");
    }

    fn write_defined(&mut self, defined: &ComponentDefinedType) {
        match defined {
            ComponentDefinedType::Primitive(primitive) => self.push(&primitive.to_string()),
            ComponentDefinedType::Record(record) => {
                self.write_braced(
                    "record",
                    record.fields.iter().map(|(name, value)| (name.as_str(), Some(*value))),
                );
            }
            ComponentDefinedType::Variant(variant) => {
                self.write_braced(
                    "variant",
                    variant.cases.iter().map(|(name, case)| (name.as_str(), case.ty)),
                );
            }
            ComponentDefinedType::Flags(names) => {
                self.write_braced("flags", names.iter().map(|name| (name.as_str(), None)));
            }
            ComponentDefinedType::Enum(names) => {
                self.write_braced("enum", names.iter().map(|name| (name.as_str(), None)));
            }
            ComponentDefinedType::Tuple(tuple) => {
                self.push("tuple<");
                self.write_fields(tuple.types.iter().map(|value| ("", Some(*value))));
                self.push(">");
            }
            ComponentDefinedType::List { element, .. } => self.write_generic("list", &[Some(*element)]),
            ComponentDefinedType::FixedLengthList { element, length, .. } => {
                self.push(&format!("list of {length} "));
                self.write_value(*element);
            }
            ComponentDefinedType::Map { key, value, .. } => {
                self.write_generic("map", &[Some(*key), Some(*value)]);
            }
            ComponentDefinedType::Option { ty, .. } => self.write_generic("option", &[Some(*ty)]),
            ComponentDefinedType::Result { ok: None, err: None, .. } => self.push("result"),
            ComponentDefinedType::Result { ok: Some(ok), err: None, .. } => {
                self.write_generic("result", &[Some(*ok)]);
            }
            ComponentDefinedType::Result { ok, err, .. } => self.write_generic("result", &[*ok, *err]),
            ComponentDefinedType::Own(_) => self.push("own<…>"),
            ComponentDefinedType::Borrow(_) => self.push("borrow<…>"),
            ComponentDefinedType::Future { .. } => self.push("future<…>"),
            ComponentDefinedType::Stream { .. } => self.push("stream<…>"),
        }
    }
}
