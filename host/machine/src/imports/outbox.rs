//! Implements `quorate:machine/outbox`, which sends messages to other keys and groups.

use super::copy_bytes;
use crate::{
    check::OUTBOX,
    fuel,
    state::{HostState, Phase},
};
use quorate_replica::ports::{SentMessage, TrapKind};
use wasmtime::{
    Result, StoreContextMut,
    component::{Linker, WasmList, WasmStr},
};

type SendParams = (WasmList<u8>, WasmStr, WasmList<u8>, WasmList<u8>, WasmList<u8>);

pub(super) fn add_to_linker(linker: &mut Linker<HostState>) -> Result<()> {
    linker.instance(&OUTBOX.full_name())?.func_wrap("send", send)
}

/// Adds a message to the call's effects. After the call, the replica checks that it owns the origin, that its
/// outbox has space, and that the plugin can receive the answer.
fn send(
    mut context: StoreContextMut<'_, HostState>,
    (origin, to, key, command, tag): SendParams,
) -> Result<()> {
    if context.data().phase != Phase::Apply {
        return Err(context.data_mut().not_allowed("outbox.send", "only in apply and when a timer fires"));
    }
    let lengths = [origin.len(), to.to_str(&context)?.len(), key.len(), command.len(), tag.len()];
    let bytes = lengths.into_iter().fold(0, usize::saturating_add);
    fuel::charge(&mut context, fuel::CALL + fuel::EFFECT + fuel::bytes(bytes))?;
    // The total is checked first, because it bounds the copies below.
    let sent = &context.data().messages;
    let total_bytes = sent.iter().map(SentMessage::size).fold(bytes, usize::saturating_add);
    if let Some(violation) = SentMessage::total_violation(sent.len() + 1, total_bytes) {
        return Err(context.data_mut().trap(TrapKind::LimitExceeded, violation));
    }
    // The outbox outlives the entry, so these buffers must not come from the arena.
    let message = SentMessage {
        origin: copy_bytes(&context, &origin),
        destination: to.to_str(&context)?.into_owned(),
        key: copy_bytes(&context, &key),
        command: copy_bytes(&context, &command),
        tag: copy_bytes(&context, &tag),
    };
    if let Some(violation) = message.violation() {
        return Err(context.data_mut().trap(TrapKind::LimitExceeded, violation));
    }
    context.data_mut().messages.push(message);
    Ok(())
}
