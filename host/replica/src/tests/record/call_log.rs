//! Records the calls that plugin instances receive, for the golden tests.

use crate::{
    interception::{CallKind, Interceptor},
    ports::{HostFault, Instance},
};
use quorate_types::Position;
use std::sync::{Arc, Mutex};

/// Records every call into any instance of a plugin, in order.
#[derive(Clone, Default)]
pub(super) struct CallLog(Arc<Mutex<Vec<String>>>);

impl CallLog {
    pub(super) fn take(&self) -> Vec<String> {
        std::mem::take(&mut self.0.lock().expect("the lock is not poisoned"))
    }
}

impl Interceptor for CallLog {
    fn before(
        &self,
        request: CallKind,
        position: Position,
        _instance: &mut dyn Instance,
    ) -> Result<Position, HostFault> {
        let Position { index, ordinal, time_ms } = position;
        let request = format!("{request:?}").to_lowercase();
        self.0
            .lock()
            .expect("the lock is not poisoned")
            .push(format!("{request}@{index}/{ordinal}/{time_ms}"));
        Ok(position)
    }
}
