//! The error type of this crate.

use std::{fmt::Display, path::Path};

/// An error in loading, verifying or creating certificates.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{what}: {why}")]
pub struct TlsError {
    /// The file or object that the error concerns.
    pub what: String,
    /// A description of the problem.
    pub why: String,
}

impl TlsError {
    pub(crate) fn new(what: impl Into<String>, why: impl Display) -> Self {
        Self { what: what.into(), why: why.to_string() }
    }

    pub(crate) fn at(path: &Path, why: impl Display) -> Self {
        Self::new(path.display().to_string(), why)
    }
}
