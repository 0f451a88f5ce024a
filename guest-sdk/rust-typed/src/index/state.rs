//! The index state, which records the indexes of the stored data and the progress of their build.

use super::definition::{IndexDefinition, Indexes};
use crate::{
    layout::{self, INDEX_STATE},
    raw::{Store, StoreView},
};

/// The status of an index under one routing key.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Status {
    /// The build has not reached the rows, so writes ignore the index.
    Waiting,
    /// The build is among the rows, so writes maintain the index.
    Building,
    Built,
}

#[derive(Default)]
pub(crate) struct State {
    /// The store key at which the build continues. Empty if no build is running.
    pub(crate) cursor: Vec<u8>,
    pub(crate) indexes: Vec<Listed>,
}

pub(crate) struct Listed {
    table: String,
    name: String,
    definition: Vec<u8>,
    pub(crate) is_built: bool,
}

impl Listed {
    fn identity(&self) -> (&str, &str, &[u8]) {
        (&self.table, &self.name, &self.definition)
    }
}

impl State {
    pub(crate) fn decode(mut bytes: &[u8]) -> Option<Self> {
        let mut state = Self { cursor: layout::take_escaped(&mut bytes)?, indexes: Vec::new() };
        while !bytes.is_empty() {
            state.indexes.push(Listed {
                table: layout::take_text(&mut bytes)?,
                name: layout::take_text(&mut bytes)?,
                definition: layout::take_escaped(&mut bytes)?,
                is_built: *bytes.split_off_first()? == 1,
            });
        }
        Some(state)
    }

    pub(crate) fn decode_stored(bytes: &[u8]) -> Self {
        Self::decode(bytes).expect("only the SDK writes the index state")
    }

    /// Returns the state in which all of a plugin's indexes are built.
    pub(crate) fn built(indexes: &Indexes) -> Self {
        Self::decode_stored(indexes.built_state)
    }

    pub(crate) fn load(store: &StoreView) -> Option<Self> {
        store.get(INDEX_STATE).map(|bytes| Self::decode_stored(&bytes))
    }

    pub(crate) fn save(&self, store: &mut Store) {
        if self.cursor.is_empty() && self.indexes.is_empty() {
            return store.delete(INDEX_STATE);
        }
        let mut bytes = Vec::new();
        layout::push_escaped(&mut bytes, &self.cursor);
        for index in &self.indexes {
            for text in [index.table.as_bytes(), index.name.as_bytes(), &index.definition] {
                layout::push_escaped(&mut bytes, text);
            }
            bytes.push(index.is_built.into());
        }
        store.put(INDEX_STATE, bytes);
    }

    pub(crate) fn has_same_definitions(&self, other: &Self) -> bool {
        self.indexes.iter().map(Listed::identity).eq(other.indexes.iter().map(Listed::identity))
    }

    /// Leaves an index built only if `other` lists it as built with the same definition.
    pub(crate) fn intersect(&mut self, other: &Self) {
        for index in &mut self.indexes {
            index.is_built &= other.find(index).is_some_and(|other| other.is_built);
        }
    }

    /// Removes the indexes that `other` does not list with the same definition.
    pub(crate) fn retain_listed(&mut self, other: &Self) {
        self.indexes.retain(|index| other.find(index).is_some());
    }

    pub(crate) fn is_built(&self, table: &str, name: &str) -> bool {
        self.named(table, name).is_some_and(|index| index.is_built)
    }

    /// Returns the status of an index under the routing key whose store keys start with `route`.
    pub(crate) fn status(&self, route: &[u8], index: &IndexDefinition) -> Status {
        let is_below = |kind| self.cursor.iter().lt(route.iter().chain([&kind]));
        match self.named(index.table, index.name) {
            None => Status::Waiting,
            Some(index) if index.is_built => Status::Built,
            Some(_) if is_below(layout::ROW) => Status::Waiting,
            Some(_) if is_below(layout::CALL) => Status::Building,
            Some(_) => Status::Built,
        }
    }

    fn named(&self, table: &str, name: &str) -> Option<&Listed> {
        self.indexes.iter().find(|index| index.table == table && index.name == name)
    }

    fn find(&self, other: &Listed) -> Option<&Listed> {
        self.indexes.iter().find(|index| index.identity() == other.identity())
    }
}
