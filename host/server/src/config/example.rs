//! Generates the example configuration file, with every key and its default, for `quorate serve --help` and
//! `docs/reference/configuration.md`.

use quorate_runtime::{NodeConfig, config::Key};
use std::fmt::Write;

/// The handwritten part of the example: the keys of [`ConfigFile`](super::file::ConfigFile) that are not in
/// `NodeConfig::KEYS`.
const HEAD: &str = r#"# The name of the cluster, the same on all nodes. It cannot be changed later.
cluster = "production"
# This node's ID. It must be in [[nodes]], unless the node joins an existing cluster. It cannot be
# changed later. In a StatefulSet, "ordinal" derives it from the host name.
node = 1
# The data directory, relative to this file.
folder = "data"
# The address to listen on. Default: this node's address in [[nodes]].
listen = "0.0.0.0:7300"
# The address advertised to other nodes and clients. Default: this node's address in [[nodes]].
advertise = "one.example:7300"

# The initial nodes, listed identically on each of them. A joining node lists nodes to contact.
[[nodes]]
id = 1
address = "one.example:7300"

[http]
# The address used in HTTP redirects to this node. Default: its advertised address.
advertise = "one.example:7300"
# Allowed host names, such as a load balancer's, besides IP addresses and names in [[nodes]].
hosts = []
# Allowed browser origins (CORS), such as "https://console.example". All others are refused.
origins = []
# Proxies whose X-Forwarded-For header is trusted: addresses, or ranges such as "10.0.0.0/24".
trusted_proxies = []

[tls]
# This node's certificate, its private key, and the CA certificates of all nodes, as PEM files.
# Without this section, TLS is disabled.
certificate = "node-1.pem"
key = "node-1.key"
authorities = "authorities.pem"
# An optional second certificate and its private key, for example from a public CA. Clients that
# connect to one of its names get it instead of the node's certificate.
public_certificate = ""
public_certificate_key = ""
# Who may still connect without TLS: everybody, clients (but not other nodes) or nobody.
plain = "everybody"

[traces]
# The OpenTelemetry collector (OTLP over gRPC), such as "http://127.0.0.1:4317". If empty,
# tracing is disabled.
collector = ""
# Sampling rate: traces started per million requests that have no trace context.
begun_per_million = 0                    # 0 to 1000000

[placement]
# This node's labels, such as { zone = "a", rack = "7" } or "zone=a,rack=7". By default, replicas
# are spread over zone, then rack. A label with an empty value is not set.
labels = {}
# The placement driver's mode in a new cluster: "act" or "advise". Use the same on all initial
# nodes. In an existing cluster, use quorate placement set --mode.
initial_mode = "act"
# The space that placement assumes for the data directory, for example on a shared disk. It does
# not limit writes. 0: the capacity and usage of the whole file system.
disk_capacity_bytes = 0                  # at least 1048576, or 0
"#;

/// Returns a configuration file that sets every key.
#[must_use]
pub fn example() -> String {
    let mut text = HEAD.to_owned();
    let mut section = "";
    for key in NodeConfig::KEYS {
        if key.section != section {
            section = key.section;
            // Writing to a `String` cannot fail.
            let _ = write!(text, "\n[{section}]\n");
        }
        let _ = write!(text, "# {}\n{}\n", key.comment.replace('`', ""), default_line(key));
    }
    text
}

/// Returns the line that sets a key to its default, with the allowed range as a comment.
fn default_line(key: &Key) -> String {
    let assignment = format!("{} = {}", key.name, key.default.replace('_', ""));
    match key.range() {
        range if range.is_empty() => assignment,
        range if key.accepts_auto => format!("{assignment:<40} # {range} or \"auto\""),
        range => format!("{assignment:<40} # {range}"),
    }
}
