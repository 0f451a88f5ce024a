//! Generates `/openapi.json`. Methods, messages and their descriptions come from the protobuf descriptors
//! that are compiled into the binary.

mod fields;
mod messages;
mod paths;

use super::methods::{Methods, accepts_json};
use messages::{Direction, Messages, comment};
use prost_reflect::MethodDescriptor;
use quorate_catalog::{Action, Requirement};
use serde_json::{Value, json};

const VERSION: &str = "3.1.0";

fn content(schema: &Value) -> Value {
    json!({ "application/json": { "schema": schema } })
}

fn operation(method: &MethodDescriptor, messages: &Messages) -> Value {
    let service = method.parent_service();
    let (request, response) = (
        messages.reference(&method.input(), Direction::Request),
        messages.reference(&method.output(), Direction::Response),
    );
    json!({
        "post": {
            "operationId": format!("{}.{}", service.name(), method.name()),
            "tags": [service.name()],
            "description": comment(method.path(), &method.parent_file()),
            "requestBody": { "required": true, "content": content(&request) },
            "responses": {
                "200": { "description": "Done", "content": content(&response) },
                "default": { "$ref": "#/components/responses/Error" },
            },
        },
    })
}

/// Builds the OpenAPI document. Its security section depends on whether the cluster requires tokens.
pub(super) fn document(methods: &Methods, requires_tokens: bool) -> Value {
    let messages = Messages::new(methods);
    let mut paths = paths::operations();
    for (path, method) in methods.all().filter(|(_, method)| accepts_json(method)) {
        let mut operation = operation(method, &messages);
        if Action::from_path(path).is_some_and(|action| action.requirement() == Requirement::Nothing) {
            operation["post"]["security"] = json!([]);
        }
        paths.insert(path.clone(), operation);
    }
    let token = json!({ "token": [] });
    let security = if requires_tokens { json!([token]) } else { json!([{}, token]) };
    let text = || json!({ "type": "string" });
    json!({
        "openapi": VERSION,
        "info": {
            "title": "Quorate",
            "version": env!("CARGO_PKG_VERSION"),
            "description": "The gRPC API as JSON over HTTP, plus routes for raw commands, queries, events \
                and plugins.",
            "license": { "name": "Apache 2.0", "identifier": "Apache-2.0" },
        },
        "security": security,
        "paths": paths,
        "components": {
            "securitySchemes": { "token": { "type": "http", "scheme": "bearer" } },
            "schemas": messages.schemas(),
            "responses": { "Error": {
                "description": "The request failed. `reason` identifies the error; see docs/reference/errors.md",
                "content": content(&json!({
                    "type": "object",
                    "properties": {
                        "code": text(), "message": text(), "reason": text(), "cause": text(), "cure": text(),
                    },
                    "required": ["code", "message"],
                    "additionalProperties": text(),
                })),
            }},
        },
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::http::methods::METHODS;
    use crate::http::resource::Resource;

    #[test]
    fn document_paths_match_the_served_routes() {
        let methods = &*METHODS;
        let document = document(methods, false);
        let paths = document["paths"].as_object().expect("paths");
        for (path, operations) in paths {
            let uri = path.replace(['{', '}'], "").parse().expect("a path");
            let resource = Resource::from_uri(&uri).unwrap_or_else(|| panic!("no route matches {path}"));
            assert_eq!(resource.path(), *path);
            let method = resource.method().as_str().to_lowercase();
            let documented: Vec<&String> = operations.as_object().expect("operations").keys().collect();
            assert_eq!(documented, [&method], "{path}");
        }
        let unary = methods.all().filter(|(_, method)| accepts_json(method));
        assert!(
            unary.count() >= 25
                && methods.all().all(|(path, method)| paths.contains_key(path) == accepts_json(method))
        );
        let submit = &paths["/quorate.v1.Groups/Create"]["post"];
        assert!(
            submit["description"].as_str().is_some_and(|text| text.starts_with("Creates a group")),
            "{submit}"
        );
        let group = &document["components"]["schemas"]["quorate.v1.Group"]["properties"];
        assert_eq!((&group["id"]["type"], &group["members"]["type"]), (&json!("string"), &json!("array")));
    }

    #[test]
    fn every_schema_reference_resolves() {
        let text = document(&METHODS, true).to_string();
        let document: Value = serde_json::from_str(&text).expect("valid JSON");
        for reference in text.split("\"$ref\":\"#").skip(1).filter_map(|rest| rest.split('"').next()) {
            assert!(document.pointer(reference).is_some(), "{reference}");
        }
    }
}
