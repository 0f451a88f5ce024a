//! Gives the errors of the libraries their reason, remedy and exit code.

use super::Failure;
use crate::exit::Exit;
use quorate_api::{ApiError, ServeError};
use quorate_backup::BackupError;
use quorate_client::ClientError;
use quorate_machine::EngineError;
use quorate_proto::{errors, reason};
use quorate_runtime::StartError;
use quorate_server::{config::ConfigError, error::ProcessError};
use quorate_storage::StorageError;
use quorate_toolchain::BuildError;

impl From<ClientError> for Failure {
    fn from(error: ClientError) -> Self {
        let exit = if error.outcome_unknown() { Exit::Unknown } else { Exit::Failed };
        let mut failure = Self::new(error.reason, error.message).exit(exit);
        if !error.cause.is_empty() {
            failure = failure.cause(error.cause);
        }
        if !error.cure.is_empty() {
            failure = failure.remedy(error.cure);
        }
        failure
    }
}

impl From<BackupError> for Failure {
    fn from(error: BackupError) -> Self {
        let exit = if error.reason == reason::OUTCOME_UNKNOWN { Exit::Unknown } else { Exit::Failed };
        let [cause, remedy] =
            [error.cause, error.remedy].map(|text| Some(text).filter(|text| !text.is_empty()));
        Self { reason: error.reason, message: error.message, cause, cure: remedy, exit }
    }
}

impl From<BuildError> for Failure {
    fn from(error: BuildError) -> Self {
        let reason = match &error {
            BuildError::Io { .. } | BuildError::NoDirectory { .. } | BuildError::NoOutputDirectory { .. } => {
                reason::FILE_FAILED
            }
            _ => reason::PLUGIN_DOES_NOT_BUILD,
        };
        // The messages of these errors already include a remedy.
        Self::new(reason, error.to_string())
    }
}

impl From<ApiError> for Failure {
    fn from(error: ApiError) -> Self {
        Self::new(error.reason(), error.to_string()).remedy(error.remedy())
    }
}

impl From<ProcessError> for Failure {
    fn from(error: ProcessError) -> Self {
        let message = error.to_string();
        match error {
            ProcessError::Start(error) => error.into(),
            ProcessError::Restart(_) => Self::new(reason::INTERNAL, message).remedy("start the node again"),
            ProcessError::Signals(_) | ProcessError::Thread(_) => Self::new(reason::INTERNAL, message),
            ProcessError::LogFilter { .. } => Self::usage(message).remedy(
                "specify a level, such as info, or levels per module, such as warn,quorate_server=debug",
            ),
        }
    }
}

impl From<ConfigError> for Failure {
    fn from(error: ConfigError) -> Self {
        Self::new(reason::CONFIG_INVALID, error.to_string())
            .remedy(errors::CONFIG_INVALID.remedy)
            .exit(Exit::Usage)
    }
}

impl From<ServeError> for Failure {
    fn from(error: ServeError) -> Self {
        Self::new(error.kind().reason, error.to_string()).remedy(error.kind().remedy)
    }
}

impl From<StartError> for Failure {
    fn from(error: StartError) -> Self {
        match error {
            StartError::Storage(error) => {
                let failure = Self::new(directory_reason(&error), error.to_string());
                error.remedy().into_iter().fold(failure, Self::remedy)
            }
            StartError::Config { .. } | StartError::Address(_) => {
                Self::new(reason::CONFIG_INVALID, error.to_string()).exit(Exit::Usage)
            }
            StartError::Catalog { .. } => Self::new(reason::FOLDER_UNUSABLE, error.to_string()).remedy(
                "restore the data directory to its state when the node stopped; otherwise leave this \
                 node stopped: groups remain available while a majority of their replicas is running",
            ),
            StartError::Engine(error) => engine_failure(&error),
            StartError::Thread(_) => Self::new(reason::INTERNAL, error.to_string()).remedy(
                "raise the thread limit: `ulimit -u`, and TasksMax in systemd or the container's pids \
                 limit; if those are sufficient, the machine is out of memory",
            ),
        }
    }
}

fn engine_failure(error: &EngineError) -> Failure {
    match error {
        // The configuration requires more resources than the machine provides. The error names the relevant
        // keys.
        EngineError::MapLimit { .. } | EngineError::Wasmtime { .. } => {
            Failure::new(reason::CONFIG_INVALID, error.to_string()).exit(Exit::Usage)
        }
        EngineError::CodeCache { .. } => Failure::new(reason::FOLDER_UNUSABLE, error.to_string()).remedy(
            "give the node's user read and write permission on that directory, and check free disk \
             space; or delete the directory, which only caches compiled code",
        ),
    }
}

fn directory_reason(error: &StorageError) -> &'static str {
    match error {
        StorageError::InUse { .. } => reason::FOLDER_IN_USE,
        StorageError::NodeMismatch { .. } | StorageError::ClusterMismatch { .. } => {
            reason::FOLDER_OF_OTHER_NODE
        }
        StorageError::UnsupportedFormat { .. } => reason::FOLDER_OF_OTHER_VERSION,
        _ => reason::FOLDER_UNUSABLE,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_server::config::Config;
    use quorate_types::NodeId;
    use std::{io, path::Path};

    #[test]
    fn invalid_config_exits_with_usage_error() {
        let error = Config::parse("cluster = 1", Path::new("node.toml"))
            .expect_err("the cluster name is not a string");
        let failure = Failure::from(error);
        assert_eq!((failure.reason.as_str(), failure.exit), (reason::CONFIG_INVALID, Exit::Usage));
        assert!(failure.message.starts_with("node.toml:1:11: "), "{}", failure.message);
    }

    #[test]
    fn operating_system_errors_include_remedy() {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let link = directory.path().join("data");
        std::os::unix::fs::symlink("/nowhere/at/all", &link).expect("a link");
        let identity = quorate_storage::NodeIdentity { cluster: "c".to_owned(), node: NodeId(1) };
        let error = quorate_storage::DataDirectory::open(&link, identity).expect_err("the link is dangling");
        let failure = Failure::from(StartError::Storage(error));
        assert!(failure.cure.as_ref().is_some_and(|remedy| remedy.contains("symbolic link")), "{failure:?}");

        let refused = || io::Error::from(io::ErrorKind::PermissionDenied);
        let code = EngineError::CodeCache { path: "data/compiled".into(), source: refused() };
        for (error, part) in
            [(StartError::Engine(code), "caches compiled code"), (StartError::Thread(refused()), "ulimit -u")]
        {
            let failure = Failure::from(error);
            assert!(failure.cure.as_ref().is_some_and(|remedy| remedy.contains(part)), "{failure:?}");
        }
    }

    #[test]
    fn data_directory_errors_have_distinct_reasons() {
        let error = StorageError::NodeMismatch {
            path: "data".into(),
            cluster: "c".to_owned(),
            found: NodeId(1),
            expected: NodeId(2),
        };
        assert_eq!(directory_reason(&error), reason::FOLDER_OF_OTHER_NODE);
        let error = StorageError::UnsupportedFormat { path: "data".into(), found: 2, supported: 1 };
        assert_eq!(directory_reason(&error), reason::FOLDER_OF_OTHER_VERSION);
        let error = StorageError::InUse { path: "data".into(), holder_pid: None };
        assert_eq!(directory_reason(&error), reason::FOLDER_IN_USE);
    }
}
