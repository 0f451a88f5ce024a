//! Groups and tenants that are deleted and re-created under the same name, while their old clients continue.

use crate::{checks::Invariant, cluster::Simulation, planted::Bug};
use quorate_catalog::{AccessChange, AuditRecord, CatalogCommand, Change, Requester};
use quorate_consensus::{Command, RequestId, Ticket};
use quorate_node::applying::Answer;
use quorate_replica::tables::SessionRefusal;
use quorate_types::{GroupId, GroupName, Level, SessionId};
use std::collections::BTreeMap;

/// The share of actions in which a client of a deleted group sends a command, if there is such a client.
const OLD_TICKETS_PER_MILLE: u64 = 200;
/// The share of actions that create, change or delete [`TENANT`].
const TENANT_CHANGES_PER_MILLE: u64 = 20;
const TENANT: &str = "guest";

#[derive(Debug, Default)]
pub(crate) struct Recreation {
    /// The names of deleted groups, which new groups reuse.
    pub(super) deleted: Vec<GroupName>,
    /// The sessions that were opened in a finalized cluster, by the name of their group.
    sessions: BTreeMap<GroupName, Vec<(GroupId, SessionId)>>,
    old_tickets: BTreeMap<RequestId, SessionId>,
}

impl Simulation {
    pub(super) fn remember_session(&mut self, group: GroupId, session: SessionId) {
        let catalog = self.catalog();
        // A group that reuses the name before the upgrade is finalized cannot distinguish the old group's
        // sessions from its own.
        if let Some(record) = catalog.group(group).filter(|_| catalog.level() >= Level::SAFEGUARDS) {
            self.recreation.sessions.entry(record.name.clone()).or_default().push((group, session));
        }
    }

    /// Sends `group` a command with a session ticket from an earlier group of the same name.
    pub(super) fn use_old_session(&mut self, group: GroupId) {
        if !self.random.recreation.chance(OLD_TICKETS_PER_MILLE) {
            return;
        }
        let sessions =
            self.catalog().group(group).and_then(|record| self.recreation.sessions.get(&record.name));
        let picked = sessions.and_then(|sessions| self.random.recreation.pick(sessions));
        let (Some((_, session)), Some(leader)) =
            (picked.filter(|(owner, _)| *owner < group), self.leader_of(group))
        else {
            return;
        };
        let ticket = Some(Ticket { session, sequence: 1, answered_below: 0 });
        let request = self.submit_command(leader, group, Command::ticketed("time", ticket));
        self.recreation.old_tickets.insert(request, session);
    }

    /// Checks the audit log that the tenant's admin sees. Then creates, changes or deletes the tenant.
    pub(super) fn change_tenant(&mut self) {
        if !self.random.recreation.chance(TENANT_CHANGES_PER_MILLE) {
            return;
        }
        let catalog = self.catalog();
        let Some(leader) =
            self.leader_of(GroupId::CATALOG).filter(|_| catalog.level() >= Level::ROLE_CHANGES)
        else {
            return;
        };
        let (view, tenant) = (catalog.tenant_audit_view(TENANT), catalog.access().tenant(TENANT));
        let deletion = catalog.audit().rfind(|record| record.actor == "delete").filter(|_| tenant.is_some());
        if let Some(deletion) = deletion {
            self.coverage.recreated_tenants_audited += 1;
            let is_by_name = self.settings.bug == Some(Bug::AuditByName);
            let is_shown = |record: &&AuditRecord| {
                if is_by_name { record.tenant == TENANT } else { view.is_visible(record) }
            };
            if let Some(record) = catalog.audit().take_while(|record| *record != deletion).find(is_shown) {
                self.checks
                    .violate(Invariant::NothingInherited, format!("the re-created tenant sees {record:?}"));
            }
        }
        let name = TENANT.parse().expect("a valid name");
        let (actor, change) = match tenant {
            None => ("create", AccessChange::CreateTenant { name }),
            Some(tenant) if tenant.shares_plugins => ("delete", AccessChange::DeleteTenant { name }),
            Some(_) => (
                "change",
                AccessChange::ChangeTenant { name, shares_plugins: Some(true), paused: None, quotas: None },
            ),
        };
        let requester = Some(Requester { token: None, operator: None, address: String::new() });
        let command = CatalogCommand { actor: actor.into(), change: Change::Access(change), requester };
        self.submit_command(leader, GroupId::CATALOG, Command::new(command.encode()));
    }

    pub(crate) fn check_old_ticket(&mut self, group: GroupId, request: RequestId, answer: &Answer) {
        let Some(session) = self.recreation.old_tickets.remove(&request) else { return };
        match answer {
            Answer::SessionRefused(SessionRefusal::Unknown { .. }) => self.coverage.old_tickets_refused += 1,
            Answer::OutcomeUnknown => {}
            _ => {
                let description =
                    format!("group {group} answers session {session} of a deleted group with {answer:?}");
                self.checks.violate(Invariant::NothingInherited, description);
            }
        }
    }
}
