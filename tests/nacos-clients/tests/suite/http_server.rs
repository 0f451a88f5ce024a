//! Test cases for the gateway's HTTP server. They run on the cluster that the test in the `parameters` module
//! starts.

use super::checks::Checks;
use quorate_cluster::wait::{self, WAIT_TIMEOUT};
use quorate_nacos_clients::{Deployment, http_request, raw_http_request};
use std::io::Read;
use std::net::TcpStream;

const PUBLISH: &str = "POST /v1/cs/configs?dataId=http";
const READ: &str = "GET /v1/cs/configs?dataId=http";
const GBK_FORM_HEADER: &str = "Content-Type: Application/X-WWW-Form-Urlencoded; Charset=GBK";

pub(crate) fn check_requests(checks: &mut Checks) {
    checks.run_script("HEAD /v1/console/health/readiness -> 200 content-length: 2");
    checks.run_script(r#"GET /nacos/actuator/health -> 200 {"status":"UP"}"#);
    for form in ["content=%B6%A9%B5%A5", "content=%E8%AE%A2%E5%8D%95"] {
        checks.send(PUBLISH, GBK_FORM_HEADER, form.as_bytes(), 200, "true");
        checks.send(READ, "", b"", 200, "\r\n\r\n订单");
    }
    checks.send(PUBLISH, "", b"content=%B6%A9%B5%A5", 400, "not valid UTF-8");
    checks.send(PUBLISH, "Content-Type: Application/JSON", br#"{"content":"1"}"#, 415, "JSON");
    checks.send(PUBLISH, "Content-Encoding: gzip", b"\x1f\x8b", 415, "Content-Encoding");
    checks.send(PUBLISH, "Origin: https://other.example", b"content=1", 403, "--allow-origin");
    // The origin matches the host, but a web page could control that name through DNS rebinding.
    checks.send(PUBLISH, "Origin: http://test", b"content=1", 403, "--allow-origin");
    checks.send(PUBLISH, "", &vec![b'a'; 24 * 1024 * 1024], 413, "larger than");
    let response = raw_http_request(
        checks.port,
        PUBLISH,
        "Transfer-Encoding: gzip, chunked",
        b"9\r\ncontent=1\r\n0\r\n\r\n",
    );
    checks.contains("Transfer-Encoding", response.expect("a response"), "HTTP/1.1 501");
    checks.send(READ, "", b"", 200, "\r\n\r\n订单");
}

pub(crate) fn check_token_redaction(deployment: &Deployment, checks: &mut Checks) {
    let token = deployment.create_token("root", &["--role", "admin"]);
    let history = "/v1/cs/history?search=accurate&dataId=http";
    checks.send(PUBLISH, &format!("accessToken: {token}"), b"content=1", 200, "true");
    checks.run_script(&format!(r#"GET {history} -> 200 "srcUser":"root""#));
    checks.run_script(&format!("{PUBLISH}&content=2&username={token} -> 200 true"));
    checks.run_script(&format!("{PUBLISH}&content=2&group={token} -> 400 no token"));
    let body = |method, path: &str| http_request(checks.port, method, path).expect("a response").1;
    let stderr = |arguments: &[&str]| {
        String::from_utf8_lossy(&deployment.run_nacos_command(arguments).stderr).into_owned()
    };
    let gateway = format!("127.0.0.1:{}", checks.port);
    let outputs = [
        ("history", body("GET", history)),
        ("path", body("GET", &format!("/{token}"))),
        ("login", body("POST", &format!("/v1/auth/login?username={token}&password=root"))),
        ("usage error", stderr(&[&token])),
        ("--token-file", stderr(&["--token-file", &token, "import", &gateway])),
        ("log", deployment.logs()),
    ];
    let secret = token.split('_').nth(3).expect("the secret part");
    for (source, output) in outputs {
        checks.contains(&format!("token in {source}"), output.contains(secret), "false");
    }
}

pub(crate) async fn check_options_and_shutdown(deployment: &mut Deployment) {
    let draining =
        ["--shutdown-delay", "3600", "--allow-origin", "https://admin.example", "--allow-host", "test"];
    deployment.add_gateways(&[&draining, &["--idle-timeout", "2", "--allow-host", "other"]]).await;
    let mut idle = TcpStream::connect(("127.0.0.1", deployment.port(2))).expect("a connection");
    assert_eq!(
        http_request(deployment.port(2), "GET", "/v1/cs/configs?dataId=http").expect("a response").0,
        403
    );

    let mut checks = Checks::new(deployment.port(1));
    deployment.signal_gateway(1, "TERM");
    let unready = wait::until("the gateway is not ready", WAIT_TIMEOUT, async || {
        match http_request(checks.port, "GET", "/actuator/health")? {
            (503, _) => Ok(()),
            (_, body) => Err(body),
        }
    });
    unready.await.unwrap_or_else(|error| panic!("{error}"));
    checks.send(PUBLISH, "Origin: https://admin.example", b"content=1", 200, "true");
    checks.send(PUBLISH, "Origin: http://test", b"content=1", 200, "true");
    checks.finish();

    // Shorter than hyper's default timeout of 30 seconds, so that only `--idle-timeout` can close the
    // connection in time.
    idle.set_read_timeout(Some(std::time::Duration::from_secs(25))).expect("a timeout");
    idle.read_to_end(&mut Vec::new()).expect("the gateway closes the idle connection");
}
