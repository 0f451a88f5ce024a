//! Calls a plugin's handlers for timers and for the outcomes of messages.

use super::{CallOptions, Subject, WasmInstance};
use crate::{labels::ScheduledCall, state::Phase};
use bytes::Bytes;
use quorate_replica::{
    MessageAnswer, OutcomeKind, Overlay,
    ports::{Call, HostFault, Outcome},
};
use quorate_types::Position;
use wasmtime::component::{ComponentExportIndex, ComponentNamedList, ComponentType, Lower};

/// The return type of `fired` and `answered`: success or a rejection.
type HandlerResult = (Result<(), Vec<u8>>,);

/// The WIT type `answers.outcome`.
#[derive(Clone, Copy, ComponentType, Lower)]
#[component(enum)]
#[repr(u8)]
enum WitOutcome {
    #[component(name = "unknown")]
    Unknown,
    #[component(name = "reply")]
    Reply,
    #[component(name = "long-reply")]
    LongReply,
    #[component(name = "rejection")]
    Rejection,
    #[component(name = "trapped")]
    Trapped,
    #[component(name = "refused")]
    Refused,
}

impl From<OutcomeKind> for WitOutcome {
    fn from(kind: OutcomeKind) -> Self {
        match kind {
            OutcomeKind::Unknown => Self::Unknown,
            OutcomeKind::Reply => Self::Reply,
            OutcomeKind::LongReply => Self::LongReply,
            OutcomeKind::Rejection => Self::Rejection,
            OutcomeKind::Trapped => Self::Trapped,
            OutcomeKind::Refused => Self::Refused,
        }
    }
}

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
        let options = self.apply_options(Subject::Timer(id), position);
        let parameters = (position.index, position.ordinal, position.time_ms, id);
        self.sandbox.store.data_mut().scheduled =
            self.plugin.config.labels.map(|labels| ScheduledCall::new(labels, id));
        let (mut call, store) = self.call_handler(&function, parameters, &options, store)?;
        call.scheduled_request =
            self.sandbox.store.data_mut().scheduled.take().and_then(|scheduled| scheduled.request);
        Ok((call, store))
    }

    /// Calls the plugin's `answered` export.
    pub(super) fn report_answer(
        &mut self,
        position: Position,
        answer: &MessageAnswer,
        store: Overlay,
    ) -> Result<(Call, Overlay), HostFault> {
        let function = self.plugin.exports.answered;
        let function = function
            .ok_or_else(|| HostFault::from_message("an answer arrived for a plugin without `answers`"))?;
        let options = CallOptions { phase: Phase::Answer, ..self.apply_options(Subject::Other, position) };
        let Position { index, ordinal, time_ms } = position;
        let outcome = WitOutcome::from(answer.kind());
        let parameters =
            (index, ordinal, time_ms, &answer.origin[..], &answer.tag[..], outcome, &answer.payload[..]);
        self.call_handler(&function, parameters, &options, store)
    }

    fn call_handler(
        &mut self,
        function: &ComponentExportIndex,
        parameters: impl ComponentNamedList + Lower,
        options: &CallOptions<'_>,
        store: Overlay,
    ) -> Result<(Call, Overlay), HostFault> {
        self.sandbox.store.data_mut().store = Some(store);
        let result = self.call::<_, HandlerResult>(function, parameters, options)?;
        let max = self.sandbox.store.data().limits.reply_bytes_max;
        let (outcome, fuel) = match result {
            Ok(((Err(response),), _)) if u64::try_from(response.len()).unwrap_or(u64::MAX) > max => {
                (self.oversized("the rejection", response.len(), options), options.fuel)
            }
            Ok(((Ok(()),), fuel)) => (Outcome::Reply(Bytes::new()), fuel),
            Ok(((Err(rejection),), fuel)) => (Outcome::Rejection(rejection.into()), fuel),
            Err(trap) => (Outcome::Trapped(trap), options.fuel),
        };
        let call = self.finish_call(outcome, fuel);
        Ok((call, self.take_overlay()?))
    }
}
