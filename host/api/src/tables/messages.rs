//! Converts between the messages of the `Tables` service and the types of `quorate_schema::browse`.

use crate::{ApiError, validate};
use quorate_proto::v1;
use quorate_schema::browse::{IndexStatus, Row, Selection, TableStatus};
use quorate_types::ROUTING_KEY_BYTES_MAX;

/// The maximum length of a key, prefix or bound in a request.
const KEY_TEXT_BYTES_MAX: usize = 16 * 1024;

pub(super) fn selection(request: &v1::ScanTableRequest) -> Result<Selection, ApiError> {
    let key = |field: &'static str, text: &Option<String>| {
        check_length(field, text.as_ref().map_or(0, String::len), KEY_TEXT_BYTES_MAX).map(|()| text.clone())
    };
    let routing_key = request.routing_key.as_deref();
    check_length("routing_key", routing_key.map_or(0, <[u8]>::len), ROUTING_KEY_BYTES_MAX)?;
    Ok(Selection {
        table: request.table.clone(),
        index: request.index.clone(),
        violations: request.violations,
        routing_key: routing_key.map(<[u8]>::to_vec),
        key: key("key", &request.key)?,
        prefix: key("prefix", &request.prefix)?,
        gt: key("gt", &request.gt)?,
        gte: key("gte", &request.gte)?,
        lt: key("lt", &request.lt)?,
        lte: key("lte", &request.lte)?,
        reverse: request.reverse,
    })
}

fn check_length(field: &'static str, bytes: usize, bytes_max: usize) -> Result<(), ApiError> {
    if bytes > bytes_max {
        return Err(validate::invalid(field, format!("must have at most {bytes_max} bytes, got {bytes}")));
    }
    Ok(())
}

pub(super) fn table(table: TableStatus) -> v1::Table {
    let TableStatus { name, key_type, row_type, indexes } = table;
    v1::Table { name, key_type, row_type, indexes: indexes.into_iter().map(index).collect() }
}

fn index(index: IndexStatus) -> v1::TableIndex {
    v1::TableIndex {
        name: index.name,
        fields: index.fields,
        unique: index.is_unique,
        building: index.is_building,
        violations: index.violations,
        violations_partial: index.is_count_partial,
    }
}

pub(super) fn row(row: Row) -> v1::TableRow {
    let Row { routing_key, key, value, index_values, expires_ms, error } = row;
    v1::TableRow { routing_key: routing_key.map(Into::into), key, value, index_values, expires_ms, error }
}
