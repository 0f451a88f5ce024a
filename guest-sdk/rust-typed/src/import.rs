//! Runs the command `$import`, which loads rows into a table. `docs/reference/typed.md` specifies it.

use crate::{
    AsKey, Data, Key, Plugin, compact,
    decode::{self, ValidationError},
    definition::Answer,
    index::maintenance::Maintenance,
    layout, raw, table,
    wire::{self, ROUTING_KEY_BYTES_MAX},
};
use serde_json::{Map, Value};

/// The state of one command.
pub(crate) struct Import<'a> {
    store: &'a mut raw::Store,
    maintenance: Maintenance,
    table: &'static str,
    replace: bool,
}

/// What happened to a row, or why it was refused.
type Verdict = Result<&'static str, raw::Rejection>;
/// [`store_row`] for the types of one table.
pub(crate) type StoreRow = fn(&mut Import, &[u8], &Value, &Value) -> Verdict;

pub(crate) fn run<P: Plugin>(host: &raw::Host, store: &mut raw::Store, args: &Value) -> Answer {
    let (Some(name), Some(rows), Some(replace), Some(is_dry_run), Some(4)) = (
        args["table"].as_str(),
        args["rows"].as_array(),
        args["replace"].as_bool(),
        args["dryRun"].as_bool(),
        args.as_object().map(Map::len),
    ) else {
        return Err(ValidationError::new("expected `table`, `rows`, `replace` and `dryRun`").into());
    };
    let table = P::TABLES.iter().find(|table| table.name == name);
    let table = table.ok_or_else(|| ValidationError::new("the plugin has no such table").at("table"))?;
    let is_routed = P::METHODS.iter().any(|method| method.routing_key.is_some() || method.route_by_caller);
    let bounds = host.bounds();
    let mut import = Import { store, maintenance: Maintenance::new(P::INDEXES), table: table.name, replace };
    let mut verdicts = Vec::with_capacity(rows.len());
    for row in rows {
        let (route, key, value) = match row.as_array().map(Vec::as_slice) {
            Some([Value::String(route), key, value]) if route.len() <= ROUTING_KEY_BYTES_MAX => {
                (route, key, value)
            }
            _ => return Err(ValidationError::new("expected [ROUTING_KEY, KEY, ROW]").at("rows").into()),
        };
        let position = host.position_of(route.as_bytes());
        let verdict = if is_routed && !bounds.contains(&position) {
            Ok("elsewhere")
        } else {
            (table.store_row)(&mut import, &position, key, value)
        };
        verdicts.push(match verdict {
            Ok(word) => word.into(),
            Err(rejection) => wire::parse(rejection.as_bytes())?,
        });
    }
    if is_dry_run {
        return Err(wire::rejection("DRY_RUN", "nothing was changed", Some(verdicts.into())));
    }
    Ok(wire::to_bytes(&verdicts.into()).into())
}

pub(crate) fn store_row<K: Key + AsKey<K>, V: Data>(
    import: &mut Import,
    position: &[u8],
    key: &Value,
    value: &Value,
) -> Verdict {
    let key: K = decode::lenient(key).map_err(|error| error.at("key"))?;
    let row: V = decode::lenient(value).map_err(|error| error.at("value"))?;
    let mut stored = layout::table(position, import.table);
    key.push(&mut stored);
    let verdict = match import.store.get(&stored) {
        None => "added",
        Some(old) if is_same(&old, &row) => return Ok("unchanged"),
        Some(_) if import.replace => "replaced",
        Some(_) => return Ok("kept"),
    };
    table::write(import.store, &mut import.maintenance, import.table, &stored, &row)
        .map_err(|error| wire::encode_rejection(&error))?;
    Ok(verdict)
}

/// Compares values rather than text, because an earlier version may have written the stored row.
fn is_same<V: Data>(stored: &[u8], row: &V) -> bool {
    compact::write(row).is_some_and(|json| json == stored)
        || (wire::parse(stored).and_then(|json| decode::row::<V>(&json)))
            .is_ok_and(|old| wire::encode(&old, "row") == wire::encode(row, "row"))
}
