//! Checks the protobuf formats on the wire and on disk, using the descriptors of all `.proto` files.
//!
//! Clients know the messages of `quorate.v1` by name, so those names are facts. The peer protocol and the
//! disk formats do not depend on message names. Their facts are the paths from the message that is sent or
//! stored to each field, so a nested message may be renamed or moved.

use prost::Message;
use prost_types::{
    DescriptorProto, EnumDescriptorProto, FieldDescriptorProto, FileDescriptorSet, ServiceDescriptorProto,
    field_descriptor_proto::Label,
};
use quorate_compatibility::{is_recording, still_offers};
use std::collections::{BTreeMap, BTreeSet};

const CLIENT_PACKAGE: &str = "quorate.v1.";

/// All protobuf types, by fully qualified name.
#[derive(Default)]
struct Types {
    messages: BTreeMap<String, DescriptorProto>,
    enums: BTreeMap<String, EnumDescriptorProto>,
    services: BTreeMap<String, ServiceDescriptorProto>,
}

impl Types {
    fn read() -> Self {
        let descriptors = include_bytes!(concat!(env!("OUT_DIR"), "/descriptors.bin"));
        let mut types = Self::default();
        for file in FileDescriptorSet::decode(&descriptors[..]).expect("the build script wrote valid descriptors").file {
            let package = file.package().to_owned();
            for message in file.message_type {
                types.add(&package, message);
            }
            let named = |name: &str| format!("{package}.{name}");
            types.enums.extend(file.enum_type.into_iter().map(|one| (named(one.name()), one)));
            types.services.extend(file.service.into_iter().map(|one| (named(one.name()), one)));
        }
        types
    }

    fn add(&mut self, scope: &str, message: DescriptorProto) {
        let name = format!("{scope}.{}", message.name());
        for nested in &message.nested_type {
            self.add(&name, nested.clone());
        }
        let enums = message.enum_type.iter().map(|one| (format!("{name}.{}", one.name()), one.clone()));
        self.enums.extend(enums);
        self.messages.insert(name, message);
    }

    /// Returns the messages that are neither a field of another message nor a method's request or response.
    fn outermost(&self) -> BTreeSet<&str> {
        let mut outermost: BTreeSet<&str> = self.messages.keys().map(String::as_str).collect();
        for (name, message) in &self.messages {
            for field in message.field.iter().filter(|field| full_name(field.type_name()) != name) {
                outermost.remove(full_name(field.type_name()));
            }
        }
        for method in self.services.values().flat_map(|service| &service.method) {
            outermost.remove(full_name(method.input_type()));
            outermost.remove(full_name(method.output_type()));
        }
        outermost
    }

    /// Adds the path of each field of the message `name`, which is reached by `path`, and recurses into
    /// nested messages. `ancestors` holds the enclosing messages, to stop at recursive types.
    fn follow(&self, way: &str, name: &str, above: &[&str], facts: &mut BTreeSet<String>) {
        if above.contains(&name) {
            return;
        }
        if above.is_empty() {
            facts.insert(way.to_owned());
        }
        let above = [above, &[name]].concat();
        let message = &self.messages[name];
        for field in &message.field {
            let way = format!("{way} {}({})", field.name(), field.number());
            facts.insert(format!("{way}: {}", shape(message, field)));
            let inner = full_name(field.type_name());
            if self.messages.contains_key(inner) {
                self.follow(&way, inner, &above, facts);
            } else if let Some(choice) = self.enums.get(inner) {
                facts.extend(
                    choice.value.iter().map(|one| format!("{way}: {}({})", one.name(), one.number())),
                );
            }
        }
    }
}

/// Removes the leading dot that type names have in descriptors.
fn full_name(name: &str) -> &str {
    name.trim_start_matches('.')
}

/// Describes a field's cardinality, its type, and the `oneof` that it belongs to.
fn shape(message: &DescriptorProto, field: &FieldDescriptorProto) -> String {
    let often = match field.label() {
        Label::Repeated => "repeated ",
        _ if field.proto3_optional() => "optional ",
        _ => "",
    };
    let kind = field.r#type().as_str_name().trim_start_matches("TYPE_").to_lowercase();
    let choice = field.oneof_index.filter(|_| !field.proto3_optional());
    let choice = choice.and_then(|place| message.oneof_decl.get(usize::try_from(place).ok()?));
    let choice = choice.map_or(String::new(), |choice| format!(", a choice of {}", choice.name()));
    format!("{often}{kind}{choice}")
}

fn stream(streams: bool) -> &'static str {
    if streams { "stream " } else { "" }
}

#[test]
fn clients_find_every_method_message_and_field() {
    let types = Types::read();
    let mut facts = BTreeSet::new();
    for (name, service) in types.services.iter().filter(|(name, _)| name.starts_with(CLIENT_PACKAGE)) {
        facts.extend(service.method.iter().map(|method| {
            let asked = format!("{}{}", stream(method.client_streaming()), full_name(method.input_type()));
            let answered =
                format!("{}{}", stream(method.server_streaming()), full_name(method.output_type()));
            format!("{name}.{}({asked}) returns ({answered})", method.name())
        }));
    }
    for (name, message) in types.messages.iter().filter(|(name, _)| name.starts_with(CLIENT_PACKAGE)) {
        facts.insert(format!("{name}: message"));
        for field in &message.field {
            let (shape, inner) = (shape(message, field), full_name(field.type_name()));
            facts.insert(
                format!("{name}.{} = {}: {shape} {inner}", field.name(), field.number()).trim_end().into(),
            );
        }
    }
    for (name, choice) in types.enums.iter().filter(|(name, _)| name.starts_with(CLIENT_PACKAGE)) {
        facts.extend(choice.value.iter().map(|one| format!("{name}.{} = {}", one.name(), one.number())));
    }
    still_offers("grpc", &facts);
}

#[test]
fn nodes_and_disks_know_every_field() {
    let types = Types::read();
    let mut facts = BTreeSet::new();
    for (name, service) in types.services.iter().filter(|(name, _)| !name.starts_with(CLIENT_PACKAGE)) {
        for method in &service.method {
            let way = format!("{name}.{}", method.name());
            let asked = format!("{way} {}request", stream(method.client_streaming()));
            let answered = format!("{way} {}response", stream(method.server_streaming()));
            types.follow(&asked, full_name(method.input_type()), &[], &mut facts);
            types.follow(&answered, full_name(method.output_type()), &[], &mut facts);
        }
    }
    let outermost = types.outermost();
    for name in types.messages.keys().filter(|name| !name.starts_with(CLIENT_PACKAGE)) {
        // Only root messages are recorded, because the paths from them cover the rest. The check starts from
        // every message, because a later version may nest a message that was a root.
        if !is_recording() || outermost.contains(name.as_str()) {
            types.follow(name, name, &[], &mut facts);
        }
    }
    still_offers("nodes-and-disks", &facts);
}
