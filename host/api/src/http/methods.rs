//! Serves the unary gRPC methods as JSON over HTTP. The methods and their JSON mapping come from the protobuf
//! descriptors that are compiled into the binary.

use super::{
    HttpApi, body,
    caller::HttpCaller,
    error::HttpError,
    forwarding::RetryPolicy,
    response::{HttpResponse, JSON, build_response},
};
use bytes::Bytes;
use prost::Message;
use prost_reflect::{DescriptorPool, DynamicMessage, MessageDescriptor, MethodDescriptor};
use quorate_proto::v1;
use quorate_types::BYTE_ORDER_MARK;
use serde_json::{Deserializer, Value};
use std::{collections::BTreeMap, io, sync::LazyLock};
use tonic::{
    body::Body,
    codegen::http::{StatusCode, header::CONTENT_TYPE, request::Parts, uri::PathAndQuery},
};

/// The maximum size of a JSON request, which takes many times its size in memory while it is parsed. Commands
/// and plugins have raw routes with higher limits.
pub(crate) const JSON_BYTES_MAX: usize = 1024 * 1024;

/// The descriptors of all gRPC methods, by path.
pub(crate) struct Methods {
    pub(super) pool: DescriptorPool,
    by_path: BTreeMap<String, MethodDescriptor>,
}

/// Decoded on first use, because the descriptors take more than 1 MiB of memory and many nodes never serve
/// JSON.
pub(crate) static METHODS: LazyLock<Methods> = LazyLock::new(Methods::load);

impl Methods {
    fn load() -> Self {
        let pool =
            DescriptorPool::decode(v1::FILE_DESCRIPTOR_SET).expect("the compiled-in descriptors are valid");
        let methods: Vec<MethodDescriptor> =
            pool.services().flat_map(|service| service.methods().collect::<Vec<_>>()).collect();
        let path =
            |method: &MethodDescriptor| format!("/{}/{}", method.parent_service().full_name(), method.name());
        Self { by_path: methods.into_iter().map(|method| (path(&method), method)).collect(), pool }
    }

    pub(super) fn get(&self, path: &str) -> Option<&MethodDescriptor> {
        self.by_path.get(path)
    }

    /// Returns all methods with their paths.
    pub(crate) fn all(&self) -> impl Iterator<Item = (&String, &MethodDescriptor)> {
        self.by_path.iter()
    }

    /// Converts a message of the named protobuf type to JSON. Returns `null` if the conversion fails.
    pub(super) fn message_to_json(&self, name: &str, message: &impl Message) -> Value {
        let descriptor = self.pool.get_message_by_name(name);
        let bytes = Bytes::from(message.encode_to_vec());
        descriptor.and_then(|descriptor| to_json(descriptor, bytes).ok()).unwrap_or_default()
    }
}

/// Whether a method can be called with JSON: it is unary, and is not a step of an import, whose upload needs gRPC.
pub(crate) fn accepts_json(method: &MethodDescriptor) -> bool {
    !method.is_client_streaming()
        && !method.is_server_streaming()
        && method.parent_service().name() != "Imports"
}

pub(super) fn to_json(descriptor: MessageDescriptor, message: Bytes) -> Result<Value, String> {
    let message = DynamicMessage::decode(descriptor, message).map_err(|error| error.to_string())?;
    serde_json::to_value(&message).map_err(|error| error.to_string())
}

/// Whether `value` contains a number of 2^64 or more. prost-reflect would read the lowest of them as `u64::MAX`.
fn exceeds_64_bits(value: &Value) -> bool {
    match value {
        Value::Number(number) => number.is_f64() && number.as_f64() >= Some(2_f64.powi(64)),
        Value::Array(items) => items.iter().any(exceeds_64_bits),
        Value::Object(fields) => fields.values().any(exceeds_64_bits),
        _ => false,
    }
}

pub(super) fn from_json(
    descriptor: MessageDescriptor,
    json: &[u8],
) -> Result<DynamicMessage, serde_json::Error> {
    let json = json.strip_prefix(BYTE_ORDER_MARK.as_bytes()).unwrap_or(json);
    // An empty body is an empty message.
    let json: &[u8] = if json.is_empty() { b"{}" } else { json };
    let mut deserializer = Deserializer::from_slice(json);
    let message = DynamicMessage::deserialize(descriptor, &mut deserializer)?;
    deserializer.end()?;
    if exceeds_64_bits(&serde_json::from_slice(json)?) {
        let message = format!("a number exceeds the maximum of {}", u64::MAX);
        return Err(serde_json::Error::io(io::Error::other(message)));
    }
    Ok(message)
}

impl HttpApi {
    /// Calls a gRPC method with the JSON body of a request, and responds with JSON.
    pub(super) async fn call_method(
        &self,
        method: &MethodDescriptor,
        parts: &Parts,
        body: Body,
    ) -> Result<HttpResponse, HttpError> {
        if !accepts_json(method) {
            let detail = "imports and streaming methods require gRPC; see /openapi.json for the HTTP routes for \
                commands, events and plugins";
            return Err(HttpError::invalid(StatusCode::NOT_IMPLEMENTED, "the method", detail));
        }
        let is_json = |content: &str| {
            content.split(';').next().is_some_and(|content| content.trim().eq_ignore_ascii_case(JSON))
        };
        if !parts.headers.get(CONTENT_TYPE).and_then(|content| content.to_str().ok()).is_some_and(is_json) {
            let detail = "this route requires JSON with `Content-Type: application/json`";
            return Err(HttpError::invalid(StatusCode::UNSUPPORTED_MEDIA_TYPE, "the body", detail));
        }
        let caller = HttpCaller::from_parts(parts, &self.node.config, None)?;
        let too_large = || {
            let detail = format!("exceeds the limit of {JSON_BYTES_MAX} bytes");
            HttpError::invalid(StatusCode::PAYLOAD_TOO_LARGE, "the body", detail)
        };
        let json = body::read(body, JSON_BYTES_MAX, caller.deadline, too_large).await?;
        let message = from_json(method.input(), &json)
            .map_err(|error| HttpError::invalid(StatusCode::BAD_REQUEST, "the body", error.to_string()))?;
        drop(json);
        let path = PathAndQuery::try_from(parts.uri.path())
            .map_err(|error| HttpError::invalid(StatusCode::BAD_REQUEST, "the path", error.to_string()))?;
        let response =
            self.call_leader(&caller, RetryPolicy::Never, &path, message.encode_to_vec().into()).await?;
        let json = to_json(method.output(), response)
            .map_err(|error| HttpError::invalid(StatusCode::INTERNAL_SERVER_ERROR, "the response", error))?;
        Ok(build_response(StatusCode::OK, JSON, json.to_string()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_beyond_64_bits_are_refused_at_any_depth() {
        let request = METHODS.get("/quorate.v1.Groups/Create").unwrap().input();
        for template in [r#"{"nodes":[1,N]}"#, r#"{"limits":{"commandBytesMax":N}}"#] {
            let is_valid =
                |number| from_json(request.clone(), template.replace('N', number).as_bytes()).is_ok();
            let numbers = ["1e19", "18446744073709551615", "18446744073709551616", "1.8446744073709552e19"];
            assert_eq!(numbers.map(is_valid), [true, true, false, false], "{template}");
        }
    }
}
