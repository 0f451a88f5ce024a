//! Marks a component whose manifest has `retry_timers = true`.

/// An empty custom section: its ID, its size, the length of its name, and the name that hosts look for.
const SECTION: &[u8] = b"\x00\x15\x14quorate:retry-timers";

/// Appends the custom section that asks the host to retry trapped timers.
pub(crate) fn append_section(component: &mut Vec<u8>) {
    component.extend_from_slice(SECTION);
}
