//! Defines the resource limits of a group, with their defaults and allowed ranges.

use crate::Level;
use std::ops::RangeInclusive;

/// A limit's value is outside its allowed range.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the limit {name} is {value}, and must be from {min} to {max}")]
pub struct LimitError {
    pub name: &'static str,
    /// The requested value.
    pub value: u64,
    /// The lowest allowed value.
    pub min: u64,
    /// The highest allowed value.
    pub max: u64,
}

/// The upper bound of `table_elements_max`. The engine reserves this many elements for each table, so it must
/// be equal on all nodes.
pub const TABLE_ELEMENTS_MAX: u32 = 100_000;
/// The upper bound of `command_bytes_max`. The log and the transport are sized for it.
pub const COMMAND_BYTES_MAX: u32 = 16 << 20;

const KIB: u64 = 1 << 10;
const MIB: u64 = 1 << 20;
const GIB: u64 = 1 << 30;

/// One row of the table in `docs/reference/limits.md`.
#[cfg(test)]
struct LimitRow {
    name: &'static str,
    meaning: &'static str,
    min: u64,
    default: u64,
    max: u64,
}

macro_rules! limits {
    // `$d` is a literal dollar sign, which the nested macro needs.
    (($d:tt) $($(#[doc = $meaning:literal])+ $name:ident: $min:expr, $default:expr, $max:expr;)*) => {
        /// The resources that a group's plugin may use. They are replicated with the group, because outcomes
        /// depend on them.
        #[derive(Clone, Debug, PartialEq, Eq)]
        pub struct GroupLimits {
            $($(#[doc = $meaning])+ pub $name: u64,)*
        }

        #[cfg(test)]
        const ROWS: &[LimitRow] = &[$(LimitRow {
            name: stringify!($name),
            meaning: concat!($($meaning),+).trim_ascii_start(),
            min: $min,
            default: $default,
            max: $max,
        }),*];

        /// Invokes a macro with the comma-separated names of all group limits, so that a conversion to
        /// another format cannot omit any.
        #[macro_export]
        macro_rules! with_group_limits {
            ($d callback:ident) => { $d callback! { $($name),* } };
        }

        impl Default for GroupLimits {
            fn default() -> Self {
                Self { $($name: $default),* }
            }
        }

        impl GroupLimits {
            /// The name and allowed range of every limit.
            pub const BOUNDS: &[(&str, RangeInclusive<u64>)] = &[$((stringify!($name), $min..=$max)),*];

            /// Returns the value of the limit `name`, or `None` if there is no such limit.
            #[must_use]
            pub fn get(&self, name: &str) -> Option<u64> {
                match name {
                    $(stringify!($name) => Some(self.$name),)*
                    _ => None,
                }
            }

            pub(crate) fn get_mut(&mut self, name: &str) -> Option<&mut u64> {
                match name {
                    $(stringify!($name) => Some(&mut self.$name),)*
                    _ => None,
                }
            }

            /// Checks that every limit is within its allowed range.
            pub fn validate(&self) -> Result<(), LimitError> {
                $(if !($min..=$max).contains(&self.$name) {
                    return Err(LimitError {
                        name: stringify!($name), value: self.$name, min: $min, max: $max,
                    });
                })*
                Ok(())
            }
        }
    };
}

limits! {
    ($)
    // name: minimum, default, maximum;
    /// Fuel for one command.
    fuel_per_command: 10_000, 200_000_000, 100_000_000_000;
    /// Fuel for one query.
    fuel_per_query: 10_000, 200_000_000, 100_000_000_000;
    /// Fuel for one lifecycle callback.
    fuel_per_callback: 10_000, 200_000_000, 100_000_000_000;
    /// Fuel for one save or load of a snapshot.
    fuel_per_snapshot: 10_000, 100_000_000_000, 10_000_000_000_000;
    /// Fuel for one migration of the state.
    fuel_per_migration: 10_000, 100_000_000_000, 10_000_000_000_000;
    /// Size of the state that a memory machine writes in one save.
    snapshot_bytes_max: 1, GIB, 64 * GIB;
    /// Total linear memory of an instance.
    memory_bytes_max: 64 * KIB, 256 * MIB, 4 * GIB;
    /// Table elements of an instance.
    table_elements_max: 1, TABLE_ELEMENTS_MAX as u64, TABLE_ELEMENTS_MAX as u64;
    /// Size of one command or query.
    command_bytes_max: 1, MIB, COMMAND_BYTES_MAX as u64;
    /// Size of one reply or rejection.
    reply_bytes_max: 1, 4 * MIB, 16 * MIB;
    /// Size of one event, including its topic and payload.
    event_bytes_max: 1, 64 * KIB, MIB;
    /// Events emitted by one command.
    events_per_command_max: 0, 256, 65_536;
    /// Size of one log line; longer lines are truncated.
    log_line_bytes_max: 0, 4 * KIB, 64 * KIB;
    /// Log lines per call; further lines are dropped.
    log_lines_per_command_max: 0, 64, 4_096;
    /// Size of one store key.
    key_bytes_max: 1, 4 * KIB, 64 * KIB;
    /// Size of one store value.
    value_bytes_max: 1, 4 * MIB, 16 * MIB;
    /// Total size of the keys, values and range bounds in one command's puts and deletes.
    changed_bytes_per_command_max: 1, 16 * MIB, 256 * MIB;
    /// Total size of the replies, rejections, events, log lines and store changes of one log entry; past this
    /// limit, the entry's remaining commands are not run.
    entry_output_bytes_max: 64 * KIB, 64 * MIB, GIB;
    /// Total size of the keys, values and range bounds in one migration's puts and deletes.
    changed_bytes_per_migration_max: 1, 256 * MIB, 4 * GIB;
    /// Bytes that one host call copies out of the plugin.
    host_call_bytes_max: 64 * KIB, 32 * MIB, 512 * MIB;
    /// Commands that one lifecycle callback may propose.
    proposals_per_callback_max: 0, 64, 4_096;
    /// Pending timers, and also the timers that one command may set or cancel.
    timers_max: 0, 256, 4_096;
    /// Minimum delay between a command and a timer that it sets.
    timer_delay_ms_min: 1, 10, 60_000;
    /// Maximum backoff before a trapped timer is retried; 0 disables retries.
    timer_retry_ms_max: 0, 0, 86_400_000;
    /// Concurrently open sessions.
    sessions_max: 0, 1_024, 65_536;
    /// Unacknowledged commands per session, counted from `answered_below`.
    session_commands_max: 1, 256, 4_096;
    /// Size of the cached replies of one session; the last reply may exceed the limit.
    session_reply_bytes_max: 1, 4 * MIB, 64 * MIB;
    /// Size of the cached replies of all sessions; the last reply may exceed the limit.
    sessions_reply_bytes_max: 1, 64 * MIB, GIB;
    /// Maximum session timeout; the minimum timeout is one second.
    session_timeout_ms_max: 1_000, 86_400_000, 2_592_000_000;
    /// Time for which events are retained; 0 disables retention.
    event_retention_ms: 0, 0, 315_360_000_000;
    /// Size of the retained events; beyond it, the oldest acknowledged events are removed early.
    event_retention_bytes_max: KIB, 64 * MIB, 256 * MIB;
    /// Time for which an idempotency key and its outcome are retained.
    idempotency_retention_ms: 1_000, 86_400_000, 2_592_000_000;
    /// Retained idempotency keys.
    idempotency_keys_max: 0, 100_000, 1_000_000;
    /// Size of the retained idempotency keys and their outcomes; the last one may exceed the limit.
    idempotency_bytes_max: 1, 64 * MIB, 256 * MIB;
}

impl GroupLimits {
    /// Returns these limits with the key size, value size and timer count raised to their upper bounds. An
    /// existing state can exceed those three limits, because lowering them removes no data.
    #[must_use]
    pub fn relaxed_for_existing_state(&self) -> Self {
        let mut limits = self.clone();
        for (name, bounds) in Self::BOUNDS.iter().filter(|(name, _)| Self::STATE_LIMITS.contains(name)) {
            limits.get_mut(name).into_iter().for_each(|limit| *limit = *bounds.end());
        }
        limits
    }

    const STATE_LIMITS: [&str; 3] = ["key_bytes_max", "value_bytes_max", "timers_max"];

    /// The default of `timer_retry_ms_max` for a plugin that requests timer retries.
    pub const REQUESTED_TIMER_RETRY_MS: u64 = 60_000;

    /// Returns the protocol version that a node must support to understand the limit `name`.
    #[must_use]
    pub fn required_level(name: &str) -> Level {
        match name {
            "timer_retry_ms_max" => Level::SAFEGUARDS,
            "event_retention_ms"
            | "event_retention_bytes_max"
            | "idempotency_retention_ms"
            | "idempotency_keys_max"
            | "idempotency_bytes_max" => Level::RETENTION,
            _ => Level::FIRST,
        }
    }

    /// Returns the protocol version that a node must support to understand every limit that differs from its
    /// default.
    #[must_use]
    pub fn level(&self) -> Level {
        let defaults = Self::default();
        let changed = Self::BOUNDS.iter().filter(|(name, _)| self.get(name) != defaults.get(name));
        changed.map(|(name, _)| Self::required_level(name)).fold(Level::FIRST, Level::max)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{env, fs, path::Path};

    const TABLE_HEAD: &str =
        "| Name | Description | Default | Minimum | Maximum |\n| --- | --- | ---: | ---: | ---: |\n";

    fn with_separators(number: u64) -> String {
        match number {
            0..1_000 => number.to_string(),
            _ => format!("{},{:03}", with_separators(number / 1_000), number % 1_000),
        }
    }

    /// Formats a limit's value for the documentation, such as `4 MiB` or `60,000`.
    fn format_value(name: &str, number: u64) -> String {
        let units = [(GIB, "GiB"), (MIB, "MiB"), (KIB, "KiB")];
        let unit = units.into_iter().find(|(size, _)| number >= *size && number.is_multiple_of(*size));
        match unit.filter(|_| name.contains("bytes")) {
            Some((size, unit)) => format!("{} {unit}", number / size),
            None => with_separators(number),
        }
    }

    fn format_row(LimitRow { name, meaning, min, default, max }: &LimitRow) -> String {
        let meaning = meaning.trim_end_matches('.');
        let [default, min, max] = [default, min, max].map(|number| format_value(name, *number));
        format!("| `{name}` | {meaning} | {default} | {min} | {max} |\n")
    }

    #[test]
    fn generated_page_lists_every_limit() {
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/reference/limits.md");
        let page = fs::read_to_string(&path).expect("the page exists");
        let (before, rest) = page.split_once(TABLE_HEAD).expect("the page has the table");
        let after = rest.split_once("\n\n").map_or("", |(_, after)| after);
        let rows: String = ROWS.iter().map(format_row).collect();
        let expected = format!("{before}{TABLE_HEAD}{rows}\n{after}");
        if env::var_os("QUORATE_WRITE_DOCS").is_some() {
            fs::write(&path, &expected).expect("the page can be written");
        } else {
            assert!(
                page == expected,
                "{} is outdated; regenerate it with QUORATE_WRITE_DOCS=1 cargo test -p quorate-types",
                path.display()
            );
        }
    }

    #[test]
    fn defaults_are_valid() {
        assert_eq!(GroupLimits::default().validate(), Ok(()));
    }

    #[test]
    fn out_of_range_limit_is_named_in_the_error() {
        let limits = GroupLimits { memory_bytes_max: 5 * GIB, ..GroupLimits::default() };
        let error = limits.validate().expect_err("more than a component can address");
        assert_eq!((error.name, error.value, error.max), ("memory_bytes_max", 5 * GIB, 4 * GIB));
        let elements = u64::from(TABLE_ELEMENTS_MAX);
        let limits = GroupLimits { table_elements_max: elements + 1, ..GroupLimits::default() };
        let error = limits.validate().expect_err("more than the engine reserves");
        assert_eq!((error.name, error.max), ("table_elements_max", elements));
        let limits = GroupLimits { fuel_per_command: 0, ..GroupLimits::default() };
        assert_eq!(limits.validate().expect_err("no fuel at all").name, "fuel_per_command");
    }
}
