//! Counts the requests of end users against their budgets. One user's queries are costly, and only that user may
//! suffer for it.

use super::users::Login;
use crate::{checks::Invariant, cluster::Simulation, ranges::Reply};
use quorate_consensus::RequestId;
use quorate_node::quotas::{Lane, RequestKind, UserRequest};
use quorate_replica::Command;
use quorate_types::NodeId;

/// The number of the costly user, both as a subscriber and as a client.
pub(super) const COSTLY_USER: usize = 0;

impl Simulation {
    pub(super) fn open_user_request(
        &mut self,
        node: NodeId,
        login: &Login,
        bytes: usize,
    ) -> Option<UserRequest> {
        let now = self.clocks(node).monotonic;
        UserRequest::open(self.running(node)?.quotas.meter.clone(), now, &login.user, bytes as u64).ok()
    }

    /// Returns `None` if the client must retry its command.
    pub(in crate::ranges) fn admit_user_command(
        &mut self,
        node: NodeId,
        user: usize,
        id: RequestId,
        command: &Command,
    ) -> Option<()> {
        let login = Login::new(&self.ranges.catalog, user)?;
        let mut request = self.open_user_request(node, &login, command.size())?;
        let Err(exceeded) = request.try_start(self.clocks(node).monotonic, RequestKind::Command) else {
            self.ranges.live.requests.insert(id, request);
            return Some(());
        };
        // Any user can reach that limit, because attempts that time out count as running for a while.
        if exceeded.quota != "user_concurrent_requests" {
            self.coverage.user_commands_refused += 1;
            if user != COSTLY_USER {
                self.checks.violate(Invariant::BudgetsSeparate, format!("user {user} gets {exceeded:?}"));
            }
        }
        None
    }

    pub(in crate::ranges) fn finish_user_command(&mut self, id: RequestId, reply: &Reply) {
        if let (Some(request), Reply::Outcome(_)) = (self.ranges.live.requests.remove(&id), reply) {
            request.finish();
        }
    }

    pub(super) fn check_lane(&mut self, user: usize, lane: Lane) {
        self.coverage.slow_lane_answers += u64::from(lane == Lane::Slow);
        if lane == Lane::Slow && user != COSTLY_USER {
            self.checks.violate(Invariant::BudgetsSeparate, format!("user {user} is in the slow lane"));
        }
    }
}
