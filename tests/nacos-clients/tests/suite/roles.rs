//! Tests the authorization of every gateway call with every role.

use quorate_nacos_clients::{Client, Running, ask};
use serde_json::json;
use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

/// A level of access to the gateway's tenant, which a token grants or a call requires.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum May {
    Nothing,
    Read,
    Write,
}

const METHODS: [&str; 5] = ["DELETE", "GET", "PATCH", "POST", "PUT"];
/// Paths that need no token: logins and health checks.
const OPEN: [&str; 6] = [
    "/v1/auth/login",
    "/v1/auth/users/login",
    "/v3/auth/user/login",
    "/v1/ns/operator/metrics",
    "/v2/ns/operator/metrics",
    "/v1/console/server/state",
];
/// The long-polling path, which uses POST but only reads.
const LISTENER: &str = "/v1/cs/configs/listener";
/// The union of the parameters that the paths require.
const PARAMETERS: &str = "dataId=a&group=g&content=1&serviceName=s&ip=127.0.0.1&healthy=true&id=1\
                          &Listening-Configs=a%02g%02m%01";
/// Extra parameters that select a different operation on some paths.
const VARIANTS: [&str; 3] = ["", "&search=accurate", "&show=all&nid=1&heartBeat=true"];

/// The gRPC connection setup and health check messages, which need no token.
const GREETINGS: [&str; 4] =
    ["ServerCheckRequest", "HealthCheckRequest", "ConnectionSetupRequest", "SetupAckRequest"];
const READING: [&str; 5] = [
    "ConfigQueryRequest",
    "ConfigBatchListenRequest",
    "SubscribeServiceRequest",
    "ServiceQueryRequest",
    "ServiceListRequest",
];

/// Reads a source file of the gateway. The test extracts the calls from the source, so that it covers new
/// ones automatically.
fn source(file: &str) -> String {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../gateways/nacos/src");
    fs::read_to_string(folder.join(file)).expect("the source file exists")
}

/// Returns the string literals in `source`.
fn quoted(source: &str) -> impl Iterator<Item = &str> {
    source.split('"').skip(1).step_by(2)
}

/// Returns every pair of an HTTP method and a path that appears in a `match` arm.
fn routes(source: &str) -> BTreeSet<(&str, &str)> {
    let mut routes = BTreeSet::new();
    for arm in source.split("=>") {
        let methods: Vec<&str> = quoted(arm).filter(|text| METHODS.contains(text)).collect();
        for path in quoted(arm).filter(|text| text.starts_with("/v")) {
            routes.extend(methods.iter().map(|method| (*method, path)));
        }
    }
    routes
}

#[tokio::test(flavor = "multi_thread")]
async fn each_call_lets_in_whom_the_token_lets_and_nobody_else() {
    let mut running = Running::start_nodes().await;
    running.secure(1).await;
    running.administer(&["tenant", "create", "other"]);
    let callers = [
        ("somebody without a token", String::new(), May::Nothing),
        (
            "another tenant",
            running.make_token("kim", &["--tenant", "other", "--role", "admin"]),
            May::Nothing,
        ),
        ("an operator", running.make_token("max", &["--role", "operator"]), May::Nothing),
        ("a reader", running.make_token("eve", &["--tenant", "nacos", "--role", "read"]), May::Read),
        ("a writer", running.make_token("ada", &["--tenant", "nacos", "--role", "write"]), May::Write),
    ];
    let port = running.port(0);

    let source_of_paths = source("http/route.rs");
    let routes = routes(&source_of_paths);
    assert!(routes.contains(&("POST", LISTENER)) && routes.len() > OPEN.len(), "{routes:?}");
    for (method, path) in routes.into_iter().chain([("GET", "/prometheus")]) {
        let needs = match (method, path) {
            (_, path) if OPEN.contains(&path) => May::Nothing,
            ("GET", _) | ("POST", LISTENER) => May::Read,
            _ => May::Write,
        };
        for variant in VARIANTS {
            for (who, token, may) in &callers {
                // Use the gateway's own address as the instance address.
                let asked = format!("/nacos{path}?{PARAMETERS}&port={port}{variant}&accessToken={token}");
                let (status, said) = ask(port, method, &asked).expect("a response");
                assert_eq!(status == 403, *may < needs, "{method} {path}{variant} by {who}: {status} {said}");
            }
        }
    }

    let instance = json!({ "ip": "127.0.0.1", "port": port });
    let fields = json!({
        "dataId": "a", "group": "g", "tenant": "", "content": "1",
        "configListenContexts": [{ "dataId": "a", "group": "g", "tenant": "", "md5": "" }],
        "namespace": "public", "groupName": "g", "serviceName": "s", "clusters": "", "subscribe": true,
        "type": "registerInstance", "instance": instance, "instances": [instance],
    });
    let mut client = Client::connect(port).await;
    let source_of_messages = source("grpc/mod.rs");
    let names = quoted(&source_of_messages).filter(|text| text.ends_with("Request"));
    let names: BTreeSet<&str> = names.collect();
    assert!(names.is_superset(&READING.into()), "{names:?}");
    for name in names {
        let needs = match name {
            name if GREETINGS.contains(&name) => May::Nothing,
            name if READING.contains(&name) => May::Read,
            _ => May::Write,
        };
        for (who, token, may) in &callers {
            client.token.clone_from(token);
            let answer = client.ask(name, &fields).await;
            assert_eq!(answer["errorCode"] == 403, *may < needs, "{name} by {who}: {answer}");
        }
    }
}
