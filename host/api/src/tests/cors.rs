//! Tests of CORS, and of the protection against cross-site requests and DNS rebinding.

use super::test_server::{serve, serve_with};
use quorate_end_to_end::plain_http::send_request;

const COMMANDS: &str = "POST /v1/groups/acme/there/commands";

#[tokio::test(flavor = "multi_thread")]
async fn foreign_origins_and_hosts_are_refused() {
    let server = serve(&["acme/there"]).await;
    let same_origin = format!("origin: http://{}\r\n", server.address);
    let port = server.address.rsplit_once(':').expect("a port").1;
    let text = "content-type: text/plain\r\n";
    let form = "content-type: application/x-www-form-urlencoded\r\n";
    for (headers, expected) in [
        (String::new(), 200),
        (form.to_owned(), 200),
        (format!("host: localhost:{port}\r\n"), 200),
        (same_origin, 200),
        ("origin: https://elsewhere.example\r\n".to_owned(), 403),
        (format!("origin: https://elsewhere.example\r\n{text}"), 403),
        (format!("origin: null\r\n{form}"), 403),
        // DNS rebinding: a page has pointed its own host name at the node's address.
        (format!("host: elsewhere.example:{port}\r\norigin: http://elsewhere.example:{port}\r\n"), 403),
        (format!("host: elsewhere.example:{port}\r\n"), 403),
    ] {
        let response = send_request(&server.address, COMMANDS, &headers, b"add").await;
        assert_eq!(response.status, expected, "{headers}: {response:?}");
        assert_eq!(response.header("access-control-allow-origin"), None, "{headers}");
    }
    let grpc = "content-type: application/grpc\r\norigin: https://elsewhere.example\r\n";
    let response = send_request(&server.address, "POST /quorate.v1.Groups/List", grpc, &[0; 5]).await;
    assert_eq!(response.header("grpc-status"), Some("7"), "{response:?}");
    // Scrapers may use any host name.
    let response = send_request(&server.address, "GET /metrics", "host: elsewhere.example\r\n", b"").await;
    assert_eq!(response.status, 200);
    assert!(
        response.body.contains("quorate_refusals_total{reason=\"ORIGIN_REFUSED\"} "),
        "{}",
        response.body
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn configured_origins_and_hosts_are_allowed() {
    let server = serve_with(&["acme/there"], |config| {
        config.http_hosts = vec!["quorate.example".to_owned()];
        config.http_origins = vec!["https://console.example".to_owned()];
    })
    .await;
    let page = "host: quorate.example\r\norigin: https://console.example\r\n";
    let response = send_request(&server.address, COMMANDS, page, b"add").await;
    assert_eq!((response.status, response.body.as_str()), (200, "add"));
    assert_eq!(response.header("access-control-allow-origin"), Some("https://console.example"));
    let preflight =
        "access-control-request-method: POST\r\naccess-control-request-headers: quorate-ticket\r\n";
    let request_line = COMMANDS.replace("POST", "OPTIONS");
    let response = send_request(&server.address, &request_line, &format!("{page}{preflight}"), b"").await;
    assert_eq!(
        (response.status, response.header("access-control-allow-headers")),
        (204, Some("quorate-ticket"))
    );
    let response = send_request(&server.address, &request_line, &page.replace("console", "other"), b"").await;
    assert_eq!((response.status, response.header("access-control-allow-origin")), (403, None));
}
