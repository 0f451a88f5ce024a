//! Tests that the `naming` plugin stays within the default fuel limit when many service instances expire
//! together.

use crate::components::component;
use quorate_replica::{EntryBody, in_memory::InMemoryReplica, ports::Outcome};
use quorate_script::INITIAL_TIME_MS;

const INSTANCES: u16 = 500;

struct Registry {
    replica: InMemoryReplica,
    time_ms: u64,
}

impl Registry {
    fn new() -> Self {
        let subject = component("naming.wasm");
        let replica = InMemoryReplica::open(subject.plugin, subject.digest, subject.limits).unwrap();
        let mut registry = Self { replica, time_ms: INITIAL_TIME_MS };
        registry.apply(r#"{"alive":{"gateway":"g","first":true}}"#.to_owned());
        registry
    }

    /// Appends an entry, and returns the number of plugin calls, all of which must succeed.
    fn append(&mut self, entry: EntryBody) -> usize {
        let calls = self.replica.append(entry).unwrap().commands;
        for call in &calls {
            assert!(
                matches!(&call.outcome, Outcome::Reply(reply) if !reply.starts_with(b"{\"refused")),
                "{:?}",
                call.outcome
            );
        }
        calls.len()
    }

    fn apply(&mut self, command: String) {
        self.append(EntryBody::commands(self.time_ms, vec![bytes::Bytes::from(command)]));
    }

    fn assert_becomes_empty(&mut self) {
        for _ in 0..INSTANCES {
            self.time_ms += 10;
            if self.append(EntryBody::Timers { time_ms: self.time_ms }) == 0 {
                break;
            }
        }
        let query = bytes::Bytes::from(r#"{"instances":{"service":{"name":"a"}}}"#);
        let outcome = self.replica.query(&query).unwrap().outcome;
        assert_eq!(outcome, Outcome::Reply(r#"{"instances":[],"protected":false}"#.into()));
    }
}

/// Returns a service instance whose metadata is expensive to parse.
fn instance(port: u16) -> String {
    let metadata: Vec<String> = (0..300).map(|key| format!(r#""{key}":"""#)).collect();
    format!(r#"{{"ip":"127.0.0.1","port":{port},"metadata":{{{}}}}}"#, metadata.join(","))
}

fn assert_all_expire(instances: impl Iterator<Item = String>) {
    let mut registry = Registry::new();
    for instance in instances {
        registry.apply(format!(
            r#"{{"register":{{"service":{{"name":"a"}},"gateway":"g","instance":{instance}}}}}"#
        ));
    }
    for _ in 0..3 {
        registry.time_ms += 10_000;
        registry.apply(r#"{"alive":{"gateway":"g"}}"#.to_owned());
    }
    registry.assert_becomes_empty();
}

#[test]
fn service_instances_that_miss_heartbeats_at_the_same_time_all_expire() {
    assert_all_expire((0..INSTANCES).map(instance));
    let escapes = r#"\""#.repeat(16_000);
    assert_all_expire(
        (0..60).map(|port| format!(r#"{{"ip":"::1","port":{port},"metadata":{{"k":"{escapes}"}}}}"#)),
    );
}

#[test]
fn closing_many_connections_at_once_removes_all_their_service_instances() {
    let mut registry = Registry::new();
    let mut closes = Vec::new();
    for first in (0..INSTANCES).step_by(20) {
        let instances = (first..first + 20).map(instance).collect::<Vec<_>>().join(",");
        let owner = format!(r#""gateway":"g","connection":{first}"#);
        registry.apply(format!(
            r#"{{"publish":{{{owner},"service":{{"name":"a"}},"instances":[{instances}]}}}}"#
        ));
        closes.push(format!(r#"{{"close":{{{owner}}}}}"#));
    }
    registry.apply(closes.join("\n"));
    registry.assert_becomes_empty();
}
