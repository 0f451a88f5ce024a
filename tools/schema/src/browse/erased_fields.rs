//! Finds a field that both versions declare, and that a migration has nevertheless erased from all of a table's rows
//! in one range.
//!
//! This happens if the migration reads the rows with an old type that omits an optional field, at any depth. The migrated
//! rows are then valid, so only a comparison with the stored ones shows the loss.

use crate::{Description, Field, Shape, Table, Type, fit::field_path};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// The depth to which a row's parts are watched.
const DEPTH_MAX: usize = 8;

/// The optional fields of one table.
pub(super) struct ErasedFields<'a> {
    /// Those that no migrated row has had so far.
    unseen: Vec<Erased<'a>>,
    kept: BTreeSet<Vec<Step<'a>>>,
}

pub(super) struct Erased<'a> {
    steps: Vec<Step<'a>>,
    default: Option<&'a Value>,
    /// The number of rows that had it before the migration.
    pub(super) rows: u64,
    /// The name of the first of them.
    pub(super) first_row: String,
}

/// Leads from a value to some of its parts.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Step<'a> {
    Field(&'a str),
    /// All items of a list or tuple, or all values of a map.
    Items,
}

/// The types that a step leads to, of which there can be several in a union, and the field if it can be absent.
#[derive(Default)]
struct Part<'a> {
    types: Vec<&'a Type>,
    optional: Option<&'a Field>,
}

impl<'a> ErasedFields<'a> {
    /// Watches up to `parts_left` of a row's parts, outermost first. That also ends the search in recursive types.
    pub(super) fn new(
        old: (&'a Description, &'a Table),
        new: (&'a Description, &'a Table),
        mut parts_left: usize,
    ) -> Self {
        let mut pending = VecDeque::from([(Vec::new(), vec![&old.1.row], vec![&new.1.row])]);
        let mut fields = Vec::new();
        while let Some((steps, old_types, new_types)) = pending.pop_front().filter(|_| parts_left > 0) {
            let mut old_parts = parts(old.0, old_types, &mut parts_left);
            for (step, part) in parts(new.0, new_types, &mut parts_left) {
                let Some(old_part) = old_parts.remove(&step) else { continue };
                let steps = [&steps[..], &[step]].concat();
                fields.extend(part.optional.map(|field| Erased {
                    steps: steps.clone(),
                    default: field.default.as_ref(),
                    rows: 0,
                    first_row: String::new(),
                }));
                if steps.len() < DEPTH_MAX {
                    pending.push_back((steps, old_part.types, part.types));
                }
            }
        }
        Self { unseen: fields, kept: BTreeSet::new() }
    }

    pub(super) fn are_all_kept(&self) -> bool {
        self.unseen.is_empty()
    }

    pub(super) fn keeps(&self, field: &Erased<'a>) -> bool {
        self.kept.contains(&field.steps)
    }

    /// A field counts as kept if `steps_left` does not suffice to find out.
    pub(super) fn visit_migrated(&mut self, row: &Value, steps_left: &mut usize) {
        let is_kept =
            |field: &mut Erased<'_>| has_value(row, &field.steps, field.default, steps_left) != Some(false);
        self.kept.extend(self.unseen.extract_if(.., is_kept).map(|field| field.steps));
    }

    /// Visits a row as it is before the migration, after all migrated rows. `name` names it.
    pub(super) fn visit_stored(&mut self, row: &Value, name: impl Fn() -> String, steps_left: &mut usize) {
        let fields = self.unseen.iter_mut();
        for erased in
            fields.filter(|field| has_value(row, &field.steps, field.default, steps_left) == Some(true))
        {
            if erased.rows == 0 {
                erased.first_row = name();
            }
            erased.rows += 1;
        }
    }

    /// Returns the fields that had values, outermost first, except the parts of such a field.
    pub(super) fn erased(&self) -> Vec<&Erased<'a>> {
        let mut found: Vec<&Erased<'a>> = Vec::new();
        for erased in self.unseen.iter().filter(|erased| erased.rows > 0) {
            if !found.iter().any(|outer| erased.steps.starts_with(&outer.steps)) {
                found.push(erased);
            }
        }
        found
    }
}

impl Erased<'_> {
    /// Returns a path such as `.lines[].note`.
    pub(super) fn path(&self) -> String {
        let text = |step: &Step<'_>| match step {
            Step::Field(name) => field_path(name),
            Step::Items => "[]".to_owned(),
        };
        self.steps.iter().map(text).collect()
    }
}

/// Lists the parts that a value of any of these types can have, and deducts their number from `parts_left`.
fn parts<'a>(
    description: &'a Description,
    mut types: Vec<&'a Type>,
    parts_left: &mut usize,
) -> BTreeMap<Step<'a>, Part<'a>> {
    let mut parts = BTreeMap::<_, Part<'_>>::new();
    while let Some(ty) = types.pop().filter(|_| *parts_left > 0) {
        let room = *parts_left;
        let mut add = |step, ty, optional: Option<&'a Field>| {
            let part = parts.entry(step).or_default();
            part.types.push(ty);
            part.optional = part.optional.or(optional);
            *parts_left = parts_left.saturating_sub(1);
        };
        match &ty.shape {
            Shape::Nullable(inner) => types.push(inner),
            Shape::Union(members) => types.extend(members),
            Shape::List(item) | Shape::Map(item) => add(Step::Items, &**item, None),
            Shape::Tuple(items) => items.iter().take(room).for_each(|item| add(Step::Items, item, None)),
            Shape::Record(id) => {
                for field in description[*id].fields.iter().take(room) {
                    let is_optional = field.optional || field.default.is_some();
                    add(Step::Field(&field.name), &field.ty, is_optional.then_some(field));
                }
            }
            _ => {}
        }
    }
    parts
}

/// Returns `None` if `steps_left` runs out.
fn has_value(
    value: &Value,
    steps: &[Step<'_>],
    default: Option<&Value>,
    steps_left: &mut usize,
) -> Option<bool> {
    *steps_left = steps_left.checked_sub(1)?;
    let Some((step, rest)) = steps.split_first() else {
        return Some(!value.is_null() && Some(value) != default);
    };
    let mut any = |parts: &mut dyn Iterator<Item = &Value>| {
        parts
            .map(|part| has_value(part, rest, default, steps_left))
            .find(|has| *has != Some(false))
            .unwrap_or(Some(false))
    };
    match (step, value) {
        (Step::Field(name), _) => any(&mut value.get(name).into_iter()),
        (Step::Items, Value::Array(items)) => any(&mut items.iter()),
        (Step::Items, Value::Object(entries)) => any(&mut entries.values()),
        (Step::Items, _) => Some(false),
    }
}
