//! Converts and checks group limits.

use crate::{BackupError, Result};
use quorate_proto::{errors, v1};
use quorate_types::{GroupLimits, GroupSettings, SettingsEdit, with_group_limits};

/// Absent limits get their defaults.
pub(crate) fn from_wire(limits: &v1::GroupLimits) -> GroupLimits {
    let default = GroupLimits::default();
    macro_rules! convert {
        ($($name:ident),*) => { GroupLimits { $($name: limits.$name.unwrap_or(default.$name)),* } };
    }
    with_group_limits!(convert)
}

pub(crate) fn to_wire(limits: &GroupLimits) -> v1::GroupLimits {
    macro_rules! convert {
        ($($name:ident),*) => { v1::GroupLimits { $($name: Some(limits.$name)),* } };
    }
    with_group_limits!(convert)
}

/// Applies a user's overrides. Fails with `INVALID_ARGUMENT` if the resulting limits are invalid.
pub(crate) fn overridden(settings: &GroupSettings, overrides: &SettingsEdit) -> Result<GroupSettings> {
    let settings = overrides.applied_to(settings);
    settings
        .limits
        .validate()
        .map_err(|error| BackupError::new(errors::INVALID_ARGUMENT, error.to_string()))?;
    Ok(settings)
}
