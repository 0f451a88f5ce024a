//! Describes the table that receives the rows, and checks each row against it.

use crate::{InputError, Options, Problem, columns::Parts};
use quorate_schema::{Description, Shape, Table, Type, fit::Fit, naming::printable};
use quorate_types::decode_hex;
use serde_json::Value;

/// The limit of a typed plugin's routing key, and of a key of `kv`.
const ROUTING_KEY_BYTES_MAX: usize = 1024;
const KV_VALUE_BYTES_MAX: usize = 1 << 20;
/// A request nests at most 64 levels, and the command takes four of them.
const LEVELS_MAX: usize = 60;
/// A lower deadline is probably in seconds, or stands for none. The key would expire at once.
const DEADLINE_MS_MIN: u64 = 100_000_000_000;
/// Bounds the work of checking one row.
const STEPS_MAX: usize = 10_000_000;

/// The table that receives the rows.
#[derive(Clone, Debug)]
pub struct Target {
    pub(crate) description: Description,
    pub(crate) table: Table,
    pub(crate) kind: Kind,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// A typed plugin whose rows belong to routing keys.
    Routed,
    /// A typed plugin without routing keys. If its group is sharded, a row's routing key only selects its range.
    Unrouted {
        is_sharded: bool,
    },
    Pairs,
    Sequences,
}

/// The parsed parts of a row that fits its table.
pub(crate) struct Checked {
    pub(crate) routing_key: Vec<u8>,
    pub(crate) key: Value,
    pub(crate) value: Value,
    /// For `kv`: the words that follow the key.
    pub(crate) words: Vec<Vec<u8>>,
}

impl Target {
    /// Returns `None` if the plugin has no such table.
    #[must_use]
    pub fn typed(description: Description, table: &str, is_sharded: bool) -> Option<Self> {
        let table = description.tables.iter().find(|declared| declared.name == table)?.clone();
        let kind = if description.is_routed() { Kind::Routed } else { Kind::Unrouted { is_sharded } };
        Some(Self { description, table, kind })
    }

    /// Returns `None` if `kv` has no such table.
    #[must_use]
    pub fn kv(table: &str) -> Option<Self> {
        let (kind, row) = match table {
            "pairs" => (Kind::Pairs, Shape::Text),
            "sequences" => (Kind::Sequences, Shape::Uint64),
            _ => return None,
        };
        let table =
            Table { name: table.to_owned(), key: Shape::Text.into(), row: row.into(), indexes: Vec::new() };
        Some(Self { description: Description::default(), table, kind })
    }

    pub(crate) fn is_kv(&self) -> bool {
        matches!(self.kind, Kind::Pairs | Kind::Sequences)
    }

    pub(crate) fn needs_routing_key(&self) -> bool {
        matches!(self.kind, Kind::Routed | Kind::Unrouted { is_sharded: true })
    }

    pub(crate) fn check_options(&self, options: &Options) -> Result<(), InputError> {
        if !self.needs_routing_key() && (options.routing_key.is_some() || options.routing_column.is_some()) {
            let cause = "the rows of this table have no routing key of their own";
            return Err(InputError::new(cause, "omit --key and --routing-column"));
        }
        Ok(())
    }

    /// A problem names a part of the row, such as `key` or `value.total`.
    pub(crate) fn check(&self, parts: &Parts, options: &Options) -> Result<Checked, Problem> {
        let (key, value) = (parse("key", &parts.key)?, parse("value", &parts.value)?);
        let mut words = Vec::new();
        let routing_key = if self.is_kv() {
            words.push(if self.kind == Kind::Pairs {
                kv_value(&value)?
            } else {
                self.fit("value", &self.table.row, &value)?;
                value.as_str().map_or_else(|| value.to_string(), str::to_owned).into()
            });
            if let Some(json) = parts.expires_ms.as_ref().filter(|json| *json != "null") {
                self.fit("expires_ms", &Shape::Uint64.into(), &parse("expires_ms", json)?)?;
                let digits = json.trim_matches('"');
                if digits.parse().is_ok_and(|ms: u64| ms < DEADLINE_MS_MIN) {
                    let message =
                        "is before 1974; use Unix milliseconds, or leave it out for a key that never expires";
                    return Err(Problem::new("expires_ms", message));
                }
                words.push(digits.into());
            }
            bytes("key", &key)?
        } else {
            self.fit("key", &self.table.key, &key)?;
            self.fit("value", &self.table.row, &value)?;
            self.routing_key(parts, options)?
        };
        if routing_key.len() > ROUTING_KEY_BYTES_MAX {
            let field = if self.is_kv() { "key" } else { "routing_key" };
            return Err(Problem::new(field, format!("has more than {ROUTING_KEY_BYTES_MAX} bytes")));
        }
        Ok(Checked { routing_key, key, value, words })
    }

    fn routing_key(&self, parts: &Parts, options: &Options) -> Result<Vec<u8>, Problem> {
        const FIELD: &str = "routing_key";
        let own = parts.routing_key.as_ref().map(|json| bytes(FIELD, &parse(FIELD, json)?)).transpose()?;
        let key = match (own.filter(|own| !own.is_empty()), &options.routing_key) {
            (Some(own), Some(common)) if own != *common => {
                return Err(Problem::new(FIELD, "differs from --key"));
            }
            (Some(_), _) if !self.needs_routing_key() => {
                return Err(Problem::new(FIELD, "is not empty, but the plugin has no routing keys"));
            }
            (own, common) => own.or_else(|| common.clone()).unwrap_or_default(),
        };
        if key.is_empty() && options.routing_column.is_some() {
            return Err(Problem::new(FIELD, "is empty"));
        }
        if self.kind == Kind::Routed {
            let text = str::from_utf8(&key).map_err(|_| Problem::new(FIELD, "is not text"))?;
            self.check_reachable(FIELD, text)?;
        }
        Ok(key)
    }

    /// Fails if no method can reach a row with this routing key.
    fn check_reachable(&self, field: &str, key: &str) -> Result<(), Problem> {
        if key.is_empty() {
            let problem = Problem::new(field, "is empty, but every method has a routing key");
            return if self.description.has_unrouted_method() { Ok(()) } else { Err(problem) };
        }
        let (value, mut first_problem) = (Value::from(key), None);
        for method in &self.description.methods {
            let argument = method
                .routing_key
                .as_ref()
                .and_then(|name| self.description.record(&method.args)?.field(name));
            match argument.map(|argument| self.fit(field, &argument.ty, &value)) {
                Some(Ok(())) => return Ok(()),
                Some(Err(problem)) => first_problem = first_problem.or(Some(problem)),
                None if method.route_by_caller => return Ok(()),
                None => {}
            }
        }
        first_problem.map_or(Ok(()), Err)
    }

    fn fit(&self, part: &str, ty: &Type, value: &Value) -> Result<(), Problem> {
        let field = |path: &str| format!("{part}{path}");
        match Fit::new(&self.description, STEPS_MAX).check(ty, value) {
            Ok(unknown) => unknown
                .first()
                .map_or(Ok(()), |path| Err(unknown_field(field(path), path.matches(['.', '[']).count() > 1))),
            Err(misfit) => Err(Problem::new(field(&misfit.path), misfit.message)),
        }
    }
}

impl Problem {
    /// Replaces a path in the row's parts, such as `key[1]` or `value.total`, with the name of its column.
    pub(crate) fn in_columns(self, options: &Options) -> Self {
        let keys = &options.key_columns;
        let tuple_part =
            |path: &str| keys.get(path.strip_prefix('[')?.strip_suffix(']')?.parse::<usize>().ok()?);
        let column = match self.field.strip_prefix("key").filter(|_| !keys.is_empty()) {
            Some(path) if keys.len() > 1 => tuple_part(path).cloned().or_else(|| Some(keys.join(", "))),
            Some(path) => Some(format!("{}{path}", keys[0])),
            None => options.routing_column.clone().filter(|_| self.field == "routing_key"),
        };
        let field = column.as_deref().or(self.field.strip_prefix("value.")).unwrap_or(&self.field);
        Self::new(printable(field), self.message)
    }
}

pub(crate) fn unknown_field(field: String, is_nested: bool) -> Problem {
    let remedy = if is_nested { "remove it" } else { "rename it, or leave it out with --skip" };
    Problem::new(field, format!("is not a field of the table; {remedy}"))
}

fn kv_value(value: &Value) -> Result<Vec<u8>, Problem> {
    let value = bytes("value", value)?;
    if value.len() > KV_VALUE_BYTES_MAX {
        return Err(Problem::new(
            "value",
            format!("has more than {KV_VALUE_BYTES_MAX} bytes, the limit of kv"),
        ));
    }
    Ok(value)
}

fn parse(field: &str, json: &str) -> Result<Value, Problem> {
    match serde_json::from_str(json) {
        Ok(value) if levels(&value) <= LEVELS_MAX => Ok(value),
        Ok(_) => Err(Problem::new(field, format!("nests more than {LEVELS_MAX} arrays and objects"))),
        Err(error) => Err(Problem::new(field, format!("is not valid JSON: {error}"))),
    }
}

fn levels(value: &Value) -> usize {
    match value {
        Value::Array(items) => 1 + items.iter().map(levels).max().unwrap_or(0),
        Value::Object(fields) => 1 + fields.values().map(levels).max().unwrap_or(0),
        _ => 0,
    }
}

/// Reads bytes as `quorate table export` writes them.
fn bytes(field: &str, value: &Value) -> Result<Vec<u8>, Problem> {
    let bytes = match value {
        Value::String(text) => Some(text.clone().into()),
        Value::Object(fields) if fields.len() == 1 => {
            value["hex"].as_str().and_then(|digits| decode_hex(digits).ok()).map(Into::into)
        }
        _ => None,
    };
    bytes.ok_or_else(|| Problem::new(field, r#"is neither a string nor {"hex": DIGITS}"#))
}
