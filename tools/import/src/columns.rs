//! Assigns the columns of CSV, or the members of a JSON object, to the parts of a row.

use crate::{
    Options, Problem, Target,
    target::{Kind, unknown_field},
};
use quorate_schema::{
    Field, Shape, Type,
    naming::{printable, quoted},
};

const KEY: &str = "key";
const VALUE: &str = "value";
const ROUTING_KEY: &str = "routing_key";
const EXPIRES: &str = "expires_ms";

/// The parts of a row, each as JSON text. Text keeps the order of a map, and numbers of any size.
pub(crate) struct Parts {
    pub(crate) routing_key: Option<String>,
    pub(crate) key: String,
    pub(crate) value: String,
    pub(crate) expires_ms: Option<String>,
}

impl Parts {
    pub(crate) fn contains(&self, character: char) -> bool {
        self.routing_key.iter().chain([&self.key, &self.value]).any(|json| json.contains(character))
    }
}

/// What an empty cell means.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Empty {
    /// It is a mistake, as in a key.
    Refused,
    Absent,
    /// It is `null` or empty text, if the type has one of them.
    Value,
}

/// A use of one column.
pub(crate) struct Column {
    pub(crate) index: usize,
    pub(crate) ty: Type,
    pub(crate) empty: Empty,
}

impl Column {
    pub(crate) fn takes_empty_text(&self) -> bool {
        self.empty != Empty::Refused && present(&self.ty).shape == Shape::Text
    }
}

/// Returns a type without `null`.
pub(crate) fn present(ty: &Type) -> &Type {
    match &ty.shape {
        Shape::Nullable(inner) => inner,
        _ => ty,
    }
}

pub(crate) struct Columns {
    routing_key: Option<Column>,
    /// The whole key, or each part of a tuple.
    key: Vec<Column>,
    expires_ms: Option<Column>,
    value: Values,
}

enum Values {
    Whole(Column),
    /// Each with its name as JSON.
    Fields(Vec<(String, Column)>),
}

/// Returns a name without its letter case and punctuation, so that `Customer ID` matches `customerId`.
fn normalized(name: &str) -> String {
    letters(name).collect()
}

pub(crate) fn letters(name: &str) -> impl Iterator<Item = char> {
    name.chars().filter(|character| character.is_alphanumeric()).flat_map(char::to_lowercase)
}

pub(crate) fn is_named(name: &str, wanted: &str) -> bool {
    matches!(find(&[name], wanted), Ok(Some(_)))
}

/// Returns the index of `wanted` in `names`, preferring the exact spelling. Fails if it occurs twice.
pub(crate) fn find(names: &[&str], wanted: &str) -> Result<Option<usize>, Problem> {
    let loose = normalized(wanted);
    let is_exact = names.contains(&wanted);
    let matches =
        |name: &str| if is_exact { name == wanted } else { !loose.is_empty() && normalized(name) == loose };
    let mut found = (0..names.len()).filter(|index| matches(names[*index]));
    match (found.next(), found.next()) {
        (first, None) => Ok(first),
        _ => Err(Problem::new(printable(wanted), "occurs more than once")),
    }
}

/// Returns the names of the key's columns.
pub(crate) fn key_names(options: &Options) -> Vec<&str> {
    if options.key_columns.is_empty() {
        vec![KEY]
    } else {
        options.key_columns.iter().map(|name| &**name).collect()
    }
}

impl Columns {
    /// Fails unless each column has a use or is skipped, and each required part has a column. A column without a
    /// name is left to the caller. If `is_export` is set, a column `value` is the whole row, whatever its fields.
    pub(crate) fn new(
        names: &[&str],
        target: &Target,
        options: &Options,
        is_export: bool,
    ) -> Result<Self, Problem> {
        let skipped = options.skipped.iter().filter_map(|name| find(names, name).transpose());
        let skipped: Vec<_> = skipped.collect::<Result<_, _>>()?;
        let column = |name, ty: Type, empty| {
            Ok(find(names, name)?.filter(|index| !skipped.contains(index)).map(|index| Column {
                index,
                ty,
                empty,
            }))
        };
        let routing_name = options.routing_column.as_deref().unwrap_or(ROUTING_KEY);
        let empty = if target.kind == Kind::Routed { Empty::Refused } else { Empty::Value };
        let routing_key =
            if target.is_kv() { None } else { column(routing_name, Shape::Text.into(), empty)? };
        if target.needs_routing_key() && routing_key.is_none() && options.routing_key.is_none() {
            let message = "is missing; name the routing key's column with --routing-column, or pass --key";
            return Err(Problem::new(printable(routing_name), message));
        }
        let expires_ms = if target.kind == Kind::Pairs {
            column(EXPIRES, Shape::Uint64.into(), Empty::Absent)?
        } else {
            None
        };
        let key = key_columns(names, target, options)?;

        let mut unused: Vec<_> = (0..names.len()).filter(|index| !names[*index].is_empty()).collect();
        unused.retain(|index| !skipped.contains(index));
        let available = unused.clone();
        unused.retain(|index| {
            key.iter().chain(&routing_key).chain(&expires_ms).all(|used| used.index != *index)
        });

        let record = target.description.record(&target.table.row);
        let has_value_field =
            record.is_some_and(|record| record.fields.iter().any(|field| normalized(&field.name) == VALUE));
        let whole =
            find(names, VALUE)?.filter(|index| unused.contains(index) && (is_export || !has_value_field));
        let (value, missing) = match (whole, record) {
            (None, Some(record)) => {
                let (fields, missing) = field_columns(names, &available, &record.fields)?;
                unused.retain(|index| fields.iter().all(|(_, used)| used.index != *index));
                (Values::Fields(fields), missing)
            }
            _ => {
                let index =
                    whole.or(unused.first().copied()).ok_or_else(|| Problem::new(VALUE, "is missing"))?;
                unused.retain(|other| *other != index);
                (Values::Whole(Column { index, ty: target.table.row.clone(), empty: Empty::Value }), None)
            }
        };
        match (unused.first(), missing) {
            (Some(index), _)
                if names.iter().filter(|name| normalized(name) == normalized(names[*index])).count() > 1 =>
            {
                Err(Problem::new(printable(names[*index]), "occurs more than once, in different spellings"))
            }
            (Some(index), _) => Err(unknown_field(printable(names[*index]), false)),
            (None, Some(field)) => Err(Problem::new(printable(field), "is missing")),
            (None, None) => Ok(Self { routing_key, key, expires_ms, value }),
        }
    }

    /// Returns whether one column has the whole row.
    pub(crate) fn is_whole(&self) -> bool {
        matches!(self.value, Values::Whole(_))
    }

    /// Assembles a row. `json` returns the JSON of a column, or `None` if it is absent.
    pub(crate) fn parts(
        &self,
        mut json: impl FnMut(&Column) -> Result<Option<String>, Problem>,
    ) -> Result<Parts, Problem> {
        let routing_key = self.routing_key.as_ref().map(&mut json).transpose()?.flatten();
        let expires_ms = self.expires_ms.as_ref().map(&mut json).transpose()?.flatten();
        let key = self.key.iter().map(|column| Ok(json(column)?.unwrap_or_default()));
        let key = key.collect::<Result<Vec<_>, _>>()?.join(",");
        let key = if self.key.len() > 1 { format!("[{key}]") } else { key };
        let value = match &self.value {
            Values::Whole(column) => json(column)?.unwrap_or_default(),
            Values::Fields(fields) => {
                let mut members = Vec::with_capacity(fields.len());
                for (name, column) in fields {
                    members.extend(json(column)?.map(|json| format!("{name}:{json}")));
                }
                format!("{{{}}}", members.join(","))
            }
        };
        Ok(Parts { routing_key, key, value, expires_ms })
    }
}

fn key_columns(names: &[&str], target: &Target, options: &Options) -> Result<Vec<Column>, Problem> {
    let (wanted, key) = (key_names(options), &target.table.key);
    let types = match &key.shape {
        _ if wanted.len() == 1 => vec![key.clone()],
        Shape::Tuple(parts) if parts.len() == wanted.len() => parts.clone(),
        _ => {
            let ty = target.description.type_name(key);
            return Err(Problem::new(
                KEY,
                format!("is {ty}, but --key-column names {} columns", wanted.len()),
            ));
        }
    };
    let column = |(name, ty): (&str, Type)| {
        let missing =
            || Problem::new(printable(name), "is missing; name the key's columns with --key-column");
        Ok(Column { index: find(names, name)?.ok_or_else(missing)?, ty, empty: Empty::Refused })
    };
    wanted.into_iter().zip(types).map(column).collect()
}

type FieldColumns<'a> = (Vec<(String, Column)>, Option<&'a str>);

/// Also returns the first required field that has no column.
fn field_columns<'a>(
    names: &[&str],
    available: &[usize],
    fields: &'a [Field],
) -> Result<FieldColumns<'a>, Problem> {
    let (mut columns, mut missing) = (Vec::new(), None);
    for field in fields {
        let may_be_absent = field.optional || field.default.is_some();
        // A column that has the exact name of one field does not also stand for a similar one.
        let is_own = |index: &usize| {
            names[*index] == field.name || fields.iter().all(|other| other.name != names[*index])
        };
        match find(names, &field.name)?.filter(|index| available.contains(index) && is_own(index)) {
            Some(index) => {
                let empty = if may_be_absent { Empty::Absent } else { Empty::Value };
                columns.push((quoted(&field.name), Column { index, ty: field.ty.clone(), empty }));
            }
            None if may_be_absent => {}
            None => missing = missing.or(Some(&*field.name)),
        }
    }
    Ok((columns, missing))
}
