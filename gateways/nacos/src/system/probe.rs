//! Runs one health check. It connects only to the given address: it resolves no name, uses no proxy and
//! follows no redirect.

use bytes::Bytes;
use http_body_util::Empty;
use hyper::Request;
use hyper::client::conn::http1;
use hyper::header::{CONNECTION, HOST, HeaderName, USER_AGENT};
use hyper::http::uri::PathAndQuery;
use hyper_util::rt::TokioIo;
use nacos_rules::clusters::Checker;
use quorate_nacos_decisions::checks::CheckResult;
use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::time::timeout;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(3);
/// The limit on a response's status line and headers. The body is not read.
const HEAD_BYTES_MAX: usize = 64 * 1024;

pub(super) async fn check(address: SocketAddr, checker: &Checker) -> CheckResult {
    let stream = match timeout(CONNECT_TIMEOUT, TcpStream::connect(address)).await {
        Ok(Ok(stream)) => stream,
        Ok(Err(error)) if error.kind() == ErrorKind::ConnectionRefused => return CheckResult::Refused,
        Ok(Err(_)) | Err(_) => return CheckResult::Unreachable,
    };
    let Checker::Http { path, headers, expected_code } = checker else { return CheckResult::Passed };
    let Ok(request) = build_request(address, path, headers) else { return CheckResult::Refused };
    match timeout(RESPONSE_TIMEOUT, fetch_status(stream, request)).await.ok().and_then(Result::ok) {
        Some(status) if status == *expected_code => CheckResult::Passed,
        // As in Nacos, these two mean that the instance is busy.
        Some(302 | 503) | None => CheckResult::Unreachable,
        Some(_) => CheckResult::Refused,
    }
}

fn build_request(
    address: SocketAddr,
    path: &str,
    headers: &BTreeMap<String, String>,
) -> hyper::http::Result<Request<Empty<Bytes>>> {
    let mut request = Request::get(path.parse::<PathAndQuery>()?)
        .header(HOST, address.to_string())
        .header(USER_AGENT, "quorate-nacos")
        .header(CONNECTION, "close")
        .body(Empty::new())?;
    for (name, value) in headers {
        request.headers_mut().insert(name.parse::<HeaderName>()?, value.parse()?);
    }
    Ok(request)
}

async fn fetch_status(stream: TcpStream, request: Request<Empty<Bytes>>) -> hyper::Result<u16> {
    let (mut sender, connection) =
        http1::Builder::new().max_buf_size(HEAD_BYTES_MAX).handshake(TokioIo::new(stream)).await?;
    let mut pending = std::pin::pin!(sender.send_request(request));
    let response = tokio::select! {
        response = &mut pending => response,
        // The connection may have delivered the response just before it closed.
        _ = connection => pending.await,
    };
    Ok(response?.status().as_u16())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_cannot_change_the_target_or_add_lines_to_the_request() {
        let build = |path: &str, name: &str, value: &str| {
            build_request(([127, 0, 0, 1], 80).into(), path, &[(name.to_owned(), value.to_owned())].into())
        };
        let request = build("//other/health?a=1", "host", "shop").unwrap();
        assert_eq!((request.uri().host(), request.uri().path()), (None, "//other/health"));
        assert_eq!(request.headers().get_all(HOST).iter().collect::<Vec<_>>(), ["shop"]);
        for (path, name, value) in
            [("/ HTTP/1.1\r\nb: 1", "a", "1"), ("/", "a\r\nb", "1"), ("/", "a", "1\r\nb: 1")]
        {
            assert!(build(path, name, value).is_err(), "{path:?} {name:?} {value:?}");
        }
    }
}
