//! Overrides the limits of a restored group.

use crate::{BackupError, Result};
use quorate_proto::errors;
use quorate_types::{GroupSettings, SettingsEdit};

/// Applies a user's overrides. Fails with `INVALID_ARGUMENT` if the resulting limits are invalid.
pub(crate) fn apply_overrides(settings: &GroupSettings, overrides: &SettingsEdit) -> Result<GroupSettings> {
    let settings = overrides.applied_to(settings);
    settings
        .limits
        .validate()
        .map_err(|error| BackupError::new(errors::INVALID_ARGUMENT, error.to_string()))?;
    Ok(settings)
}
