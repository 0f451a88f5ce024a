//! Groups and tenants that are deleted and re-created under the same name, while their old clients continue.

use crate::{checks::Invariant, cluster::Simulation};
use quorate_consensus::{Command, RequestId, Ticket};
use quorate_node::applying::Answer;
use quorate_replica::ports::SessionRefusal;
use quorate_types::{GroupId, GroupName, Level, SessionId};
use std::collections::BTreeMap;

/// The share of actions in which a client of a deleted group sends a command, if there is such a client.
const OLD_TICKETS_PER_MILLE: u64 = 200;

#[derive(Debug, Default)]
pub(crate) struct Recreation {
    /// The names that the next groups get.
    pub(super) deleted: Vec<GroupName>,
    /// The sessions that were opened in a finalized cluster, by the name of their group.
    sessions: BTreeMap<GroupName, Vec<(GroupId, SessionId)>>,
    old_tickets: BTreeMap<RequestId, SessionId>,
}

impl Simulation {
    pub(super) fn remember_session(&mut self, group: GroupId, session: SessionId) {
        let catalog = self.catalog();
        // A successor that is created before finalization cannot tell the sessions apart.
        if let Some(known) = catalog.group(group).filter(|_| catalog.level() >= Level::SAFEGUARDS) {
            self.recreation.sessions.entry(known.name.clone()).or_default().push((group, session));
        }
    }

    /// Sends `group` a ticket of an earlier group with its name.
    pub(super) fn use_old_session(&mut self, group: GroupId) {
        if !self.random.recreation.chance(OLD_TICKETS_PER_MILLE) {
            return;
        }
        let sessions =
            self.catalog().group(group).and_then(|known| self.recreation.sessions.get(&known.name));
        let picked = sessions.and_then(|sessions| self.random.recreation.pick(sessions));
        let (Some((_, session)), Some(leader)) =
            (picked.filter(|(of, _)| *of < group), self.leader_of(group))
        else {
            return;
        };
        let ticket = Some(Ticket { session, sequence: 1, answered_below: 0 });
        let request = self.tell_about(leader, group, Command::Apply { bytes: "time".into(), ticket });
        self.recreation.old_tickets.insert(request, session);
    }

    pub(crate) fn check_old_ticket(&mut self, group: GroupId, request: RequestId, answer: &Answer) {
        let Some(session) = self.recreation.old_tickets.remove(&request) else { return };
        match answer {
            Answer::SessionRefused(SessionRefusal::Unknown { .. }) => self.coverage.old_tickets_refused += 1,
            Answer::Lost => {}
            _ => {
                let what =
                    format!("group {group} answers session {session} of a deleted group with {answer:?}");
                self.checks.violate(Invariant::NothingInherited, what);
            }
        }
    }
}
