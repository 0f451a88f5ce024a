//! The address of a client behind trusted proxies.

use quorate_runtime::LiveConfig;
use quorate_tls::ConnectionInfo;
use std::net::{IpAddr, SocketAddr};
use tonic::codegen::http::{Extensions, HeaderMap, HeaderName, Request};

const FORWARDED_FOR: HeaderName = HeaderName::from_static("x-forwarded-for");

/// A request extension with the client's address. The port is 0 if the proxy did not report it.
#[derive(Clone, Copy)]
struct Client(SocketAddr);

/// Evaluates a request's `X-Forwarded-For` header for [`client_address`].
pub(super) fn identify_client<B>(request: &mut Request<B>, config: &LiveConfig) {
    if request.headers().contains_key(FORWARDED_FOR)
        && let Some(peer) = client_address(request.extensions())
    {
        let config = config.current();
        let is_trusted = |ip: IpAddr| config.http_trusted_proxies.iter().any(|range| range.contains(&ip));
        let client = last_untrusted(peer, request.headers(), is_trusted);
        request.extensions_mut().insert(Client(client));
    }
}

/// The address that a trusted proxy reported, or else the remote address of the connection.
pub(super) fn client_address(extensions: &Extensions) -> Option<SocketAddr> {
    extensions
        .get::<Client>()
        .map(|client| client.0)
        .or_else(|| extensions.get::<ConnectionInfo>()?.remote_address)
}

/// Returns the client's address from `X-Forwarded-For`. Each proxy appends its peer, so entries are read from
/// the right, and only while their author is trusted.
fn last_untrusted(peer: SocketAddr, headers: &HeaderMap, is_trusted: impl Fn(IpAddr) -> bool) -> SocketAddr {
    let lines = headers.get_all(FORWARDED_FOR).into_iter().rev();
    let mut entries = lines.flat_map(|line| line.as_bytes().rsplit(|byte| *byte == b','));
    let mut client = peer;
    while is_trusted(client.ip().to_canonical())
        && let Some(previous) = entries.next().and_then(parse)
    {
        client = previous;
    }
    client
}

fn parse(entry: &[u8]) -> Option<SocketAddr> {
    let entry = str::from_utf8(entry).ok()?.trim();
    entry.parse().or_else(|_| entry.parse().map(|ip| SocketAddr::new(ip, 0))).ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use tonic::codegen::http::HeaderValue;

    #[test]
    fn client_address_uses_only_forwarded_for_entries_added_by_trusted_proxies() {
        for (peer, lines, expected) in [
            ("192.0.2.9:5", "192.0.2.1", "192.0.2.9:5"),
            ("127.0.0.1:5", "192.0.2.1, 192.0.2.2", "192.0.2.2:0"),
            ("127.0.0.1:5", "192.0.2.1\n192.0.2.2:7, 127.0.0.2", "192.0.2.2:7"),
            ("127.0.0.1:5", "é, 192.0.2.2", "192.0.2.2:0"),
            ("127.0.0.1:5", "192.0.2.1, unknown", "127.0.0.1:5"),
            ("[::ffff:127.0.0.1]:5", "2001:db8::1", "[2001:db8::1]:0"),
        ] {
            let header = |line: &str| (FORWARDED_FOR, HeaderValue::from_bytes(line.as_bytes()).unwrap());
            let headers: HeaderMap = lines.lines().map(header).collect();
            let client = last_untrusted(peer.parse().unwrap(), &headers, |ip| ip.is_loopback());
            assert_eq!(client.to_string(), expected, "{lines}");
        }
    }
}
