//! The stored form of a group's settings, which the catalog, the group's log and its snapshots share.

use crate::catalog::v1 as wire;
use quorate_types::{
    ExecutionVersion, GroupLimits, GroupSettings, SettingsEdit, UnknownExecutionVersion, UnknownLimit,
    with_group_limits,
};

/// Why stored settings cannot be read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SettingsError {
    /// They name an execution version that this release does not have.
    #[error("{0}")]
    Execution(#[from] UnknownExecutionVersion),
    /// They name a limit that this release does not have.
    #[error("{0}")]
    Limit(#[from] UnknownLimit),
    /// They have no limits.
    #[error("the settings have no limits")]
    NoLimits,
}

macro_rules! convert_limits {
    ($($field:ident),*) => {
        impl From<&GroupLimits> for wire::GroupLimits {
            fn from(limits: &GroupLimits) -> Self {
                Self { $($field: limits.$field),* }
            }
        }

        impl From<wire::GroupLimits> for GroupLimits {
            fn from(limits: wire::GroupLimits) -> Self {
                Self { $($field: limits.$field),* }
            }
        }
    };
}

with_group_limits!(convert_limits);

impl From<&GroupSettings> for wire::GroupSettings {
    fn from(settings: &GroupSettings) -> Self {
        Self { execution: settings.execution.number(), limits: Some((&settings.limits).into()) }
    }
}

impl TryFrom<wire::GroupSettings> for GroupSettings {
    type Error = SettingsError;

    fn try_from(settings: wire::GroupSettings) -> Result<Self, SettingsError> {
        let limits = settings.limits.ok_or(SettingsError::NoLimits)?.into();
        Ok(Self { execution: settings.execution.try_into()?, limits })
    }
}

impl From<&SettingsEdit> for wire::SettingsEdit {
    fn from(edit: &SettingsEdit) -> Self {
        let limit =
            |(name, value): (&&str, &u64)| wire::LimitValue { name: (*name).to_owned(), value: *value };
        Self {
            execution: edit.execution().map(ExecutionVersion::number),
            limits: edit.limits().iter().map(limit).collect(),
        }
    }
}

impl TryFrom<wire::SettingsEdit> for SettingsEdit {
    type Error = SettingsError;

    fn try_from(edit: wire::SettingsEdit) -> Result<Self, SettingsError> {
        let execution = edit.execution.map(ExecutionVersion::try_from).transpose()?;
        Ok(Self::new(execution, edit.limits.iter().map(|limit| (limit.name.as_str(), limit.value)))?)
    }
}
