//! The file with every key and its default, as `quorate serve --help` and `docs/reference/configuration.md`
//! show it.

use quorate_runtime::{NodeConfig, config::Key};
use std::fmt::Write;

/// The keys of [`ConfigFile`](super::file::ConfigFile) itself, which most files say.
const HEAD: &str = r#"# The name of the cluster, the same on all nodes. It cannot be changed later.
cluster = "production"
# This node: one of [[nodes]], unless it joins. It cannot be changed later. In a StatefulSet,
# "ordinal" derives it from the host name.
node = 1
# Where this node keeps everything, relative to this file.
folder = "data"
# Where it listens. Default: its address in [[nodes]].
listen = "0.0.0.0:7300"
# Where others reach it. Default: its address in [[nodes]].
advertise = "one.example:7300"

# The nodes that found the cluster, the same on all of them; of a node that joins, those it asks.
[[nodes]]
id = 1
address = "one.example:7300"

[http]
# Where clients reach it, for redirects to it. Default: where others do.
advertise = "one.example:7300"
# Names for HTTP beside IP addresses and the names in [[nodes]], such as that of a load balancer.
hosts = []
# Web pages that may call the node, such as "https://console.example". No others can.
origins = []
# Proxies whose X-Forwarded-For header is trusted: addresses, or ranges such as "10.0.0.0/24".
trusted_proxies = []

[tls]
# The certificate of this node, its key, and the authorities of all nodes, in PEM. Without this
# section no TLS is spoken.
certificate = "node-1.pem"
key = "node-1.key"
authorities = "authorities.pem"
# An optional second certificate and its private key, for example from a public CA. Clients that
# connect to one of its names get it instead of the node's certificate.
public_certificate = ""
public_certificate_key = ""
# Who may still speak without TLS: everybody, clients (but no other nodes) or nobody.
plain = "everybody"

[traces]
# The collector that takes them by OTLP over gRPC, such as "http://127.0.0.1:4317". Without it
# none is recorded.
collector = ""
# Of a million requests that belong to no trace, so many begin one.
begun_per_million = 0                    # 0 to 1000000
"#;

/// A file that says everything.
#[must_use]
pub fn example() -> String {
    let mut text = HEAD.to_owned();
    let mut section = "";
    for key in NodeConfig::KEYS {
        if key.section != section {
            section = key.section;
            // Writing to a text cannot fail.
            let _ = write!(text, "\n[{section}]\n");
        }
        let _ = write!(text, "# {}\n{}\n", key.comment.replace('`', ""), default(key));
    }
    text
}

/// The line that says the default of a key, with the numbers that it may be.
fn default(key: &Key) -> String {
    let said = format!("{} = {}", key.name, key.default.replace('_', ""));
    match key.range() {
        range if range.is_empty() => said,
        range if key.accepts_auto => format!("{said:<40} # {range} or \"auto\""),
        range => format!("{said:<40} # {range}"),
    }
}
