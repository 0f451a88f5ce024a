//! Persists the last known policy for clients without a token. A starting node enforces it until it has
//! caught up with the catalog.

use super::DataDirectory;
use crate::{StorageError, disk::write_file_atomically};
use quorate_types::SecurityState;
use std::{fs, io};

const SECURITY_FILE: &str = "security";
/// The file's content until the node has learned the policy.
const UNKNOWN_POLICY: &str = "unheard";

impl DataDirectory {
    /// Reads the stored policy, or `None` if the node has not learned it yet. A missing file means that the
    /// cluster has never required tokens.
    ///
    /// # Errors
    /// If the file cannot be read or is invalid.
    pub fn security(&self) -> Result<Option<SecurityState>, StorageError> {
        let path = self.path.join(SECURITY_FILE);
        let text = match fs::read_to_string(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                return Ok(Some(SecurityState::default()));
            }
            read => read.map_err(StorageError::io("read", &path))?,
        };
        if text.trim_end() == UNKNOWN_POLICY {
            return Ok(None);
        }
        let read = text.trim_end().split_once(' ').and_then(|(version, step)| {
            Some(SecurityState { version: version.parse().ok()?, step: step.parse().ok()? })
        });
        let reason = "the policy for clients without a token is missing or invalid".to_owned();
        read.map(Some).ok_or(StorageError::DamagedIdentity { path, reason })
    }

    /// Stores the policy. `None` records that the node has not learned it yet.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub fn save_security(&self, security: Option<SecurityState>) -> Result<(), StorageError> {
        let text = match security {
            Some(SecurityState { version, step }) => format!("{version} {step}\n"),
            None => format!("{UNKNOWN_POLICY}\n"),
        };
        write_file_atomically(&self.path.join(SECURITY_FILE), text.as_bytes())
    }
}
