//! Reads a client's description of itself, for gray releases and listener summaries.

use crate::fields::Fields;
use hyper::HeaderMap;
use nacos_rules::gray::{Labels, canonical_ip};
use nacos_rules::listeners::Profile;
use quorate_client::mask_tokens;
use std::net::SocketAddr;

/// The header or connection label that holds a client's tag.
pub(crate) const TAG_LABEL: &str = "Vipserver-Tag";
/// The length limit of client-supplied text. It exceeds the length of any valid tag or hash, so that
/// truncated text matches nothing.
const TEXT_CHARACTERS_MAX: usize = 64;

/// Makes a client's text safe to store: bounded, and free of tokens.
pub(crate) fn sanitize(text: &str) -> String {
    mask_tokens(text).chars().take(TEXT_CHARACTERS_MAX).collect()
}

/// Builds the labels that select a gray release. As in Nacos, the IP address that the client reports takes
/// precedence, because the socket's may be that of a load balancer.
fn labels(reported_ip: &str, remote: SocketAddr, tag: &str) -> Labels {
    let ip = canonical_ip(reported_ip).unwrap_or_else(|| remote.ip().to_canonical().to_string());
    Labels { ip, tag: sanitize(tag) }
}

/// Reads the profile in a `ConnectionSetupRequest`.
pub(crate) fn from_setup(setup: Fields<'_>, reported_ip: &str, remote: SocketAddr) -> Profile {
    let client_labels = setup.object("labels");
    Profile {
        // Client libraries add the prefix `app_` to the labels that the application configures.
        labels: labels(
            reported_ip,
            remote,
            client_labels.aliased_text([&format!("app_{TAG_LABEL}"), TAG_LABEL]),
        ),
        app: sanitize(client_labels.text("AppName")),
        agent: sanitize(setup.text("clientVersion")),
    }
}

pub(crate) fn from_headers(headers: &HeaderMap, remote: SocketAddr) -> Profile {
    let first = |names: &[&str]| {
        names.iter().find_map(|name| str::from_utf8(headers.get(*name)?.as_bytes()).ok()).unwrap_or_default()
    };
    let reported_ip = first(&["X-Forwarded-For", "X-Real-IP"]).split(',').next().unwrap_or_default();
    Profile {
        labels: labels(reported_ip, remote, first(&[TAG_LABEL])),
        app: sanitize(first(&["Client-AppName"])),
        agent: sanitize(first(&["User-Agent", "Client-Version"])),
    }
}
