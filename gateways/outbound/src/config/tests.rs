//! Tests of the configuration file.

use super::{Config, ConfigError};
use quorate_tls::CertificateAuthority;
use std::fs;

/// The base64 part of the signing secret. No error may contain it.
const HIDDEN: &str = "MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw";
const VALID: &str = r#"[[webhook]]
name = "billing"
group = "acme/orders"
url = "http://127.0.0.1:1/hook"
secrets = [{ file = "billing.secret" }]
"#;

fn utf_16(text: &str) -> Vec<u8> {
    format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect()
}

/// Loads a file from a directory that also has the files that the tests refer to.
fn load(content: impl AsRef<[u8]>) -> Result<Config, ConfigError> {
    let directory = tempfile::tempdir().unwrap();
    let (_, root) = CertificateAuthority::create("receiver").unwrap();
    for (name, bytes) in [
        ("gateway.toml", content.as_ref().to_vec()),
        ("billing.secret", format!("\u{feff}whsec_{HIDDEN}\r\n").into_bytes()),
        ("billing.authorization", format!("Bearer {HIDDEN}\n").into_bytes()),
        ("payments.authorization", format!("Bearer {HIDDEN}\n").into_bytes()),
        ("payments-ca.pem", root.certificate.clone().into_bytes()),
        ("billing-ca.pem", format!("\u{feff}{}", root.certificate.replace('\n', "\r\n")).into_bytes()),
        ("wide", utf_16(&format!("whsec_{HIDDEN}"))),
        ("two-lines", format!("{HIDDEN}\r\nhost: other").into_bytes()),
        ("empty", b"\n".to_vec()),
        ("large", vec![b'a'; 10_000]),
    ] {
        fs::write(directory.path().join(name), bytes).unwrap();
    }
    Config::load(&directory.path().join("gateway.toml"))
}

fn assert_refused(content: impl AsRef<[u8]>, expected: &str) {
    let Err(error) = load(content) else { panic!("accepted instead of: {expected}") };
    let error = error.to_string();
    assert!(error.contains("gateway.toml: ") && error.contains(expected), "{error}; expected: {expected}");
    assert!(!error.contains(HIDDEN), "{error}");
}

/// Returns the valid file with `line` as its last, instead of any line with the same key.
fn with_line(line: &str) -> String {
    let key = line.split(' ').next().unwrap();
    let mut lines: Vec<&str> = VALID.lines().filter(|other| !other.starts_with(key)).collect();
    lines.push(line);
    lines.join("\n").replace("HIDDEN", HIDDEN)
}

#[test]
fn consumer_and_topics_have_defaults_and_bom_and_crlf_are_accepted() {
    let config = load(format!("\u{feff}{}", VALID.replace('\n', "\r\n"))).unwrap();
    let webhook = &config.webhooks[0];
    assert_eq!((webhook.group.as_str(), webhook.consumer.as_str()), ("acme/orders", "billing"));
    assert!(webhook.topics.is_empty());
    assert_eq!(webhook.receiver.origin(), "http://127.0.0.1:1");
}

#[test]
fn packaged_sample_is_valid_once_uncommented() {
    let sample = include_str!("../../../../packaging/config/gateway.toml");
    assert_refused(sample, "but found 0");
    let lines: Vec<&str> = sample
        .lines()
        .filter_map(|line| line.strip_prefix('#'))
        .filter(|line| !line.starts_with(' '))
        .collect();
    assert_eq!(load(lines.join("\n")).unwrap().webhooks[0].topics, ["placed", "cancelled"]);
}

#[test]
fn invalid_values_are_refused_by_key() {
    for (line, expected) in [
        (r#"topic = "a""#, "line 6: unknown field `topic`"),
        (r#"name = "Billing""#, "webhook number 1: name: expected"),
        (r#"consumer = """#, "webhook billing: consumer: expected"),
        (r#"group = "orders""#, "group: invalid name"),
        (r#"group = "acme/orders:7""#, "whole group"),
        ("topics = []", "omit the key"),
        (r#"url = "127.0.0.1/hook""#, "expected https://"),
        (r#"url = "ftp://127.0.0.1/hook""#, "scheme https or http"),
        (r#"url = "http://127.0.0.1/a#b""#, "fragment"),
        (r#"timeout = "0s""#, "timeout: expected"),
        (r#"timeout = "15""#, "timeout: expected"),
        (r#"authorities = "billing-ca.pem""#, "need an https URL"),
        ("secrets = []", "1 to 8 secrets"),
        ("secrets = [{}]", "exactly one of"),
        (r#"secrets = [{ file = "billing.secret", env = "A" }]"#, "exactly one of"),
        (r#"secrets = [{ file = "billing.secret" }, { file = "wide" }]"#, "item 2: the file is UTF-16"),
        (r#"secrets = [{ file = "large" }]"#, "larger than 8192 bytes"),
        (r#"secrets = [{ file = "billing.authorization" }]"#, "does not start with whsec_"),
        (r#"headers = { A = { file = "empty" } }"#, "headers.A: the value has 0 bytes"),
        (r#"headers = { A = { file = "two-lines" } }"#, "one line of printable ASCII"),
        (r#"headers = { Webhook-Id = { file = "billing.secret" } }"#, "reserved"),
        (r#"headers = { A = { file = "billing.secret" }, a = { file = "billing.secret" } }"#, "repeated"),
    ] {
        assert_refused(with_line(line), expected);
    }
    assert_refused(with_line(r#"authorities = "empty""#).replace("http:", "https:"), "no certificate");
    assert_refused(VALID.replace("url =", "#"), "missing field `url`");
    assert_refused(VALID.replace("[[webhook]]", "[[webhooks]]"), "unknown field `webhooks`");
}

#[test]
fn endpoint_needs_no_webhook_and_its_invalid_values_are_refused_by_key() {
    let valid = "[[endpoint]]\nname = 'acme/pay'\nurl = 'http://127.0.0.1:1/v1'\nmethods = ['POST']\n#\n";
    assert_eq!(load(valid).unwrap().endpoint_names().collect::<Vec<_>>(), ["acme/pay"]);
    for (old, new, expected) in [
        ("acme/pay", "pay", "endpoint number 1: name: expected TENANT/NAME"),
        ("/v1", "/v1?key=HIDDEN", "endpoint acme/pay: url: a base URL cannot have a query"),
        ("'POST'", "", "methods: expected"),
        ("'POST'", "'GET', 'TRACE'", "methods: expected"),
        ("#", "concurrency = 0", "concurrency: expected"),
        ("#", "concurrency = 129", "concurrency: expected"),
        ("#", "retry_for = '8d'", "retry_for: expected"),
        ("#", "timeout = '0s'", "timeout: expected"),
        ("#", "headers.Idempotency-Key.file = 'billing.secret'", "reserved"),
        ("#", "headers.Host.file = 'billing.secret'", "reserved"),
        ("#", valid, "the same name"),
    ] {
        assert_refused(valid.replace(old, new).replace("HIDDEN", HIDDEN), expected);
    }
}

#[test]
fn misplaced_secret_is_not_quoted() {
    for (line, expected) in [
        (r#"secrets = "whsec_HIDDEN""#, "line 5: expected a sequence"),
        (r#"secrets = ["whsec_HIDDEN"]"#, "not the secret itself"),
        ("secrets = [whsec_HIDDEN]", "line 5: "),
        (r#"secrets = [{ file = "whsec_HIDDEN" }]"#, "cannot read the file"),
        (r#"secrets = [{ env = "whsec_HIDDEN" }]"#, "is not set"),
        (r#"headers = { Authorization = "Bearer HIDDEN" }"#, "not the secret itself"),
        (r#"headers = { "Authorization: HIDDEN" = { file = "empty" } }"#, "not a valid header name"),
        (r#"url = "http://ada:HIDDEN@127.0.0.1/""#, "password is not allowed"),
        (r#"url = "http://127.0.0.1:port/HIDDEN""#, "invalid port"),
    ] {
        assert_refused(with_line(line), expected);
    }
}

#[test]
fn webhooks_cannot_share_a_name_or_a_consumer() {
    assert_refused(format!("{VALID}{}", with_line(r#"consumer = "other""#)), "the same name");
    let second = with_line(r#"name = "audit""#);
    assert_refused(
        format!("{VALID}{second}\nconsumer = 'billing'"),
        "webhook billing reads the same consumer",
    );
    let other_group = second.replace("acme/orders", "acme/stock");
    assert_eq!(load(format!("{VALID}{other_group}\nconsumer = 'billing'")).unwrap().webhooks.len(), 2);
}

#[test]
fn encoding_problems_are_named() {
    assert_refused(utf_16(VALID), "UTF-16");
    assert_refused(b"# caf\xe9", "not valid UTF-8");
    assert_refused(with_line("name = \u{201c}billing\u{201d}"), "typographic quotes");
}
