//! Tests of the console's static files, and of its requests through a proxy.

use super::authorization::TenantCluster;
use quorate_end_to_end::plain_http::send_request;

#[tokio::test(flavor = "multi_thread")]
async fn the_console_is_public_cacheable_and_works_behind_a_proxy() {
    let secured = TenantCluster::start(&[]).await;
    secured.require_tokens().await;
    let send =
        async |line: &str, headers: &str| send_request(&secured.server.address, line, headers, b"").await;

    let redirect = send("GET /console", "").await;
    assert_eq!((redirect.status, redirect.header("location")), (308, Some("console/")));
    let page = send("GET /console/", "accept-encoding: gzip;q=0\r\n").await;
    assert_eq!((page.status, page.header("content-encoding")), (200, None));
    assert!(page.body.contains("<script"), "{page:?}");
    assert!(page.header("content-security-policy").unwrap().starts_with("default-src 'none';"));
    let known = format!("if-none-match: \"old\", W/{}\r\n", page.header("etag").unwrap());
    assert_eq!(send("GET /console/", &known).await.status, 304);
    let compressed = send("HEAD /console/", &format!("{known}accept-encoding: br, gzip\r\n")).await;
    assert_eq!((compressed.status, compressed.header("content-encoding")), (200, Some("gzip")));
    for path in ["missing.js", "index.html.gz", "..%2Fpackage.json"] {
        assert_eq!(send(&format!("GET /console/{path}"), "").await.status, 404, "{path}");
    }

    // The proxy has replaced the `Host` header. Status 401 means that the origin was accepted.
    for (origin, site, status) in [
        ("http://localhost:8080", "same-origin", 401),
        ("http://localhost:8080", "same-site", 403),
        ("https://unlisted.example", "same-origin", 403),
    ] {
        let headers = format!("origin: {origin}\r\nsec-fetch-site: {site}\r\n");
        assert_eq!(send("POST /quorate.v1.Monitor/Nodes", &headers).await.status, status, "{headers}");
    }
}
