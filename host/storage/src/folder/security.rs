//! What the cluster does with clients that show no token, as this node has last heard. A node that starts
//! decides by it until it has read the catalog as it is now.

use super::DataFolder;
use crate::{StorageError, disk::write_file_atomically};
use quorate_types::Security;
use std::{fs, io};

const FILE: &str = "security";
/// Stands in the file until the node has heard of it.
const UNHEARD: &str = "unheard";

impl DataFolder {
    /// What was kept; none: the node has yet to hear it. A folder without the file is one of a cluster that has
    /// never asked for tokens.
    ///
    /// # Errors
    /// When the file cannot be read, or is not what this node wrote.
    pub fn security(&self) -> Result<Option<Security>, StorageError> {
        let path = self.path.join(FILE);
        let text = match fs::read_to_string(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Some(Security::default())),
            read => read.map_err(StorageError::io("read", &path))?,
        };
        if text.trim_end() == UNHEARD {
            return Ok(None);
        }
        let read = text.trim_end().split_once(' ').and_then(|(changes, step)| {
            Some(Security { changes: changes.parse().ok()?, step: step.parse().ok()? })
        });
        let why = "the policy for clients without a token is missing or invalid".to_owned();
        read.map(Some).ok_or(StorageError::DamagedIdentity { path, why })
    }

    /// Keeps it; none: what the node has yet to hear.
    ///
    /// # Errors
    /// When the file cannot be written.
    pub fn keep_security(&self, security: Option<Security>) -> Result<(), StorageError> {
        let text = match security {
            Some(Security { changes, step }) => format!("{changes} {step}\n"),
            None => format!("{UNHEARD}\n"),
        };
        write_file_atomically(&self.path.join(FILE), text.as_bytes())
    }
}
