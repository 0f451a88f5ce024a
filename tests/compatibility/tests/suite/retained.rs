//! Checks that the retained events, consumers and idempotency keys of a released store machine survive their
//! move to disk.

use quorate_end_to_end::Output;
use serde_json::Value;

/// A value above the bound of release 0.3.0, for each limit that needs the disk.
const RAISED_LIMITS: [(&str, u64); 3] = [
    ("event_retention_bytes_max", 16 << 30),
    ("idempotency_keys_max", 400_000_000),
    ("idempotency_bytes_max", 256 << 30),
];

/// Runs `quorate` with these arguments.
pub(crate) type Quorate<'a> = &'a dyn Fn(&[&str]) -> Output;

fn run(quorate: Quorate<'_>, line: &str) -> Output {
    quorate(&line.split(' ').chain(["--output=json", "--timeout=2min"]).collect::<Vec<_>>())
}

/// Asserts that an unfinalized cluster refuses each of the higher limits for `group`.
pub(crate) fn assert_raising_is_refused(quorate: Quorate<'_>, group: &str) {
    let lines = RAISED_LIMITS.map(|(name, value)| format!("group set {group} --limit {name}={value}"));
    let others = [
        format!("group keep-events {group} --bytes 1GiB"),
        format!("group fork {group} {group}-copy --limit idempotency_keys_max=1000001"),
    ];
    for line in lines.iter().chain(&others) {
        let output = run(quorate, line);
        assert!(output.code != 0 && output.stderr.contains("NOT_FINALIZED"), "{line}: {output:?}");
    }
}

/// Raises the limits of `group`, which finalization must have left as they were.
pub(crate) fn raise_limits(quorate: Quorate<'_>, group: &str) {
    let limits = || run(quorate, &format!("group describe {group}")).json()["limits"].take();
    assert!(limits()["idempotency_keys_max"].as_u64().is_some_and(|max| max <= 1_000_000));
    let options = RAISED_LIMITS.map(|(name, value)| format!("--limit {name}={value}"));
    let output = run(quorate, &format!("group set {group} {}", options.join(" ")));
    assert_eq!(output.code, 0, "{output:?}");
    let raised = limits();
    assert!(RAISED_LIMITS.iter().all(|(name, value)| raised[*name] == *value), "{raised}");
}

/// The position and the unacknowledged events of a group's only consumer, `billing`.
#[derive(Debug, PartialEq)]
pub(crate) struct Backlog {
    group: &'static str,
    cursor: Value,
    /// The cursor, index, topic and payload of each event.
    events: Vec<[Value; 4]>,
}

impl Backlog {
    /// Reads the backlog, which must have at least two events.
    pub(crate) fn read(quorate: Quorate<'_>, group: &'static str) -> Self {
        let mut consumer = run(quorate, &format!("consumer list {group}")).json()["consumers"][0].take();
        let count = consumer["pending_events"].as_u64().filter(|count| *count >= 2).expect("a backlog");
        let events = watch(quorate, &format!("{group} --consumer billing --count {count}"));
        Self { group, cursor: consumer["cursor"].take(), events }
    }

    /// Asserts that the consumer still has this backlog, and that the first event's cursor resumes with the rest.
    pub(crate) fn assert_unchanged(&self, quorate: Quorate<'_>) {
        assert_eq!(Self::read(quorate, self.group), *self);
        let (cursor, rest) = (self.events[0][0].as_str().expect("a cursor"), &self.events[1..]);
        assert_eq!(watch(quorate, &format!("{} --after {cursor} --count {}", self.group, rest.len())), rest);
    }
}

fn watch(quorate: Quorate<'_>, arguments: &str) -> Vec<[Value; 4]> {
    let output = run(quorate, &format!("watch {arguments} --for 2min"));
    assert_eq!(output.code, 0, "{arguments}: {output:?}");
    let events = output.stdout.lines().map(|line| line.parse::<Value>().expect("JSON"));
    events.map(|event| ["cursor", "index", "topic", "payload"].map(|field| event[field].clone())).collect()
}
