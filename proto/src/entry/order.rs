//! Defines control entries (`Order`): administrative operations that are replicated through a group's log.

use super::{EntryError, RangeOrder, SlicePart};
use crate::log::v1 as wire;
use bytes::Bytes;
use quorate_types::{PluginDigest, SettingsEdit};

/// A control entry: an administrative operation that every replica performs at the same log index.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Order {
    /// Switches to another plugin, even if the new plugin does not read the entire state that the previous
    /// one saved. Older builds wrote this variant, so its behavior must not change.
    Activate(Activation),
    /// Switches to another plugin. The upgrade fails unless the new plugin reads the entire saved state.
    ActivateWhole(Activation),
    /// Makes a frozen group accept commands again.
    Unfreeze,
    /// Sets the number of consecutive traps after which the group freezes and refuses commands.
    FreezeAfter {
        /// The number of consecutive traps; 0 disables freezing.
        traps: u32,
    },
    /// Restricts the group to commands that do not grow its state, because its tenant has reached its storage
    /// quota.
    Full {
        /// The size of the state in bytes, as measured by the leader.
        bytes: u64,
        /// Whether the rules for messages, migrations and checkpoints apply. Set since level 18.
        covers_messages: bool,
    },
    /// Lifts the restriction set by `Full`, because the tenant has free capacity again.
    Room,
    /// Changes the group's limits, or its version of the deterministic execution rules. The group keeps its
    /// plugin.
    Reconfigure {
        /// The sequence number of the change, from the same sequence as [`Activation::number`].
        number: u64,
        /// The settings that change.
        edit: SettingsEdit,
    },
    /// Changes the key bounds of a range (a shard), as a step of a split, a merge or a recovery.
    Range(Box<RangeOrder>),
}

impl From<RangeOrder> for Order {
    fn from(order: RangeOrder) -> Self {
        Self::Range(Box::new(order))
    }
}

/// A group's switch to another plugin.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Activation {
    /// The sequence number of the upgrade. The entry has no effect unless this exceeds the previous number.
    pub number: u64,
    /// The digest of the new plugin.
    pub plugin: PluginDigest,
}

impl Order {
    /// Returns the activation, if this entry switches the group to another plugin.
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

    /// Returns the chunk of state that this entry delivers from another range during a split or merge, if
    /// any.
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
            Order::Full { bytes, covers_messages } => {
                Self::Full(wire::Full { bytes: *bytes, covers_messages: *covers_messages })
            }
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
            wire::order::Order::Full(wire::Full { bytes, covers_messages }) => {
                Self::Full { bytes, covers_messages }
            }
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
