//! Fuzz target for forms, gRPC payloads and listener records. See `tests/fuzz/README.md`.

use super::polling::{encode_changed, parse_records};
use super::request::url_decode;
use crate::fields::{Fields, parse_instance, parse_service_name};
use crate::service_info::grouped_name;
use crate::wire::{Body, Payload};
use nacos_rules::naming::Instance;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::Value;

/// Valid inputs: a query string, a content type and a body, on one line each.
pub fn seeds() -> Vec<Vec<u8>> {
    let seeds = [
        "serviceName=g%40%40orders&ip=10.0.0.1&port=80\n\nweight=0.5&healthy=false&metadata=a=1,b=2",
        "serviceName=orders&groupName=g&namespaceId=dev\ntext/plain;charset=GBK\nmetadata=%7B%22v%22%3A1%7D",
        "\napplication/x-www-form-urlencoded\nListening-Configs=a.yaml%02g%02m%02dev%01b%02g%02%01",
        concat!(
            "\napplication/grpc\n",
            r#"{"serviceName":"orders","instance":{"ip":"10.0.0.1","port":80,"weight":2,"clusterName":"c","#,
            r#""metadata":{"preserved.heart.beat.timeout":"20000"}},"instances":[{"ip":"a","port":"1"}]}"#
        ),
    ];
    seeds.into_iter().map(Vec::from).collect()
}

/// Returns whether the request names a service, an instance or a listener. Panics if a property is violated.
pub fn run(input: &[u8]) -> bool {
    let mut lines = input.splitn(3, |byte| *byte == b'\n');
    let (Some(query), Some(content_type), Some(body)) = (lines.next(), lines.next(), lines.next()) else {
        return false;
    };
    let parameters = if content_type == b"application/grpc" {
        let body = Body { type_url: String::new(), value: body.to_vec().into() };
        let payload = Payload { metadata: None, body: Some(body) };
        crate::grpc::decode_payload(&payload).ok().map(|(_, fields)| fields)
    } else {
        form(&String::from_utf8_lossy(query), &String::from_utf8_lossy(content_type), body)
            .inspect(check_form)
    };
    let Some(parameters) = parameters else { return false };
    let fields = Fields(&parameters);
    let mut is_accepted = check_service(fields) | check_listeners(fields.text("Listening-Configs"));
    for fields in fields.list("instances").chain([fields, fields.object("instance")]) {
        is_accepted |= check_instance(fields);
    }
    is_accepted
}

fn form(query: &str, content_type: &str, body: &[u8]) -> Option<Value> {
    super::form::parameters(query, content_type, body).ok()
}

/// Encoding the parameters again, in the query or in the body, must not change them.
fn check_form(parameters: &Value) {
    let encode = |text: &str| utf8_percent_encode(text, NON_ALPHANUMERIC).to_string();
    let pairs = crate::fields::string_map(parameters);
    let pairs: Vec<_> = pairs.iter().map(|(name, value)| [encode(name), encode(value)].join("=")).collect();
    let text = pairs.join("&");
    assert_eq!(form(&text, "", b"").as_ref(), Some(parameters));
    assert_eq!(form("", "", text.as_bytes()).as_ref(), Some(parameters));
}

/// Clients send back the `group@@service` name of a response, which must identify the same service.
fn check_service(fields: Fields<'_>) -> bool {
    let namespace = fields.text("namespaceId");
    let Ok(service) = parse_service_name(namespace, fields.text("groupName"), fields.text("serviceName"))
    else {
        return false;
    };
    assert_eq!(parse_service_name(namespace, "", &grouped_name(&service)).ok(), Some(service));
    true
}

/// The plugin must decode and accept every instance that the gateway accepts.
fn check_instance(fields: Fields<'_>) -> bool {
    let Ok(parsed) = parse_instance(fields) else { return false };
    assert_eq!(Some(f64::from(parsed.port)), fields.number("port"));
    let command = serde_json::to_vec(&parsed).expect("JSON");
    let decoded: Instance = serde_json::from_slice(&command).expect("it was just encoded");
    decoded.check().expect("the gateway accepted it");
    // serde_json may change the last bits of a float.
    assert!((decoded.weight - parsed.weight).abs() < 1e-9);
    assert_eq!(Instance { weight: parsed.weight, ..decoded }, parsed);
    true
}

/// A change notification must name the configurations of the request, in order.
fn check_listeners(text: &str) -> bool {
    let Ok(listened) = parse_records(text) else { return false };
    let notification = url_decode(&encode_changed(&listened));
    let requested: Vec<_> = text.split('\u{1}').filter(|record| !record.is_empty()).collect();
    assert_eq!(notification.split_terminator('\u{1}').count(), requested.len());
    for (notified, requested) in notification.split_terminator('\u{1}').zip(requested) {
        let mut expected: Vec<&str> = requested.split('\u{2}').take(4).collect();
        // The MD5 is not repeated.
        expected.remove(2);
        if expected[1].is_empty() {
            expected[1] = nacos_rules::DEFAULT_GROUP;
        }
        assert_eq!(notified, expected.join("\u{2}"));
    }
    !listened.is_empty()
}

#[test]
fn fuzz_seed_inputs_parse_as_valid_requests() {
    for seed in seeds() {
        assert!(run(&seed), "{}", seed.escape_ascii());
    }
}
