//! The `quorate-nacos` binary; see [`quorate_nacos`].

use std::process::ExitCode;

fn main() -> ExitCode {
    // The same text as `quorate_server::release::RELEASE`, without linking the node into the gateway.
    quorate_nacos::main(env!("QUORATE_RELEASE"))
}
