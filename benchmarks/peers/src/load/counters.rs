//! Named counters over HTTP/1.1: the typed templates on Quorate, and `restate/counter.ts` on Restate.
//!
//! A put adds 1 to a counter. Any other operation reads one counter.

use super::{
    Dataset, Operation, Pool,
    direct::{leaders, path},
    generator::Store,
};
use anyhow::Result;
use hyper::{Request, Uri};
use std::sync::Arc;

/// The templates' only query lists counters, so listing a single row substitutes for a point read.
const LIST_ONE: &str = r#"{"method":"list","args":{"limit":1}}"#;

#[derive(Clone)]
pub(super) struct Counters {
    nodes: Arc<[Pool]>,
    /// The Quorate groups, or `None` for Restate.
    groups: Option<Arc<[Group]>>,
    has_idempotency_keys: bool,
}

struct Group {
    /// The leader's index in `Counters::nodes`.
    leader: usize,
    commands: Uri,
    queries: Uri,
}

impl Counters {
    pub(super) fn restate(addresses: &[&str], has_idempotency_keys: bool) -> Self {
        Self { nodes: addresses.iter().copied().map(Pool::new).collect(), groups: None, has_idempotency_keys }
    }

    pub(super) async fn typed(addresses: &[&str], groups: usize, has_idempotency_keys: bool) -> Result<Self> {
        let group = |(number, leader)| {
            Ok(Group { leader, commands: path(number, "commands")?, queries: path(number, "queries")? })
        };
        let groups = leaders(addresses, groups).await?.into_iter().enumerate().map(group);
        let groups = Some(groups.collect::<Result<_>>()?);
        Ok(Self { groups, ..Self::restate(addresses, has_idempotency_keys) })
    }
}

impl Store for Counters {
    async fn execute(&self, caller: usize, operation: Operation, key: usize) -> bool {
        let is_command = operation == Operation::Put;
        let group = self.groups.as_ref().map(|groups| &groups[key % groups.len()]);
        let (mut request, body) = match (group, is_command) {
            (Some(group), true) => (
                Request::post(&group.commands),
                format!(r#"{{"method":"add","args":{{"name":"counter-{key}","amount":1}}}}"#),
            ),
            (Some(group), false) => (Request::post(&group.queries), LIST_ONE.to_owned()),
            (None, true) => {
                (Request::post(format!("/counter/counter-{key}/add")), r#"{"amount":1}"#.to_owned())
            }
            (None, false) => (Request::post(format!("/counter/counter-{key}/get")), "{}".to_owned()),
        };
        if is_command && self.has_idempotency_keys {
            request = request.header("idempotency-key", format!("{:032x}", fastrand::u128(..)));
        }
        // Restate does not tell clients which node leads a key's partition.
        let node = group.map_or(caller % self.nodes.len(), |group| group.leader);
        self.nodes[node].send_json(request, body).await.is_ok()
    }

    fn dataset(&self) -> Dataset {
        Dataset { random_keys: None, ranges: None, value_bytes: 0 }
    }
}
