//! Marks a component whose manifest has `retry_timers = true`.

/// An empty custom section: its ID, its size, the length of its name, and the name that hosts look for.
const SECTION: &[u8] = b"\x00\x15\x14quorate:retry-timers";

/// Adds the request that trapped timers be retried.
pub(crate) fn request(component: &mut Vec<u8>) {
    component.extend_from_slice(SECTION);
}
