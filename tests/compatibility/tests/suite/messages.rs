//! Checks the protobuf formats on the wire and on disk, using the descriptors of all `.proto` files.
//!
//! Clients know the messages of `quorate.v1` by name, so those names are recorded in a list under
//! `released/`. The peer protocol and the disk formats do not depend on message names. For them, the list
//! records the path from the message that is sent or stored to each field, so a nested message may be renamed
//! or moved.

use prost::Message;
use prost_types::{
    DescriptorProto, EnumDescriptorProto, FieldDescriptorProto, FileDescriptorSet, ServiceDescriptorProto,
    field_descriptor_proto::Label,
};
use quorate_compatibility::{assert_still_offered, is_recording};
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
        for file in FileDescriptorSet::decode(&descriptors[..])
            .expect("the build script wrote valid descriptors")
            .file
        {
            let package = file.package().to_owned();
            for message in file.message_type {
                types.add(&package, message);
            }
            let qualified = |name: &str| format!("{package}.{name}");
            types.enums.extend(
                file.enum_type.into_iter().map(|descriptor| (qualified(descriptor.name()), descriptor)),
            );
            types.services.extend(
                file.service.into_iter().map(|descriptor| (qualified(descriptor.name()), descriptor)),
            );
        }
        types
    }

    fn add(&mut self, scope: &str, message: DescriptorProto) {
        let name = format!("{scope}.{}", message.name());
        for nested in &message.nested_type {
            self.add(&name, nested.clone());
        }
        let enums = message
            .enum_type
            .iter()
            .map(|descriptor| (format!("{name}.{}", descriptor.name()), descriptor.clone()));
        self.enums.extend(enums);
        self.messages.insert(name, message);
    }

    /// Returns the messages that are neither a field of another message nor a method's request or response.
    fn root_messages(&self) -> BTreeSet<&str> {
        let mut root_messages: BTreeSet<&str> = self.messages.keys().map(String::as_str).collect();
        for (name, message) in &self.messages {
            for field in message.field.iter().filter(|field| full_name(field.type_name()) != name) {
                root_messages.remove(full_name(field.type_name()));
            }
        }
        for method in self.services.values().flat_map(|service| &service.method) {
            root_messages.remove(full_name(method.input_type()));
            root_messages.remove(full_name(method.output_type()));
        }
        root_messages
    }

    /// Adds the path of each field of the message `name`, which is reached by `path`, and recurses into
    /// nested messages. `ancestors` holds the enclosing messages, to stop at recursive types.
    fn add_field_paths(&self, path: &str, name: &str, ancestors: &[&str], facts: &mut BTreeSet<String>) {
        if ancestors.contains(&name) {
            return;
        }
        if ancestors.is_empty() {
            facts.insert(path.to_owned());
        }
        let ancestors = [ancestors, &[name]].concat();
        let message = &self.messages[name];
        for field in &message.field {
            let path = format!("{path} {}({})", field.name(), field.number());
            facts.insert(format!("{path}: {}", shape(message, field)));
            let type_name = full_name(field.type_name());
            if self.messages.contains_key(type_name) {
                self.add_field_paths(&path, type_name, &ancestors, facts);
            } else if let Some(enum_type) = self.enums.get(type_name) {
                facts.extend(
                    enum_type
                        .value
                        .iter()
                        .map(|descriptor| format!("{path}: {}({})", descriptor.name(), descriptor.number())),
                );
            }
        }
    }
}

/// Returns the fields of the Rust struct of each message of the client API. A `oneof` is one field.
pub(crate) fn client_message_fields() -> BTreeMap<String, BTreeSet<String>> {
    let structs = Types::read().messages.into_iter().filter_map(|(name, message)| {
        let fields = message.field.iter().map(|field| oneof_name(&message, field).unwrap_or(field.name()));
        Some((name.strip_prefix(CLIENT_PACKAGE)?.to_owned(), fields.map(str::to_owned).collect()))
    });
    structs.collect()
}

fn oneof_name<'a>(message: &'a DescriptorProto, field: &FieldDescriptorProto) -> Option<&'a str> {
    let index = field.oneof_index.filter(|_| !field.proto3_optional())?;
    Some(message.oneof_decl.get(usize::try_from(index).ok()?)?.name())
}

/// Removes the leading dot that type names have in descriptors.
fn full_name(name: &str) -> &str {
    name.trim_start_matches('.')
}

/// Describes a field's cardinality, its type, and the `oneof` that it belongs to.
fn shape(message: &DescriptorProto, field: &FieldDescriptorProto) -> String {
    let cardinality = match field.label() {
        Label::Repeated => "repeated ",
        _ if field.proto3_optional() => "optional ",
        _ => "",
    };
    let kind = field.r#type().as_str_name().trim_start_matches("TYPE_").to_lowercase();
    let oneof = oneof_name(message, field).map_or(String::new(), |name| format!(", a choice of {name}"));
    format!("{cardinality}{kind}{oneof}")
}

fn stream_prefix(is_streaming: bool) -> &'static str {
    if is_streaming { "stream " } else { "" }
}

#[test]
fn client_api_keeps_its_methods_messages_and_fields() {
    let types = Types::read();
    let mut facts = BTreeSet::new();
    for (name, service) in types.services.iter().filter(|(name, _)| name.starts_with(CLIENT_PACKAGE)) {
        facts.extend(service.method.iter().map(|method| {
            let request =
                format!("{}{}", stream_prefix(method.client_streaming()), full_name(method.input_type()));
            let response =
                format!("{}{}", stream_prefix(method.server_streaming()), full_name(method.output_type()));
            format!("{name}.{}({request}) returns ({response})", method.name())
        }));
    }
    for (name, message) in types.messages.iter().filter(|(name, _)| name.starts_with(CLIENT_PACKAGE)) {
        facts.insert(format!("{name}: message"));
        for field in &message.field {
            let (shape, type_name) = (shape(message, field), full_name(field.type_name()));
            facts.insert(
                format!("{name}.{} = {}: {shape} {type_name}", field.name(), field.number())
                    .trim_end()
                    .into(),
            );
        }
    }
    for (name, enum_type) in types.enums.iter().filter(|(name, _)| name.starts_with(CLIENT_PACKAGE)) {
        facts.extend(
            enum_type
                .value
                .iter()
                .map(|descriptor| format!("{name}.{} = {}", descriptor.name(), descriptor.number())),
        );
    }
    assert_still_offered("grpc", &facts);
}

#[test]
fn peer_and_disk_formats_keep_their_fields() {
    let types = Types::read();
    let mut facts = BTreeSet::new();
    for (name, service) in types.services.iter().filter(|(name, _)| !name.starts_with(CLIENT_PACKAGE)) {
        for method in &service.method {
            let path = format!("{name}.{}", method.name());
            let request = format!("{path} {}request", stream_prefix(method.client_streaming()));
            let response = format!("{path} {}response", stream_prefix(method.server_streaming()));
            types.add_field_paths(&request, full_name(method.input_type()), &[], &mut facts);
            types.add_field_paths(&response, full_name(method.output_type()), &[], &mut facts);
        }
    }
    let root_messages = types.root_messages();
    for name in types.messages.keys().filter(|name| !name.starts_with(CLIENT_PACKAGE)) {
        // Only root messages are recorded, because the paths from them cover the rest. The check starts from
        // every message, because a later version may nest a message that was a root.
        if !is_recording() || root_messages.contains(name.as_str()) {
            types.add_field_paths(name, name, &[], &mut facts);
        }
    }
    assert_still_offered("nodes-and-disks", &facts);
}
