//! Builds the gRPC messages sent to clients. They contain no nulls, which some clients refuse.

use crate::refusal::Refusal;
use crate::wire::{Body, Metadata, Payload};
use serde_json::{Value, json};

fn payload(name: &str, fields: &Value) -> Payload {
    let metadata = Metadata { r#type: name.to_owned(), ..Metadata::default() };
    let body = Body { type_url: String::new(), value: fields.to_string().into() };
    Payload { metadata: Some(metadata), body: Some(body) }
}

/// Adds the entries of `fields` to `object`.
fn merge(mut object: Value, fields: Value) -> Value {
    if let (Value::Object(object), Value::Object(fields)) = (&mut object, fields) {
        object.extend(fields);
    }
    object
}

/// Builds a success response. It sets every success indicator, because client libraries check different ones.
pub(crate) fn success_response(name: &str, fields: Value) -> Payload {
    payload(name, &merge(json!({ "resultCode": 200, "errorCode": 0, "success": true }), fields))
}

/// Builds a refusal with the request's normal response type, which clients report to their caller without
/// retrying. `fields` are the required fields of that type.
pub(crate) fn refusal_response(name: &str, refusal: &Refusal, fields: Value) -> Payload {
    let code = refusal.kind.codes().grpc;
    let status =
        json!({ "resultCode": 500, "errorCode": code, "success": false, "message": refusal.message });
    payload(name, &merge(status, fields))
}

/// Builds an `ErrorResponse`, which clients treat as a connection problem and retry, possibly on another
/// server.
pub(crate) fn error_response(code: u16, message: &str) -> Payload {
    let message = quorate_client::mask_tokens(message);
    let fields = json!({ "resultCode": 500, "errorCode": code, "success": false, "message": message });
    payload("ErrorResponse", &fields)
}

/// Builds a request from the server to a client, which acknowledges it with the same request ID.
pub(crate) fn server_request(name: &str, request_id: &str, fields: Value) -> Payload {
    payload(name, &merge(json!({ "headers": {}, "requestId": request_id }), fields))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::refusal::RefusalKind;

    fn parse_body(payload: &Payload) -> Value {
        serde_json::from_slice(&payload.body.as_ref().expect("a body").value).expect("JSON")
    }

    #[test]
    fn refusals_and_server_requests_have_the_expected_fields() {
        let refusal = RefusalKind::Conflict.with_message("no");
        let fields = parse_body(&refusal_response("ConfigPublishResponse", &refusal, json!({ "count": 0 })));
        let expected =
            json!({ "resultCode": 500, "errorCode": 409, "success": false, "message": "no", "count": 0 });
        assert_eq!(fields, expected);
        let fields = parse_body(&server_request("ConnectResetRequest", "7", json!({ "serverIp": "a" })));
        assert_eq!(fields, json!({ "headers": {}, "requestId": "7", "serverIp": "a" }));
    }
}
