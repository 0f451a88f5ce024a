//! Converts selectors and the settings of virtual clusters from and to Nacos' JSON.

use crate::fields::{Fields, parse_port};
use crate::refusal::{Refusal, RefusalKind};
use crate::unsupported;
use hyper::http::uri::PathAndQuery;
use nacos_rules::clusters::{Checker, ClusterSettings};
use nacos_rules::naming::ServiceView;
use nacos_rules::selector::Selector;
use percent_encoding::percent_decode_str;
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// The check port that Nacos reports for a cluster that has none.
const DEFAULT_CHECK_PORT: u16 = 80;
/// The names of one setting in requests, and in the responses of different Nacos versions.
const OWN_PORT_NAMES: [&str; 4] =
    ["useInstancePort4Check", "useInstancePortForCheck", "useIPPort4Check", "useIpPort4Check"];
const CHECK_PORT_NAMES: [&str; 3] = ["checkPort", "healthyCheckPort", "defaultCheckPort"];

fn invalid(message: impl Into<String>) -> Refusal {
    RefusalKind::Invalid.with_message(message)
}

/// Returns a field that holds an object or its JSON text, or `None` if it is absent or empty.
fn embedded_object(fields: Fields<'_>, name: &str) -> Result<Option<Value>, Refusal> {
    let value = match fields.optional_text(name).map(str::trim) {
        None => Ok(fields.0[name].clone()),
        Some("") => return Ok(None),
        // Nacos also accepts text that is URL-encoded twice.
        Some(text) if text.starts_with('%') => {
            serde_json::from_str(&percent_decode_str(&text.replace('+', " ")).decode_utf8_lossy())
        }
        Some(text) => serde_json::from_str(text),
    };
    match value {
        Ok(Value::Null) => Ok(None),
        Ok(Value::Object(map)) => Ok((!map.is_empty()).then(|| map.into())),
        _ => Err(invalid(format!("Param '{name}' must be a JSON object."))),
    }
}

/// Returns the validated expression of the `selector` field, or `None` if it selects every instance.
pub(crate) fn parse_selector(fields: Fields<'_>) -> Result<Option<String>, Refusal> {
    if fields.text("selector") == "none" {
        return Ok(None);
    }
    let Some(selector) = embedded_object(fields, "selector")? else { return Ok(None) };
    match (Fields(&selector).text("type"), selector["expression"].as_str()) {
        ("none" | "NoneSelector", _) => Ok(None),
        ("label" | "LabelSelector", Some(expression)) => {
            let Selector { labels } = Selector::parse(expression).map_err(invalid)?;
            Ok((!labels.is_empty()).then(|| expression.to_owned()))
        }
        ("" | "label" | "LabelSelector", _) => {
            Err(invalid("Param 'selector' needs a type and an expression."))
        }
        _ => Err(unsupported::refusal("selector", "selectors other than none and label")),
    }
}

/// Returns the value with which `UpdateService` replaces a service's selector. It is `None` if the service
/// neither has nor gets one, because plugins before version 3 reject any other value.
pub(crate) fn selector_update(current: &ServiceView, wanted: Option<String>) -> Option<String> {
    wanted.or_else(|| current.selector.as_ref().map(|_| String::new()))
}

pub(crate) fn selector_json(view: &ServiceView) -> Value {
    match &view.selector {
        Some(expression) => json!({ "type": "label", "expression": expression }),
        None => json!({ "type": "none" }),
    }
}

fn parse_http_checker(fields: Fields<'_>) -> Result<Checker, Refusal> {
    const NAMES: [&str; 4] = ["type", "path", "headers", "expectedResponseCode"];
    if let Some(name) = fields.names().find(|name| !NAMES.contains(name)) {
        return Err(invalid(format!(
            "The health checker has no field '{name:.64}'. Use {}.",
            NAMES.join(", ")
        )));
    }
    let text = |name: &str| match &fields.0[name] {
        Value::Null | Value::String(_) => Ok(fields.text(name)),
        _ => Err(invalid(format!("The health checker's '{name}' must be a string."))),
    };
    let given = text("path")?;
    let path = format!("/{}", given.strip_prefix('/').unwrap_or(given));
    // Nacos would send the check to the host of a URL.
    let is_url = given.starts_with("//") || !given.starts_with('/') && given.contains("://");
    if is_url || !path.parse::<PathAndQuery>().is_ok_and(|parsed| parsed == path) {
        return Err(invalid("The health checker's 'path' must be a percent-encoded path, such as /health."));
    }
    let mut headers = BTreeMap::new();
    for header in text("headers")?.split('|').filter(|header| !header.trim().is_empty()) {
        let malformed =
            || invalid("The health checker's 'headers' must have the form NAME:VALUE|NAME:VALUE.");
        let (name, value) = header.split_once(':').ok_or_else(malformed)?;
        headers.insert(name.trim().to_owned(), value.trim().to_owned());
    }
    let code = if fields.0["expectedResponseCode"].is_null() {
        Some(200)
    } else {
        fields.count("expectedResponseCode")
    };
    let expected_code = code
        .and_then(|code| u16::try_from(code).ok())
        .ok_or_else(|| invalid("The health checker's 'expectedResponseCode' must be an HTTP status."))?;
    Ok(Checker::Http { path, headers, expected_code })
}

/// Parses and validates a cluster's settings, in a request or in a Nacos server's response.
pub(crate) fn parse_cluster(name: &str, fields: Fields<'_>) -> Result<ClusterSettings, Refusal> {
    let checker = match embedded_object(fields, "healthChecker")?.as_ref().map(Fields) {
        None => Checker::Tcp,
        Some(checker) => match checker.text("type").to_ascii_uppercase().as_str() {
            "NONE" => Checker::None,
            "TCP" => Checker::Tcp,
            "HTTP" => parse_http_checker(checker)?,
            _ => {
                return Err(unsupported::refusal(
                    "healthChecker",
                    "health checks other than TCP, HTTP and NONE",
                ));
            }
        },
    };
    let uses_own_port = OWN_PORT_NAMES.iter().find_map(|name| fields.optional_flag(name)).unwrap_or(true);
    let port = CHECK_PORT_NAMES.iter().find_map(|name| fields.number(name));
    let check_port = (!uses_own_port).then(|| parse_port(port)).transpose()?;
    let settings = ClusterSettings { checker, check_port, metadata: fields.metadata()? };
    settings.check(name).map_err(invalid)?;
    Ok(settings)
}

pub(crate) fn checker_json(checker: &Checker) -> Value {
    match checker {
        Checker::None => json!({ "type": "NONE" }),
        Checker::Tcp => json!({ "type": "TCP" }),
        Checker::Http { path, headers, expected_code } => {
            let headers: Vec<String> =
                headers.iter().map(|(name, value)| format!("{name}:{value}")).collect();
            json!({ "type": "HTTP", "path": path, "headers": headers.join("|"), "expectedResponseCode": expected_code })
        }
    }
}

/// Describes a cluster with the field names of all API versions.
pub(crate) fn cluster_json(name: &str, settings: &ClusterSettings) -> Value {
    let mut cluster = json!({
        "name": name,
        "clusterName": name,
        "healthChecker": checker_json(&settings.checker),
        "metadata": settings.metadata,
    });
    for name in &OWN_PORT_NAMES[1..] {
        cluster[name] = settings.check_port.is_none().into();
    }
    for name in &CHECK_PORT_NAMES[1..] {
        cluster[name] = settings.check_port.unwrap_or(DEFAULT_CHECK_PORT).into();
    }
    cluster
}

/// Checks the parameters of a request for a list of services.
pub(crate) fn check_selector(fields: Fields<'_>) -> Result<(), Refusal> {
    match parse_selector(fields) {
        Ok(None) => Ok(()),
        _ => Err(unsupported::refusal("selector", "selectors in service lists")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cluster_settings_round_trip() {
        let checker =
            r#"{"type":"http","path":"up?a=1","headers":"Host: shop:80|A:b|","expectedResponseCode":"204"}"#;
        let form = json!({ "healthChecker": checker, "useInstancePort4Check": "false", "checkPort": "81", "metadata": "a=b" });
        let settings = parse_cluster("c", Fields(&form)).unwrap();
        let described = cluster_json("c", &settings);
        assert_eq!(
            described["healthChecker"],
            json!({ "type": "HTTP", "path": "/up?a=1", "headers": "A:b|Host:shop:80", "expectedResponseCode": 204 })
        );
        assert_eq!(settings.check_port, Some(81));
        assert_eq!(parse_cluster("c", Fields(&described)), Ok(settings));
    }

    #[test]
    fn malformed_http_checks_are_refused() {
        for (field, value) in [
            ("path", json!("http://other.example/")),
            ("path", json!("//other.example/")),
            ("path", json!("/a b")),
            ("pth", json!("/")),
            ("path", json!("/a#b")),
            ("headers", json!("A:b\r\nC:d")),
            ("headers", json!("Content-Length:1")),
            ("headers", json!("A")),
            ("headers", json!({ "A": "b" })),
            ("expectedResponseCode", json!("ok")),
        ] {
            let form = json!({ "healthChecker": { "type": "HTTP", field: value } });
            assert_eq!(parse_cluster("c", Fields(&form)).unwrap_err().kind, RefusalKind::Invalid, "{form}");
        }
    }

    #[test]
    fn selectors_are_parsed_from_objects_and_text() {
        let parse = |selector: Value| {
            parse_selector(Fields(&json!({ "selector": selector }))).map_err(|refusal| refusal.kind)
        };
        for none in ["", "none", "null", "{}", "%7B%22type%22:%22none%22%7D"] {
            assert_eq!(parse(none.into()), Ok(None), "{none}");
        }
        let expression = "CONSUMER.label.zone = PROVIDER.label.zone";
        assert_eq!(parse(json!({ "type": "label", "expression": expression })), Ok(Some(expression.into())));
        assert_eq!(parse(json!({ "type": "label", "expression": "zone" })), Err(RefusalKind::Invalid));
        assert_eq!(parse(json!({ "type": "custom" })), Err(RefusalKind::Unsupported));
    }
}
