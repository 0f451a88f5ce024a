//! Lets scenarios without faults share one cluster.
//!
//! nextest runs each test in its own process, so one test starts the cluster and runs its module's scenarios in turn.
//! A scenario gets the cluster by shared reference, so it cannot kill or restart a node. It must keep its changes
//! within the tenant `test`.

use crate::{Cluster, wait};
use std::any::type_name_of_val;

impl Cluster {
    /// Runs a scenario, and then deletes its groups and unpublishes its plugins.
    ///
    /// # Panics
    /// If the scenario fails, or its tenant cannot be deleted.
    #[expect(clippy::print_stderr, reason = "names the scenario in the output of a failed test")]
    pub async fn run(&self, scenario: impl AsyncFnOnce(&Self)) {
        eprintln!("---- {}", type_name_of_val(&scenario));
        scenario(self).await;
        self.idle_sessions.clear();
        let timeout = format!("--timeout={}s", wait::WAIT_TIMEOUT.as_secs());
        // Groups can exist without their tenant, but only a created tenant can be deleted.
        for command in
            [&["tenant", "create", "test", &timeout][..], &["tenant", "delete", "test", "--yes", &timeout]]
        {
            let output = self.quorate(command);
            assert_eq!(output.code, 0, "{output:?}");
        }
        for node in self.nodes() {
            wait::until("the tenant's replicas are gone", async || {
                let replicas = self.status(node.id()).await?.replicas;
                let remaining = replicas.iter().find(|replica| replica.group_name.starts_with("test/"));
                remaining.map_or(Ok(()), |replica| Err(format!("{replica:?}")))
            })
            .await;
        }
    }
}
