//! Detects the requests that a plugin makes with custom sections. Unlike an import, such a section does not stop
//! older hosts from running the plugin.

use quorate_types::Declarations;
use wasmparser::{Parser, Payload};

/// Whether a component, or a module in it, requests retries of trapped timers.
#[must_use]
pub fn requests_timer_retries(component: &[u8]) -> bool {
    has_section(component, "quorate:retry-timers")
}

/// Whether a component, or a module in it, requests the upgrade timer.
pub(super) fn requests_upgrade_timer(component: &[u8]) -> bool {
    has_section(component, "quorate:upgrade-timer")
}

pub(super) fn declarations(component: &[u8]) -> Declarations {
    Declarations {
        enforces_namespaces: has_section(component, "quorate:namespaces"),
        holds_leases: has_section(component, "quorate:leases"),
    }
}

fn has_section(component: &[u8], name: &str) -> bool {
    Parser::new(0)
        .parse_all(component)
        .map_while(Result::ok)
        .any(|payload| matches!(payload, Payload::CustomSection(section) if section.name() == name))
}
