//! Implements `quorate:machine/store-text`, which spares an interpreted plugin the conversion and checking of text.

#[cfg(any(test, fuzzing))]
pub mod fuzz;
mod row;
mod shape;

use super::{
    copy_to_arena,
    store::{self, Context, GuestBytes},
};
use crate::{check::STORE_TEXT, fuel, state::HostState};
use bytes::Bytes;
use quorate_replica::{
    Overlay,
    ports::{KeyRange, SCAN_BYTES_MAX, ScanRange, TrapKind},
};
use shape::Shape;
use wasmtime::{
    Result,
    component::{ComponentType, Linker, Lower, WasmStr},
};

/// A page ends before the row with which its values would exceed this size.
const PAGE_VALUE_BYTES_MAX: usize = 64 * 1024;

#[derive(ComponentType, Lower)]
#[component(record)]
struct Page {
    rows: String,
    next: Option<Vec<u8>>,
}

/// The parameters of `scan`.
type Scan = (GuestBytes, GuestBytes, u32, bool, u32, WasmStr);

pub(super) fn add_to_linker(linker: &mut Linker<HostState>) -> Result<()> {
    let mut instance = linker.instance(&STORE_TEXT.full_name())?;
    instance.func_wrap("get", |mut context, (key,): (GuestBytes,)| {
        Ok((store::read(&mut context, "store-text.get", &key)?.map(|value| text_or_empty(&value)),))
    })?;
    instance.func_wrap("put", |context, (key, value): (GuestBytes, WasmStr)| put(context, &key, &value))?;
    instance.func_wrap("scan", |mut context, parameters: Scan| Ok((scan(&mut context, &parameters)?,)))?;
    instance.func_wrap("encode", |mut context, (text,): (WasmStr,)| {
        let bytes = text.to_str(&context)?.len();
        fuel::charge(&mut context, fuel::CALL + fuel::bytes(bytes.saturating_mul(2)))?;
        Ok((text.to_str(&context)?.into_owned().into_bytes(),))
    })?;
    instance.func_wrap("decode", |mut context, (bytes,): (GuestBytes,)| {
        fuel::charge(&mut context, fuel::CALL + fuel::bytes(bytes.len().saturating_mul(2)))?;
        Ok((text_or_empty(bytes.as_le_slice(&context)),))
    })
}

fn text_or_empty(bytes: &[u8]) -> String {
    str::from_utf8(bytes).unwrap_or_default().to_owned()
}

fn put(mut context: Context<'_>, key: &GuestBytes, value: &WasmStr) -> Result<()> {
    let bytes = key.len().saturating_add(value.to_str(&context)?.len());
    store::charge_write(&mut context, bytes)?;
    let value = context.data().arena.copy(value.to_str(&context)?.as_bytes());
    let key = copy_to_arena(&context, key);
    store::trace_write(&mut context, &key, value.len());
    store::write(context, "store-text.put", |store| store.put(key, value))
}

fn scan(
    context: &mut Context<'_>,
    (start, end, limit, reverse, prefix_bytes, shape): &Scan,
) -> Result<Option<Page>> {
    let shape_bytes = shape.to_str(&*context)?.len();
    fuel::charge(&mut *context, fuel::checked_bytes(shape_bytes))?;
    let text = shape.to_str(&*context)?.into_owned();
    let shape = Shape::parse(&text).map_err(|problem| {
        context.data_mut().trap(TrapKind::NotAllowed, format!("store-text.scan: {problem}"))
    })?;
    let keys = store::read_range(context, fuel::STORE_READ, start, Some(end))?;
    let (pairs, has_more) = read_page(context, keys, (*limit as usize).max(1), *reverse)?;

    let mut rows = vec![b'['];
    for (key, value) in &pairs {
        fuel::charge(&mut *context, fuel::bytes(shape_bytes) + fuel::checked_bytes(key.len() + value.len()))?;
        if rows.len() > 1 {
            rows.push(b',');
        }
        let parts = key.get(*prefix_bytes as usize..);
        if parts.and_then(|parts| row::append(&mut rows, parts, value, &shape)).is_none() {
            return Ok(None);
        }
    }
    rows.push(b']');
    fuel::charge(&mut *context, fuel::bytes(rows.len()))?;
    let next = pairs.last().filter(|_| has_more).map(|(key, _)| key.to_vec());
    Ok(String::from_utf8(rows).ok().map(|rows| Page { rows, next }))
}

/// Returns the pairs of a page, and whether more follow.
fn read_page(
    context: &mut Context<'_>,
    keys: KeyRange,
    limit: usize,
    reverse: bool,
) -> Result<(Vec<(Bytes, Bytes)>, bool)> {
    let (mut page, mut value_bytes) = (Vec::new(), 0);
    let mut range = ScanRange { keys, limit: 0, bytes_max: SCAN_BYTES_MAX, reverse };
    loop {
        // A scan can end early at its own size limit, so only an empty one shows that the range has ended.
        range.limit = (limit - page.len()).saturating_add(1);
        let scan = if page.is_empty() { Overlay::scan } else { Overlay::continue_scan };
        let pairs = store::read_pairs(context, "store-text.scan", &range, scan)?;
        let Some((last, _)) = pairs.last() else { return Ok((page, false)) };
        if reverse {
            range.keys.end = Some(last.clone());
        } else {
            range.keys.start = [&last[..], &[0]].concat().into();
        }
        for (key, value) in pairs {
            value_bytes += value.len();
            if page.len() == limit || !page.is_empty() && value_bytes > PAGE_VALUE_BYTES_MAX {
                return Ok((page, true));
            }
            page.push((key, value));
        }
        fuel::charge(&mut *context, fuel::STORE_READ)?;
    }
}
