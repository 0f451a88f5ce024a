//! The stored form of a group's settings, which the catalog, the group's log and its snapshots share.

use crate::{catalog::v1 as wire, v1};
use quorate_types::{
    ExecutionVersion, GroupLimits, GroupSettings, SettingsEdit, UnknownExecutionVersion, UnknownLimit,
    with_group_limits,
};

/// An error from decoding a group's stored settings.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SettingsError {
    /// The settings name an execution version that this release does not support.
    #[error("{0}")]
    Execution(#[from] UnknownExecutionVersion),
    /// The settings name a limit that this release does not know.
    #[error("{0}")]
    Limit(#[from] UnknownLimit),
    /// The settings have no `limits` field.
    #[error("the settings have no limits")]
    NoLimits,
}

/// The stored form of one limit. An optional field is omitted at the limit's default, which therefore must never change.
trait StoredLimit {
    fn store(value: u64, default: u64) -> Self;
    fn load(self, default: u64) -> u64;
}

impl StoredLimit for u64 {
    fn store(value: u64, _: u64) -> Self {
        value
    }

    fn load(self, _: u64) -> u64 {
        self
    }
}

impl StoredLimit for Option<u64> {
    fn store(value: u64, default: u64) -> Self {
        (value != default).then_some(value)
    }

    fn load(self, default: u64) -> u64 {
        self.unwrap_or(default)
    }
}

macro_rules! convert_limits {
    ($($field:ident),*) => {
        impl From<&GroupLimits> for wire::GroupLimits {
            fn from(limits: &GroupLimits) -> Self {
                let defaults = GroupLimits::default();
                Self { $($field: StoredLimit::store(limits.$field, defaults.$field)),* }
            }
        }

        impl From<wire::GroupLimits> for GroupLimits {
            fn from(limits: wire::GroupLimits) -> Self {
                let defaults = Self::default();
                Self { $($field: limits.$field.load(defaults.$field)),* }
            }
        }

        impl From<&GroupLimits> for v1::GroupLimits {
            fn from(limits: &GroupLimits) -> Self {
                Self { $($field: Some(limits.$field)),* }
            }
        }

        /// Absent limits get their defaults.
        impl From<v1::GroupLimits> for GroupLimits {
            fn from(limits: v1::GroupLimits) -> Self {
                let defaults = Self::default();
                Self { $($field: limits.$field.unwrap_or(defaults.$field)),* }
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
