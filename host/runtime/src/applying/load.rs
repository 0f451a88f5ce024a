//! Estimates the replication load that committed entries put on their tenant.

use quorate_consensus::{Command, EntryBody};
use quorate_node::quotas::Load;
use std::time::Duration;

/// The approximate CPU time to send, acknowledge and sync one entry, on threads that all tenants share.
const ENTRY_COST: Duration = Duration::from_micros(100);
/// The approximate CPU time per command byte, including flushing and compaction.
const BYTE_COST: Duration = Duration::from_nanos(20);

/// Adds the estimated cost of the entries to `load`, and records whether any of them holds a client request.
/// Returns the cost.
pub(super) fn record_load<'a>(load: &Load, entries: impl Iterator<Item = &'a EntryBody>) -> Duration {
    let mut cost = Duration::ZERO;
    for body in entries {
        let commands = match body {
            EntryBody::Commands { commands, .. } => commands.as_slice(),
            _ => &[],
        };
        let requests = commands.iter().filter(|command| !command.is_sign_of_life());
        let bytes = requests.map(Command::size).reduce(usize::saturating_add);
        if bytes.is_some() {
            load.record_request();
        }
        let bytes = u32::try_from(bytes.unwrap_or_default()).unwrap_or(u32::MAX);
        cost += ENTRY_COST + BYTE_COST * bytes;
    }
    load.record_work(cost);
    cost
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_node::quotas::update_throttling;

    /// Returns whether a tenant that commits `entries` within one second is throttled, when another tenant
    /// commits only `other`.
    fn is_throttled(entries: &[EntryBody], other: &EntryBody) -> bool {
        let (busy, light) = (Load::default(), Load::default());
        record_load(&busy, entries.iter());
        record_load(&light, [other].into_iter());
        update_throttling(&[(&busy, 1), (&light, 1)], Duration::ZERO);
        busy.is_throttled()
    }

    #[test]
    fn tenant_with_high_write_volume_is_throttled() {
        assert!(is_throttled(&[commands(10 << 20)], &commands(10)));
        assert!(!is_throttled(&[commands(10 << 10)], &commands(10)), "a small write volume is not throttled");
        assert!(
            !is_throttled(&[commands(10 << 20)], &EntryBody::Empty),
            "the other tenant has no client request to protect"
        );
    }

    #[test]
    fn tenant_with_many_small_entries_is_throttled() {
        let timers = |entries| vec![EntryBody::Timers { time_ms: 0 }; entries];
        assert!(is_throttled(&timers(2_000), &commands(10)));
        assert!(!is_throttled(&timers(200), &commands(10)), "a few entries are not throttled");
    }

    fn commands(bytes: usize) -> EntryBody {
        EntryBody::Commands { time_ms: 0, commands: vec![Command::new(vec![0; bytes])] }
    }
}
