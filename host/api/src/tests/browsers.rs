//! Tests of CORS, and of the protection against cross-site requests and DNS rebinding.

use super::served::{serve, serve_with};
use quorate_end_to_end::plain_http::ask;

const COMMANDS: &str = "POST /v1/groups/acme/there/commands";

#[tokio::test(flavor = "multi_thread")]
async fn no_page_of_elsewhere_commands_a_node() {
    let served = serve(&["acme/there"]).await;
    let own = format!("origin: http://{}\r\n", served.address);
    let port = served.address.rsplit_once(':').expect("a port").1;
    let text = "content-type: text/plain\r\n";
    let form = "content-type: application/x-www-form-urlencoded\r\n";
    for (headers, expected) in [
        (String::new(), 200),
        (form.to_owned(), 200),
        (format!("host: localhost:{port}\r\n"), 200),
        (own, 200),
        ("origin: https://elsewhere.example\r\n".to_owned(), 403),
        (format!("origin: https://elsewhere.example\r\n{text}"), 403),
        (format!("origin: null\r\n{form}"), 403),
        // DNS rebinding: a page has pointed its own host name at the node's address.
        (format!("host: elsewhere.example:{port}\r\norigin: http://elsewhere.example:{port}\r\n"), 403),
        (format!("host: elsewhere.example:{port}\r\n"), 403),
    ] {
        let told = ask(&served.address, COMMANDS, &headers, b"add").await;
        assert_eq!(told.status, expected, "{headers}: {told:?}");
        assert_eq!(told.header("access-control-allow-origin"), None, "{headers}");
    }
    let grpc = "content-type: application/grpc\r\norigin: https://elsewhere.example\r\n";
    let told = ask(&served.address, "POST /quorate.v1.Groups/List", grpc, &[0; 5]).await;
    assert_eq!(told.header("grpc-status"), Some("7"), "{told:?}");
    // Scrapers may use any host name.
    let told = ask(&served.address, "GET /metrics", "host: elsewhere.example\r\n", b"").await;
    assert_eq!(told.status, 200);
    assert!(told.body.contains("quorate_refusals_total{reason=\"ORIGIN_REFUSED\"} "), "{}", told.body);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_page_and_a_name_that_are_let_in_may() {
    let served = serve_with(&["acme/there"], |config| {
        config.http_hosts = vec!["quorate.example".to_owned()];
        config.http_origins = vec!["https://console.example".to_owned()];
    })
    .await;
    let page = "host: quorate.example\r\norigin: https://console.example\r\n";
    let told = ask(&served.address, COMMANDS, page, b"add").await;
    assert_eq!((told.status, told.body.as_str()), (200, "add"));
    assert_eq!(told.header("access-control-allow-origin"), Some("https://console.example"));
    let asks = "access-control-request-method: POST\r\naccess-control-request-headers: quorate-ticket\r\n";
    let first = COMMANDS.replace("POST", "OPTIONS");
    let told = ask(&served.address, &first, &format!("{page}{asks}"), b"").await;
    assert_eq!((told.status, told.header("access-control-allow-headers")), (204, Some("quorate-ticket")));
    let told = ask(&served.address, &first, &page.replace("console", "other"), b"").await;
    assert_eq!((told.status, told.header("access-control-allow-origin")), (403, None));
}
