//! Processes raft-rs `Ready`s: turns them into effects that persist, send and apply.

use super::{Replica, ReplicaFault, lease::Lease, snapshots::PendingRestore};
use crate::{
    CommittedEntry, Effect, EntryBody, LogEntry, Persist, RaftMessage, RestoredLog,
    admission::{AppendAllowance, LogProgress},
    log_window::{hard_state, log_entry, read_snapshot},
    message::to_wire,
    peers::Peers,
};
use quorate_types::{GroupId, ReplicaId};
use raft::{
    SnapshotStatus,
    eraftpb::{Entry, Message, MessageType},
};

impl Replica {
    /// Runs the replica until it can make no more progress without the host or without exceeding `allowance`.
    pub(crate) fn advance(
        &mut self,
        mut allowance: AppendAllowance,
        peers: &Peers,
        effects: &mut Vec<Effect>,
    ) -> Result<(), ReplicaFault> {
        let (term, has_leader) = (self.raw_node.raft.term, self.raw_node.raft.leader_id != raft::INVALID_ID);
        if std::mem::take(&mut self.should_campaign) || self.election.is_first_attempt_due(term, has_leader) {
            self.campaign();
        }
        loop {
            self.announce_role(peers, effects);
            let mut progressed = self.append_queued(&mut allowance, peers);
            progressed |= self.leave_joint();
            progressed |= self.try_promote(effects);
            progressed |= self.propose_recovery(peers);
            progressed |= self.request_read_index();
            while self.raw_node.has_ready() {
                self.process_ready(effects)?;
                progressed = true;
            }
            progressed |= self.send_commit_notice();
            progressed |= self.dispatch_committed(peers, effects)?;
            if !progressed {
                break;
            }
        }
        self.cancel_obsolete_snapshots(effects);
        self.report_stall(effects);
        self.request_restore(effects);
        self.send_released_appends(effects);
        self.request_snapshot(effects);
        self.fetch_for_sends(effects);
        self.evict_cached_entries();
        Ok(())
    }

    /// Packs queued proposals into entries and appends them, up to the limit on entries in flight. Commands
    /// wait until there are enough of them, so entries grow with the load.
    fn append_queued(&mut self, allowance: &mut AppendAllowance, peers: &Peers) -> bool {
        if self.proposals.is_empty() {
            return false;
        }
        let mut progressed = false;
        let committed = self.raw_node.raft.raft_log.committed;
        self.proposals.record_commit(committed, self.now);
        let packs_commands = self.proposals.should_pack_commands(&self.config, committed);
        while self.may_append() {
            let time_ms = self.next_timestamp_ms(peers);
            // A session must not expire because its tenant is throttled.
            let is_admitted = *allowance != AppendAllowance::Nothing || self.proposals.has_keep_alive();
            let packed =
                self.proposals.pack(&self.config, time_ms, is_admitted, is_admitted && packs_commands);
            let Some(packed) = packed else { break };
            if *allowance == AppendAllowance::OneEntry && matches!(packed.body, EntryBody::Commands { .. }) {
                *allowance = AppendAllowance::Nothing;
            }
            if !self.append(&packed.body) {
                self.proposals.requeue(packed);
                break;
            }
            let raft = &self.raw_node.raft;
            self.proposals.appended(raft.raft_log.last_index(), raft.term, packed, self.now);
            progressed = true;
        }
        progressed
    }

    /// Appends an entry as the leader. Returns false if Raft refuses it.
    pub(super) fn append(&mut self, body: &EntryBody) -> bool {
        let mut message = Message { from: self.replica.0, ..Message::default() };
        message.set_msg_type(MessageType::MsgPropose);
        message.set_entries(vec![Entry { data: body.encode(), ..Entry::default() }].into());
        self.raw_node.raft.step(message).is_ok()
    }

    fn may_append(&self) -> bool {
        let raft = &self.raw_node.raft;
        self.is_leader()
            && raft.lead_transferee.is_none()
            && self.proposals.in_flight(raft.raft_log.committed) < self.config.inflight_entries_max
    }

    pub(crate) fn log_progress(&self) -> LogProgress {
        let log = &self.raw_node.raft.raft_log;
        let wants_entry = self.may_append() && self.proposals.wants_entry(&self.config, log.committed);
        LogProgress {
            last_index: log.last_index(),
            last_entry_bytes: self.proposals.last_appended_bytes(),
            committed: log.committed,
            wants_entry,
        }
    }

    /// Whether this leader's commit index is recent enough for linearizable reads: it has committed an entry
    /// in its term, and is not recovering a range of a sharded group from quorum loss.
    pub(super) fn may_confirm_reads(&self) -> bool {
        self.raw_node.raft.commit_to_current_term() && !self.is_recovering_range()
    }

    fn request_read_index(&mut self) -> bool {
        if self.is_leader() {
            if !self.may_confirm_reads() {
                return false;
            }
            for message in self.reads.take_held() {
                let _ = self.raw_node.step(message);
            }
        } else if self.raw_node.raft.leader_id == raft::INVALID_ID {
            return false;
        }
        let committed = self.raw_node.raft.raft_log.committed;
        let Some(context) = self.reads.begin_round(committed) else { return false };
        self.raw_node.read_index(context);
        true
    }

    fn process_ready(&mut self, effects: &mut Vec<Effect>) -> Result<(), ReplicaFault> {
        let mut ready = self.raw_node.ready();
        let number = ready.number();
        for state in ready.take_read_states() {
            self.apply_progress.record_read(state.index);
            self.reads.on_read_index(self.group, &state.request_ctx.into(), state.index, effects);
        }
        let restored = if ready.snapshot().is_empty() {
            None
        } else {
            let (point, configuration) = read_snapshot(ready.snapshot())
                .ok_or_else(|| ReplicaFault("received a snapshot without members".to_owned()))?;
            self.check_own_role(&configuration)?;
            self.proposals.take_committed_requests(self.group, point.index, 0, effects);
            self.raw_node.mut_store().restore(point, configuration.clone());
            self.apply_progress.restore(point.index);
            self.on_epoch_committed(configuration.epoch, effects);
            self.configuration = configuration.clone();
            self.pending_restore =
                Some(PendingRestore { point, configuration: configuration.clone(), is_requested: false });
            Some(RestoredLog { truncated: point, configuration })
        };
        let entries: Vec<LogEntry> = ready.take_entries().iter_mut().map(log_entry).collect();
        if let Some(first) = entries.first().map(|entry| entry.index) {
            let term = |index: u64| {
                let offset = usize::try_from(index.checked_sub(first)?).ok()?;
                entries.get(offset).map(|entry| entry.term)
            };
            self.proposals.refuse_overwritten(self.group, first, term, effects);
            self.raw_node.mut_store().append(&entries).map_err(|error| ReplicaFault(error.to_string()))?;
        }
        if let Some(entry) = ready.committed_entries().last() {
            self.apply_progress.committed = entry.index;
        }
        let immediate = ready.take_messages();
        let after_persist = ready.take_persisted_messages();
        let must_persist = ready.must_sync();
        self.raw_node.advance_append_async(ready);

        if must_persist {
            let first = restored.as_ref().map(|log| log.truncated.index);
            let first = first.or_else(|| entries.first().map(|entry| entry.index));
            let (write, hard_state) =
                self.disk.start_write(number, first, hard_state(&self.raw_node.raft.hard_state()));
            effects.push(Effect::Persist(Persist {
                group: self.group,
                sequence: write,
                restored,
                entries,
                hard_state,
            }));
        }
        if let Some(persisted) = self.disk.record_ready(number) {
            self.raw_node.on_persist_ready(persisted);
        }
        immediate.into_iter().for_each(|message| self.disk.hold_for_vote(message));
        after_persist.into_iter().for_each(|message| self.disk.hold(message));
        self.flush_messages(effects);
        Ok(())
    }

    pub(super) fn on_persisted(&mut self, sequence: u64, effects: &mut Vec<Effect>) {
        let persisted = self.disk.on_persisted(sequence);
        self.raw_node.on_persist_ready(persisted);
        self.flush_messages(effects);
    }

    fn flush_messages(&mut self, effects: &mut Vec<Effect>) {
        let messages = self.disk.take_sendable();
        self.decide_to_hibernate();
        for message in messages {
            if let Some(message) = self.filter_for_witness(message) {
                self.send_message(message, effects);
            }
        }
    }

    /// Sends to witnesses the appends that were held back until the data voters had their entries, and that
    /// may now be sent.
    fn send_released_appends(&mut self, effects: &mut Vec<Effect>) {
        for message in self.take_released_appends() {
            self.send_message(message, effects);
        }
    }

    fn send_message(&mut self, mut message: Message, effects: &mut Vec<Effect>) {
        self.check_durable_before_send(&message);
        if matches!(
            message.get_msg_type(),
            MessageType::MsgAppendResponse | MessageType::MsgHeartbeatResponse
        ) {
            message.commit = self.reportable_commit(message.commit);
        }
        let to = ReplicaId(message.to);
        let is_snapshot = message.get_msg_type() == MessageType::MsgSnapshot;
        let (group_ms, wall_ms) = self.times_to_send(message.get_msg_type());
        let applied = self.applied_to_report(message.get_msg_type());
        let node = self.address(to);
        let (timestamp, promise_ms) = match message.get_msg_type() {
            MessageType::MsgHeartbeat => (Lease::heartbeat_timestamp(self.now), 0),
            MessageType::MsgHeartbeatResponse => {
                (self.lease.timestamp_to_echo(message.term), self.promise_ms())
            }
            _ => (0, 0),
        };
        let wire = node.and_then(|node| to_wire(self.group, self.config.node, node, message));
        let epoch = self.configuration.epoch;
        let wire = wire.map(|wire| RaftMessage { epoch, group_ms, wall_ms, applied, ..wire });
        let wire = wire.map(|wire| match timestamp {
            0 => wire,
            _ => {
                let (sleep, index) = self.hibernation_fields();
                RaftMessage { sent_stamp: timestamp, promise_ms, sleep, index, ..wire }
            }
        });
        match (wire, node) {
            (Some(message), Some(_)) if is_snapshot && self.configuration.is_witness(to) => {
                // A witness needs no snapshot data, so the message completes the transfer.
                effects.push(Effect::Send(message));
                self.raw_node.report_snapshot(to.0, SnapshotStatus::Finish);
            }
            (Some(message), Some(node)) if is_snapshot => {
                self.send_snapshot(to, node, message, effects);
            }
            (Some(message), _) => effects.push(Effect::Send(message)),
            // The snapshot cannot be sent, and raft-rs must be notified of the failure.
            (None, _) if is_snapshot => self.raw_node.report_snapshot(to.0, SnapshotStatus::Failure),
            (None, _) => {}
        }
    }

    /// Dispatches committed entries to apply, up to the byte limit. Returns whether it dispatched any.
    fn dispatch_committed(&mut self, peers: &Peers, effects: &mut Vec<Effect>) -> Result<bool, ReplicaFault> {
        self.check_commit();
        if self.pending_restore.is_some() {
            return Ok(false);
        }
        if self.is_witness {
            return self.process_witness_commits(effects);
        }
        if self.apply_progress.dispatched >= self.apply_progress.committed || !self.should_dispatch() {
            return Ok(false);
        }
        let mut entries = Vec::new();
        let mut changes_members = false;
        while self.apply_progress.dispatched < self.apply_progress.committed
            && self.apply_progress.has_capacity(self.config.applying_bytes_max)
        {
            let index = self.apply_progress.dispatched + 1;
            let cached = self.raw_node.store().cached_entry(index).map(|entry| log_entry(&mut entry.clone()));
            let Some(entry) = cached.or_else(|| self.apply_progress.fetched.pop_front()) else {
                self.fetch_to_apply(index, effects);
                break;
            };
            self.check_dispatch(&entry);
            self.apply_progress.record_dispatch(index, entry.data.len());
            let body = EntryBody::decode(&entry.data)
                .map_err(|error| ReplicaFault(format!("entry {index} cannot be applied: {error}")))?;
            if EntryBody::is_withheld(&entry.data) {
                return Err(ReplicaFault(format!(
                    "entry {index} has no content, but this replica is not a witness"
                )));
            }
            if let EntryBody::Configuration(configuration) = &body {
                self.apply_configuration(configuration, effects)?;
                changes_members = true;
            }
            entries.push((CommittedEntry { index, term: entry.term, body }, Vec::new()));
        }
        if entries.is_empty() {
            return Ok(false);
        }
        // For raft-rs, an entry counts as applied once its configuration is in effect. A slow state machine
        // thus does not prevent this replica from campaigning.
        self.raw_node.advance_apply_to(self.apply_progress.dispatched);
        self.raw_node.mut_store().set_dispatched(self.apply_progress.dispatched);
        if changes_members || self.group == GroupId::CATALOG {
            // The commit index is normally persisted lazily and relearned from a leader. But a voter that
            // forgot a membership change would wait for the votes of replicas that may have been destroyed.
            // This includes a voter that has recovered its group, although its configuration does not change
            // here. And a node that restarts without a quorum must still know its newest groups.
            let (sequence, hard_state) =
                self.disk.start_hard_state_write(hard_state(&self.raw_node.raft.hard_state()));
            let (restored, entries, hard_state) = (None, Vec::new(), Some(hard_state));
            effects.push(Effect::Persist(Persist {
                group: self.group,
                sequence,
                restored,
                entries,
                hard_state,
            }));
        }
        // Take the requests from `proposals` only now that nothing can fail. If the replica fails earlier,
        // closing it refuses them.
        for (entry, requests) in &mut entries {
            *requests = self.proposals.take_committed_requests(self.group, entry.index, entry.term, effects);
        }
        if changes_members && self.configuration.member(self.replica).is_none() {
            // This former leader was removed, so it will never learn the outcome of its uncommitted entries.
            let first = self.raw_node.raft.raft_log.committed + 1;
            self.proposals.refuse_overwritten(self.group, first, |_| None, effects);
        }
        effects.push(Effect::Apply { group: self.group, entries });
        self.announce_role(peers, effects);
        Ok(true)
    }

    /// Whether to dispatch committed entries to apply now. There is no batching on the leader (callers are
    /// waiting), in the catalog (nodes act on its entries), or for a membership change.
    fn should_dispatch(&self) -> bool {
        let (applying, log) = (&self.apply_progress, self.raw_node.store());
        self.is_leader()
            || self.group.is_catalog()
            || applying.should_dispatch(self.raw_node.raft.raft_log.last_index())
            || log.configuration_at(applying.dispatched) != log.configuration_at(applying.committed)
    }

    fn fetch_to_apply(&mut self, first: u64, effects: &mut Vec<Effect>) {
        if self.apply_progress.fetching.is_some() {
            return;
        }
        self.apply_progress.fetching = Some(first);
        let last = self.apply_progress.committed.min(self.raw_node.store().first_cached_index() - 1);
        effects.push(Effect::Fetch {
            group: self.group,
            first,
            last,
            bytes_max: self.config.append_bytes_max,
        });
    }

    fn fetch_for_sends(&mut self, effects: &mut Vec<Effect>) {
        if !self.is_leader() {
            self.raw_node.store().clear_waiting_sends();
            return;
        }
        let bytes_max = self.config.append_bytes_max;
        let missing = self.raw_node.store().missing_ranges().into_iter();
        effects.extend(missing.map(|(first, last)| Effect::Fetch {
            group: self.group,
            first,
            last,
            bytes_max,
        }));
    }

    fn evict_cached_entries(&mut self) {
        let persisted = self.raw_node.raft.raft_log.persisted;
        // Entries not yet sent to a follower stay cached, like those not yet dispatched to the state machine.
        // Reading them back from disk would delay replication or applying.
        let dispatched = self.apply_progress.dispatched.min(self.sent_to_all_replicating());
        let (bytes_max, unapplied_max) = (self.config.log_cache_bytes_max, self.config.applying_bytes_max);
        let unneeded = dispatched.min(persisted).min(self.matched_by_all());
        let log = self.raw_node.mut_store();
        log.evict_through(unneeded);
        log.evict(bytes_max, persisted, dispatched, unapplied_max);
    }
}
