//! Calls a plugin's `quorate:machine/lifecycle` callbacks.

use super::{CallOptions, Subject, WasmInstance};
use crate::{outcome::WatchdogAction, state::Phase};
use quorate_replica::ports::{Callback, HostFault, LifecycleEvent, StoreView, Trap};
use quorate_types::{MemberRole, Position};
use std::{mem, sync::Arc};

impl WasmInstance {
    /// Runs the callback for a lifecycle event. A callback that traps proposes nothing.
    pub(super) fn notify(
        &mut self,
        position: Position,
        event: &LifecycleEvent,
        store: Arc<dyn StoreView>,
    ) -> Result<Callback, HostFault> {
        self.attach_store_view(store);
        let result = self.invoke_callback(position, event);
        let state = self.sandbox.store.data_mut();
        state.store = None;
        let failure = result?.err();
        let proposals = mem::take(&mut state.proposals);
        Ok(Callback {
            proposals: if failure.is_none() { proposals } else { Vec::new() },
            logs: state.take_logs(),
            failure,
        })
    }

    fn invoke_callback(
        &mut self,
        position: Position,
        event: &LifecycleEvent,
    ) -> Result<Result<(), Trap>, HostFault> {
        let plugin = self.plugin.clone();
        let Some(exports) = plugin.exports.lifecycle.as_ref() else { return Ok(Ok(())) };
        // Leaders and followers are both notified of membership changes. The replica drops a follower's
        // proposals.
        let may_propose = matches!(
            event,
            LifecycleEvent::LeaderStart { .. } | LifecycleEvent::ConfigurationCommitted { .. }
        );
        let options = CallOptions {
            subject: Subject::Other,
            phase: Phase::Lifecycle { may_propose },
            position,
            fuel: self.sandbox.store.data().limits.fuel_per_callback,
            ticks: plugin.config.lifecycle_ticks_max,
            watchdog: WatchdogAction::Trap,
        };
        let result = match event {
            LifecycleEvent::LeaderStart { term } => {
                self.call::<_, ()>(&exports.leader_start, (*term,), &options)
            }
            LifecycleEvent::LeaderStop { term } => self.call(&exports.leader_stop, (*term,), &options),
            LifecycleEvent::StartFollowing { leader, term } => {
                self.call(&exports.start_following, (leader.0, *term), &options)
            }
            LifecycleEvent::StopFollowing { leader, term } => {
                self.call(&exports.stop_following, (leader.0, *term), &options)
            }
            LifecycleEvent::ConfigurationCommitted { index, members } => {
                let members_with_role = |role| -> Vec<u64> {
                    members
                        .iter()
                        .filter(|member| member.role == role)
                        .map(|member| member.replica.0)
                        .collect()
                };
                let parameters =
                    (*index, members_with_role(MemberRole::Voter), members_with_role(MemberRole::Learner));
                self.call(&exports.configuration_committed, parameters, &options)
            }
            LifecycleEvent::Error { message } => self.call(&exports.error, (message.as_str(),), &options),
            LifecycleEvent::Shutdown => self.call(&exports.shutdown, (), &options),
        };
        Ok(result?.map(|((), _)| ()).map_err(|trap| self.explain(trap, &[])))
    }
}
