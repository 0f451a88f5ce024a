//! Calls a plugin's `quorate:machine/timers` export.

use super::WasmInstance;
use bytes::Bytes;
use quorate_replica::{
    Overlay,
    ports::{Call, HostFault, Outcome, Trap, TrapKind},
};
use quorate_types::Position;

/// The return type of `fired`: success or a rejection.
type FiredResult = (Result<(), Vec<u8>>,);

impl WasmInstance {
    /// Calls the plugin's `fired` export for the timer `id`.
    pub(super) fn fire_timer(
        &mut self,
        position: Position,
        id: u64,
        store: Overlay,
    ) -> Result<(Call, Overlay), HostFault> {
        let function = self.plugin.exports.fired;
        let function = function
            .ok_or_else(|| HostFault::from_message("a timer fired for a plugin that has no timers"))?;
        let options = self.apply_options(position);
        self.sandbox.store.data_mut().store = Some(store);
        let parameters = (position.index, position.ordinal, position.time_ms, id);
        let result = self.call::<_, FiredResult>(&function, parameters, &options)?;
        let max = self.sandbox.store.data().limits.reply_bytes_max;
        let (outcome, fuel) = match result {
            Ok(((Err(response),), _)) if u64::try_from(response.len()).unwrap_or(u64::MAX) > max => {
                self.sandbox.is_poisoned = true;
                let message =
                    format!("the rejection is {} bytes, but the group's limit is {max}", response.len());
                (Outcome::Trapped(Trap { kind: TrapKind::LimitExceeded, message }), options.fuel)
            }
            Ok(((Ok(()),), fuel)) => (Outcome::Reply(Bytes::new()), fuel),
            Ok(((Err(rejection),), fuel)) => (Outcome::Rejection(rejection.into()), fuel),
            Err(trap) => (Outcome::Trapped(trap), options.fuel),
        };
        let call = self.finish_call(outcome, fuel);
        Ok((call, self.take_overlay()?))
    }
}
