//! Detects whether a plugin requests retries of its trapped timers.

use wasmparser::{Parser, Payload};

/// The name of the custom section that makes the request. Unlike an import, it does not stop older hosts from running
/// the plugin.
const SECTION: &str = "quorate:retry-timers";

/// Whether a component, or a module in it, requests retries of trapped timers.
#[must_use]
pub fn requests_timer_retries(component: &[u8]) -> bool {
    Parser::new(0)
        .parse_all(component)
        .map_while(Result::ok)
        .any(|payload| matches!(payload, Payload::CustomSection(section) if section.name() == SECTION))
}
