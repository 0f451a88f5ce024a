//! What is asked for and answered as it is, without JSON.

use super::{content, fields};
use crate::validate;
use serde_json::{Map, Value, json};

/// The id of a session, and a command of it.
const SESSION: &str = r"^[0-9]{1,20}\.[0-9]{1,20}$";
const TICKET: &str = r"^[0-9]{1,20}\.[0-9]{1,20}\.[1-9][0-9]{0,18}$";

/// The operations by their paths. A test holds them to those that there are.
pub(super) fn operations() -> Map<String, Value> {
    let part = |name: &str| json!({ "name": name, "in": "path", "required": true, "schema": fields::name() });
    let said = |place: &str, name: &str, text: &str, schema: Value| json!({ "name": name, "in": place, "description": text, "schema": schema });
    let text = || json!({ "type": "string" });
    let number = |min: u64, max: u64| json!({ "type": "integer", "minimum": min, "maximum": max });
    let bytes =
        || json!({ "application/octet-stream": { "schema": { "type": "string", "format": "binary" } } });
    let error = || json!({ "$ref": "#/components/responses/Error" });
    let outcomes = || {
        json!({
            "200": { "description": "The plugin's reply", "content": bytes() },
            "422": { "description": "The plugin refused, or trapped: `Quorate-Outcome` says which", "content": bytes() },
            "default": error(),
        })
    };
    let told = || json!({ "text/plain": { "schema": { "type": "string" } } });
    let stream = || {
        let content = json!({ "text/event-stream": { "schema": { "type": "string" } } });
        json!({ "200": { "description": "A stream", "content": content }, "default": error() })
    };
    let paths = [
        (
            "/v1/groups/{tenant}/{group}/commands",
            json!({ "post": {
                "operationId": "submit",
                "description": "Submits the body as a command. Retry automatically only with a `Quorate-Ticket`: after a timeout, a broken connection or a proxy's error, the command may have been applied.",
                "parameters": [
                    part("tenant"),
                    part("group"),
                    said("header", "Quorate-Ticket", "The session ID and a sequence number, such as 5.17.1. The command is applied at most once. An error on a retry, including SESSION_EXPIRED, leaves the outcome of earlier attempts unknown", json!({ "type": "string", "pattern": TICKET })),
                    said("header", "Quorate-Answered-Below", "The lowest sequence number that may still be retried; by default, that of the ticket. Requires `Quorate-Ticket`", number(0, u64::MAX)),
                ],
                "requestBody": { "required": true, "content": bytes() },
                "responses": outcomes(),
            }}),
        ),
        (
            "/v1/groups/{tenant}/{group}/queries",
            json!({ "post": {
                "operationId": "query",
                "description": "Asks the plugin what the body says, without changing anything.",
                "parameters": [
                    part("tenant"),
                    part("group"),
                    said("query", "consistency", "How fresh the state must be: linearizable if not said", json!({ "type": "string", "enum": ["linearizable", "lease", "bounded", "local"] })),
                    said("query", "max_staleness_ms", "With bounded: how old the state may be", number(1, validate::STALENESS_MS_MAX)),
                ],
                "requestBody": { "required": true, "content": bytes() },
                "responses": outcomes(),
            }}),
        ),
        (
            "/v1/groups/{tenant}/{group}/events",
            json!({ "get": {
                "operationId": "watch",
                "description": "The events that the plugin emits from now on, as server-sent events.",
                "parameters": [
                    part("tenant"),
                    part("group"),
                    said("query", "topic", "Only events of this topic; may be said several times", text()),
                    said("header", "Last-Event-ID", "The last event that was seen: what came since comes first", text()),
                ],
                "responses": stream(),
            }}),
        ),
        (
            "/v1/audit",
            json!({ "get": {
                "operationId": "watchAudit",
                "description": "What is changed in the catalog, and done or refused at this node, from now on, as server-sent events.",
                "parameters": [
                    said("query", "tenant", "Only what is of this tenant", fields::name()),
                    said("header", "Last-Event-ID", "The last change that was seen: what came since comes first", text()),
                ],
                "responses": stream(),
            }}),
        ),
        (
            "/v1/groups/{tenant}/{group}/sessions",
            json!({ "post": {
                "operationId": "openSession",
                "description": "Opens a session, with whose id tickets begin.",
                "parameters": [part("tenant"), part("group"), said("query", "timeout_ms", "The session expires after this many milliseconds without use; 60000 by default", number(0, u64::MAX))],
                "responses": { "201": { "description": "Its id", "content": told() }, "default": error() },
            }}),
        ),
        (
            "/v1/groups/{tenant}/{group}/sessions/{session}",
            json!({ "delete": {
                "operationId": "closeSession",
                "description": "Ends a session.",
                "parameters": [
                    part("tenant"),
                    part("group"),
                    json!({ "name": "session", "in": "path", "required": true, "schema": { "type": "string", "pattern": SESSION } }),
                ],
                "responses": { "200": { "description": "It has ended", "content": told() }, "default": error() },
            }}),
        ),
        (
            "/v1/plugins/{tenant}/{plugin}",
            json!({ "put": {
                "operationId": "uploadPlugin",
                "description": "Publishes the component in the body as `tenant/name@version`.",
                "parameters": [
                    part("tenant"),
                    json!({ "name": "plugin", "in": "path", "required": true, "schema": fields::plugin() }),
                ],
                "requestBody": { "required": true, "content": { "application/wasm": { "schema": { "type": "string", "format": "binary" } } } },
                "responses": {
                    "200": { "description": "It is published", "content": content(&json!({ "$ref": "#/components/schemas/quorate.v1.UploadPluginResponse" })) },
                    "default": error(),
                },
            }}),
        ),
        (
            "/metrics",
            json!({ "get": {
                "operationId": "metrics",
                "description": "Metrics in the format of Prometheus.",
                "responses": { "200": { "description": "All of them", "content": told() }, "default": error() },
            }}),
        ),
        (
            "/healthz",
            json!({ "get": {
                "operationId": "alive",
                "description": "Whether the process can do anything without being started again.",
                "security": [],
                "responses": {
                    "200": { "description": "It can", "content": told() },
                    "503": { "description": "It cannot", "content": told() },
                },
            }}),
        ),
        (
            "/readyz",
            json!({ "get": {
                "operationId": "ready",
                "description": "Whether the node takes requests.",
                "parameters": [{
                    "name": "caught-up",
                    "in": "query",
                    "description": "Also require that the node's replicas have caught up once since it started. The value may be omitted.",
                    "schema": { "type": "string" },
                }],
                "security": [],
                "responses": {
                    "200": { "description": "It does", "content": told() },
                    "503": { "description": "It does not", "content": told() },
                },
            }}),
        ),
        (
            "/openapi.json",
            json!({ "get": {
                "operationId": "description",
                "description": "This document.",
                "security": [],
                "responses": { "200": { "description": "It", "content": content(&json!({ "type": "object" })) } },
            }}),
        ),
    ];
    paths.into_iter().map(|(path, operations)| (path.to_owned(), operations)).collect()
}
