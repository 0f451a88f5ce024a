//! Tests of Nacos users in a secured cluster, whose permissions are those of their tokens.

use super::programs::{assert_program_passes, go, java, python};
use quorate_cluster::wait::{self, WAIT_TIMEOUT};
use quorate_nacos_clients::{Client, Deployment, http_request};
use serde_json::{Value, json};

fn request_json(port: u16, method: &str, path: &str) -> (u16, Value) {
    let (status, body) = http_request(port, method, path).expect("a response");
    (status, serde_json::from_str(&body).unwrap_or(Value::String(body)))
}

/// Logs in, and returns the status and the body of the response.
fn log_in(port: u16, user: &str, password: &str) -> (u16, Value) {
    request_json(port, "POST", &format!("/nacos/v1/auth/login?username={user}&password={password}"))
}

#[tokio::test(flavor = "multi_thread")]
async fn nacos_users_have_the_permissions_of_their_token_and_get_descriptive_errors() {
    let mut deployment = Deployment::start_nodes().await;
    deployment.secure(1).await;
    deployment.run_as_admin(&["tenant", "create", "other"]);
    let writer = deployment.create_token("ada", &["--tenant", "nacos", "--role", "write"]);
    let reader = deployment.create_token("eve", &["--tenant", "nacos", "--role", "read", "--valid", "1h"]);
    let foreign = deployment.create_token("kim", &["--tenant", "other", "--role", "admin"]);
    let port = deployment.port(0);

    let (status, token) = log_in(port, "ada", &writer);
    assert_eq!((status, &token["accessToken"], &token["tokenTtl"]), (200, &json!(writer), &json!(18_000)));
    let (_, token) = log_in(port, "eve", &reader);
    assert!((3_000..=3_600).contains(&token["tokenTtl"].as_u64().expect("a number")), "{token}");
    for (user, password) in
        [("eve", writer.as_str()), ("ada", "secret"), ("ada", &writer[..writer.len() - 1])]
    {
        assert_eq!(log_in(port, user, password).0, 403, "{user}");
        let path = format!("/nacos/v3/auth/user/login?username={user}&password={password}");
        assert_eq!(request_json(port, "POST", &path).0, 403, "{user}");
    }

    // Over HTTP, a denial is status 403. The newer API versions add an error code.
    let publish = "/nacos/v1/cs/configs?dataId=a&group=g&content=1";
    for refused in [
        "",
        "&accessToken=secret",
        &format!("&accessToken={reader}"),
        &format!("&accessToken={foreign}"),
        // A namespace is not a tenant, even if it has the name of one.
        &format!("&tenant=other&accessToken={foreign}"),
    ] {
        assert_eq!(request_json(port, "POST", &format!("{publish}{refused}")).0, 403, "{refused}");
        let path = format!("/nacos/v2/cs/config?dataId=a&group=g&content=1{refused}");
        let (status, body) = request_json(port, "POST", &path);
        assert_eq!((status, &body["code"]), (403, &json!(10_001)), "{refused}");
    }
    for namespace in ["", "&tenant=other"] {
        let path = format!("{publish}{namespace}&accessToken={writer}");
        assert_eq!(request_json(port, "POST", &path), (200, json!(true)));
    }
    // Some clients send their password with every call.
    let read = format!("/nacos/v1/cs/configs?dataId=a&group=g&username=eve&password={reader}");
    assert_eq!(http_request(port, "GET", &read), Ok((200, "1".to_owned())));
    let history = format!("/nacos/v1/cs/history?search=accurate&dataId=a&group=g&accessToken={reader}");
    assert_eq!(request_json(port, "GET", &history).1["pageItems"][0]["srcUser"], json!("ada"));

    // Over gRPC, a denial is an error code in the request's usual response type, which makes clients log in
    // again.
    let mut client = Client::connect(port).await;
    let instance = json!({ "ip": "127.0.0.1", "port": 80 });
    let register = json!({ "serviceName": "orders", "type": "registerInstance", "instance": instance });
    for refused in ["", &reader, &foreign] {
        client.token = refused.to_owned();
        let response = client.request("InstanceRequest", &register).await;
        assert_eq!((&response["errorCode"], &response["type"]), (&json!(403), &json!("registerInstance")));
    }
    for refused in ["", &foreign] {
        client.token = refused.to_owned();
        let subscribe = json!({ "serviceName": "orders", "clusters": "", "subscribe": true });
        assert_eq!(client.request("SubscribeServiceRequest", &subscribe).await["errorCode"], json!(403));
        let listened = json!([{ "dataId": "a", "group": "g", "tenant": "", "md5": "" }]);
        let listen = json!({ "configListenContexts": listened });
        assert_eq!(client.request("ConfigBatchListenRequest", &listen).await["errorCode"], json!(403));
    }
    client.token = reader.clone();
    assert_eq!(client.subscribe("orders").await["hosts"], json!([]));
    client.token = writer.clone();
    client.register("orders", 80).await;
    client.wait_for_ports("orders", &[80]).await;
    let large = json!({ "dataId": "a", "group": "g", "content": "x".repeat(1024 * 1024 + 1) });
    let outdated = json!({ "dataId": "a", "group": "g", "content": "2", "casMd5": "0" });
    let unknown = json!({ "dataId": "b", "group": "g" });
    let invalid = json!({ "serviceName": "a b" });
    for (name, fields, code, message) in [
        ("ConfigPublishRequest", &large, 400, "the limit is 1048576"),
        ("ConfigPublishRequest", &outdated, 409, "has the md5"),
        ("ConfigQueryRequest", &unknown, 300, "config data not exist"),
        ("ServiceQueryRequest", &invalid, 400, "must not contain ' '"),
        ("LockOperationRequest", &unknown, 302, "is not supported"),
    ] {
        let refused = client.request(name, fields).await;
        assert_eq!((&refused["resultCode"], &refused["errorCode"]), (&json!(500), &json!(code)), "{name}");
        assert!(refused["message"].as_str().is_some_and(|text| text.contains(message)), "{name}: {refused}");
    }

    // At the storage quota, writes are refused immediately, but deletions still succeed.
    deployment.run_as_admin(&["tenant", "quota", "nacos", "--stored-bytes", "1"]);
    let full = wait::until("the storage quota is enforced", WAIT_TIMEOUT, async || {
        match http_request(port, "POST", &format!("{publish}&accessToken={writer}"))? {
            (200, _) => Err("the publish succeeded".to_owned()),
            refused => Ok(refused),
        }
    });
    let (status, message) = full.await.unwrap_or_else(|error| panic!("{error}"));
    assert!(status == 429 && message.contains("1 for stored_bytes"), "{status}: {message}");
    let remove = format!("/nacos/v1/cs/configs?dataId=a&group=g&accessToken={writer}");
    assert_eq!(request_json(port, "DELETE", &remove), (200, json!(true)));

    for token in [&writer, &reader, &foreign] {
        assert!(!deployment.logs().contains(token.as_str()), "a log contains a token");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn revoking_token_closes_its_connections_and_removes_their_service_instances() {
    let mut deployment = Deployment::start_nodes().await;
    deployment.secure(1).await;
    let (port, mut clients, mut tokens) = (deployment.port(0), Vec::new(), Vec::new());
    for (name, instance) in [("ada", 80), ("eve", 81)] {
        let mut client = Client::connect(port).await;
        client.token = deployment.create_token(name, &["--tenant", "nacos", "--role", "write"]);
        tokens.push(client.token.clone());
        client.subscribe("orders").await;
        client.register("orders", instance).await;
        clients.push(client);
    }
    clients[1].wait_for_ports("orders", &[80, 81]).await;
    let listed: Value =
        serde_json::from_str(&deployment.run_as_admin(&["token", "list", "--output", "json"])).expect("JSON");
    let listed = listed["tokens"].as_array().expect("a list");
    let revoke = |name: &str| {
        let token = listed.iter().find(|token| token["name"] == name).expect("the token is listed");
        deployment.run_as_admin(&["token", "revoke", &token["id"].to_string()]);
    };
    revoke("ada");
    clients[0].wait_for_disconnect().await;
    let removed = wait::until("the instance is removed", WAIT_TIMEOUT, async || {
        let actual = clients[1].query_ports("orders").await;
        if actual == [81] { Ok(()) } else { Err(format!("{actual:?}")) }
    });
    removed.await.unwrap_or_else(|error| panic!("{error}"));
    assert_eq!(log_in(port, "ada", &tokens[0]).0, 403);
    assert_eq!(log_in(port, "eve", &tokens[1]).0, 200);

    // Once its own token is revoked, the gateway cannot deliver changes, so it reports that it is not ready.
    revoke("gateway");
    let unready = wait::until("the gateway is not ready", WAIT_TIMEOUT, async || {
        match http_request(port, "GET", "/nacos/v1/console/health/readiness")? {
            (503, message) => Ok(message),
            other => Err(format!("{other:?}")),
        }
    });
    let message = unready.await.unwrap_or_else(|error| panic!("{error}"));
    assert!(message.contains("token"), "{message}");
}

#[tokio::test(flavor = "multi_thread")]
async fn client_libraries_log_in_and_report_denials() {
    // Install the clients before starting the cluster, because installation can be slow.
    let programs = [
        ("Python", python("nacos-sdk-python==3.2.0", "python/users.py")),
        ("Go", go("users")),
        ("Java", java("java", "Users")),
    ];
    let mut deployment = Deployment::start_nodes().await;
    deployment.secure(1).await;
    let writer = deployment.create_token("ada", &["--tenant", "nacos", "--role", "write"]);
    let reader = deployment.create_token("eve", &["--tenant", "nacos", "--role", "read"]);
    let server = format!("127.0.0.1:{}", deployment.port(0));
    for (language, command) in programs {
        let name = format!("the authenticated {language} client");
        assert_program_passes(
            &name,
            command,
            &[&server, &writer, &reader],
            &deployment.cluster.directory().join(language),
        );
    }
    assert!(
        !deployment.logs().contains(&writer) && !deployment.logs().contains(&reader),
        "a log contains a token"
    );
}
