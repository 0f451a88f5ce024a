//! Orders of operators to groups, by way of their logs.

use super::{EntryError, RangeOrder, SlicePart};
use crate::log::v1 as wire;
use bytes::Bytes;
use quorate_types::{PluginDigest, SettingsEdit};

/// An order of an operator to a group, which follows it at one place of its log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Order {
    /// Run another plugin from here on, even if it does not read all that the one before has saved. What
    /// older builds have written to logs stays what it was.
    Activate(Activation),
    /// Run another plugin from here on.
    ActivateWhole(Activation),
    /// Take commands again, after too many have trapped.
    Unfreeze,
    /// Take no more commands once so many have trapped in a row; 0: go on whatever traps.
    FreezeAfter {
        /// The number of traps.
        traps: u32,
    },
    /// Take only what leaves the state no fuller: the group's tenant has stored all that it may.
    Full {
        /// The bytes of the state, as the leader has measured them.
        bytes: u64,
    },
    /// Take everything again: there is room.
    Room,
    /// Change the execution version or the limits from here on. The group keeps its plugin.
    Reconfigure {
        /// Shares one sequence with [`Activation::number`].
        number: u64,
        /// The settings that change.
        edit: SettingsEdit,
    },
    /// Change the bounds of a range.
    Range(Box<RangeOrder>),
}

impl From<RangeOrder> for Order {
    fn from(order: RangeOrder) -> Self {
        Self::Range(Box::new(order))
    }
}

/// The change of a group to another plugin.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Activation {
    /// The number of the upgrade; one that is not above the last does nothing.
    pub number: u64,
    /// The plugin.
    pub plugin: PluginDigest,
}

impl Order {
    /// The change to another plugin that it is.
    #[must_use]
    pub fn activation(&self) -> Option<Activation> {
        match self {
            Self::Activate(activation) | Self::ActivateWhole(activation) => Some(*activation),
            Self::Unfreeze
            | Self::FreezeAfter { .. }
            | Self::Full { .. }
            | Self::Room
            | Self::Reconfigure { .. }
            | Self::Range(_) => None,
        }
    }

    /// The part of a slice that the order delivers.
    #[must_use]
    pub fn slice_part(&self) -> Option<&SlicePart> {
        let Self::Range(order) = self else { return None };
        if let RangeOrder::Adopt(part) = order.as_ref() { Some(part) } else { None }
    }
}

impl From<Activation> for wire::Activate {
    fn from(Activation { number, plugin }: Activation) -> Self {
        Self { number, plugin: Bytes::copy_from_slice(plugin.as_bytes()), whole_state: false }
    }
}

impl From<&Order> for wire::order::Order {
    fn from(order: &Order) -> Self {
        match order {
            Order::Activate(activation) => Self::Activate((*activation).into()),
            Order::ActivateWhole(activation) => {
                Self::Activate(wire::Activate { whole_state: true, ..(*activation).into() })
            }
            Order::Unfreeze => Self::Unfreeze(wire::Unfreeze {}),
            Order::FreezeAfter { traps } => Self::FreezeAfter(wire::FreezeAfter { traps: *traps }),
            Order::Full { bytes } => Self::Full(wire::Full { bytes: *bytes }),
            Order::Range(order) => Self::Range(order.as_ref().into()),
            Order::Room => Self::Room(wire::Room {}),
            Order::Reconfigure { number, edit } => {
                Self::Reconfigure(wire::Reconfigure { number: *number, edit: Some(edit.into()) })
            }
        }
    }
}

impl TryFrom<wire::order::Order> for Order {
    type Error = EntryError;

    fn try_from(message: wire::order::Order) -> Result<Self, EntryError> {
        Ok(match message {
            wire::order::Order::Activate(wire::Activate { number, plugin, whole_state }) => {
                let plugin = PluginDigest::try_from(plugin.as_ref())
                    .map_err(|error| EntryError::Damaged { cause: error.to_string() })?;
                let activation = Activation { number, plugin };
                if whole_state { Self::ActivateWhole(activation) } else { Self::Activate(activation) }
            }
            wire::order::Order::Unfreeze(wire::Unfreeze {}) => Self::Unfreeze,
            wire::order::Order::FreezeAfter(wire::FreezeAfter { traps }) => Self::FreezeAfter { traps },
            wire::order::Order::Full(wire::Full { bytes }) => Self::Full { bytes },
            wire::order::Order::Range(order) => RangeOrder::try_from(order)?.into(),
            wire::order::Order::Room(wire::Room {}) => Self::Room,
            wire::order::Order::Reconfigure(wire::Reconfigure { number, edit }) => {
                let edit = SettingsEdit::try_from(edit.unwrap_or_default());
                Self::Reconfigure {
                    number,
                    edit: edit.map_err(|error| EntryError::Damaged { cause: error.to_string() })?,
                }
            }
        })
    }
}
