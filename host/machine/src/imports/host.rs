//! Implements `quorate:machine/host`: group identity, logging, events, random numbers, proposals and timers.

use super::{copy_bytes, copy_to_arena, length};
use crate::{
    check::HOST,
    fuel,
    state::{HostState, Phase},
};
use quorate_replica::ports::{Event, GroupLimits, LogLevel};
use std::sync::Arc;
use wasmtime::{
    Result, StoreContextMut,
    component::{ComponentType, Lift, Linker, Lower, WasmList, WasmStr},
};

#[derive(Clone, ComponentType, Lower)]
#[component(record)]
struct Group {
    id: u64,
    name: String,
}

// Only wasmtime constructs the variants, from their discriminants.
#[allow(dead_code)]
#[derive(Clone, Copy, ComponentType, Lift)]
#[component(enum)]
#[repr(u8)]
enum Level {
    #[component(name = "trace")]
    Trace,
    #[component(name = "debug")]
    Debug,
    #[component(name = "info")]
    Info,
    #[component(name = "warn")]
    Warn,
    #[component(name = "error")]
    Error,
}

impl From<Level> for LogLevel {
    fn from(level: Level) -> Self {
        match level {
            Level::Trace => Self::Trace,
            Level::Debug => Self::Debug,
            Level::Info => Self::Info,
            Level::Warn => Self::Warn,
            Level::Error => Self::Error,
        }
    }
}

type Context<'a> = StoreContextMut<'a, HostState>;

pub(super) fn add_to_linker(linker: &mut Linker<HostState>) -> Result<()> {
    let mut instance = linker.instance(&HOST.full_name())?;
    instance.func_wrap("group", |context, (): ()| group(context))?;
    instance.func_wrap("log", |context, (level, message): (Level, WasmStr)| log(context, level, &message))?;
    instance.func_wrap("emit", |context, (topic, payload): (WasmStr, WasmList<u8>)| {
        emit(context, &topic, &payload)
    })?;
    instance.func_wrap("random", |context, (): ()| random(context))?;
    instance.func_wrap("propose", |context, (command,): (WasmList<u8>,)| propose(context, &command))?;
    instance.func_wrap("set-timer", |context, (id, at_ms): (u64, u64)| {
        change_timer(context, "host.set-timer", id, Some(at_ms))
    })?;
    instance.func_wrap("cancel-timer", |context, (id,): (u64,)| {
        change_timer(context, "host.cancel-timer", id, None)
    })
}

fn group(mut context: Context<'_>) -> Result<(Group,)> {
    let group = context.data_mut().read_group().clone();
    let name = group.name.to_string();
    fuel::charge(&mut context, fuel::CALL + fuel::bytes(name.len()))?;
    Ok((Group { id: group.id.0, name },))
}

fn log(mut context: Context<'_>, level: Level, message: &WasmStr) -> Result<()> {
    let message = message.to_str(&context)?;
    let limits = context.data().limits.clone();
    let bytes_max = usize::try_from(limits.log_line_bytes_max).unwrap_or(usize::MAX);
    let (bytes, start) = (message.len(), message[..message.floor_char_boundary(bytes_max)].to_owned());
    drop(message);
    fuel::charge(&mut context, fuel::CALL + fuel::EFFECT + fuel::bytes(bytes))?;
    context.data_mut().log.push(level.into(), &start, &limits);
    Ok(())
}

fn emit(mut context: Context<'_>, topic: &WasmStr, payload: &WasmList<u8>) -> Result<()> {
    if !matches!(context.data().phase, Phase::Apply | Phase::Answer) {
        return Err(context.data_mut().not_allowed("host.emit", "only in apply"));
    }
    let topic = topic.to_str(&context)?;
    let cached_topic = context.data().last_topic.as_ref().filter(|last| ***last == *topic);
    let topic = cached_topic.map_or_else(|| Arc::from(topic.as_ref()), Arc::clone);
    let bytes = topic.len().saturating_add(payload.len());
    fuel::charge(&mut context, fuel::CALL + fuel::EFFECT + fuel::bytes(bytes))?;
    let GroupLimits { event_bytes_max, events_per_command_max, .. } = *context.data().limits;
    context.data_mut().check_size("an event", length(bytes), event_bytes_max, Some("event_bytes_max"))?;
    if length(context.data().events.len()) >= events_per_command_max {
        let message =
            format!("the command emitted more events than the group's limit of {events_per_command_max}");
        return Err(context.data_mut().exceed("events_per_command_max", message));
    }
    let payload = copy_to_arena(&context, payload);
    let state = context.data_mut();
    if state.last_topic.as_ref().is_none_or(|last| !Arc::ptr_eq(last, &topic)) {
        state.last_topic = Some(topic.clone());
    }
    if state.events.is_empty() {
        // Most commands emit a single event, and the events of a whole entry are held in memory together.
        state.events.reserve_exact(1);
    }
    state.events.push(Event { topic, payload });
    Ok(())
}

fn random(mut context: Context<'_>) -> Result<(u64,)> {
    fuel::charge(&mut context, fuel::CALL)?;
    Ok((context.data_mut().next_random(),))
}

fn propose(mut context: Context<'_>, command: &WasmList<u8>) -> Result<()> {
    match context.data().phase {
        Phase::Lifecycle { may_propose: true } => {}
        Phase::Lifecycle { may_propose: false } => {
            return Err(context
                .data_mut()
                .not_allowed("host.propose", "because this replica is not the leader"));
        }
        _ => return Err(context.data_mut().not_allowed("host.propose", "only in a lifecycle callback")),
    }
    fuel::charge(&mut context, fuel::CALL + fuel::EFFECT + fuel::bytes(command.len()))?;
    let limits = context.data().limits.clone();
    let (bytes, max) = (length(command.len()), limits.command_bytes_max);
    context.data_mut().check_size("a proposed command", bytes, max, Some("command_bytes_max"))?;
    if length(context.data().proposals.len()) >= limits.proposals_per_callback_max {
        let message = format!(
            "the callback proposed more commands than the group's limit of {}",
            limits.proposals_per_callback_max
        );
        return Err(context.data_mut().exceed("proposals_per_callback_max", message));
    }
    let command = copy_bytes(&context, command);
    context.data_mut().proposals.push(command);
    Ok(())
}

/// Sets a timer, or cancels it if `at_ms` is `None`. Only the replica knows the pending timers, so it checks
/// their total against the group's limit after the call.
fn change_timer(mut context: Context<'_>, function: &str, id: u64, at_ms: Option<u64>) -> Result<()> {
    if !matches!(context.data().phase, Phase::Apply | Phase::Answer | Phase::Release | Phase::Adopt) {
        return Err(context.data_mut().not_allowed(function, "only in apply and when a timer fires"));
    }
    fuel::charge(&mut context, fuel::CALL + fuel::EFFECT)?;
    context.data_mut().timers.insert(id, at_ms);
    let (changed, max) = (length(context.data().timers.len()), context.data().limits.timers_max);
    if changed > max {
        let message = format!("the command set or canceled more timers than the group's limit of {max}");
        return Err(context.data_mut().exceed("timers_max", message));
    }
    Ok(())
}
