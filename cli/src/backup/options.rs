//! Options shared by the commands that use a backup archive.

use clap::Args;
use quorate_backup::{
    BackupError,
    archive::{Archive, ArchiveOptions, Credentials, Key},
    plan::{Scope, Selector, Target},
};
use quorate_command::{exit::Exit, failure::Failure};
use quorate_proto::errors;
use quorate_types::{ClusterId, GroupName, TenantName};
use std::{
    env,
    path::{Path, PathBuf},
};

const KEY_VARIABLE: &str = "QUORATE_BACKUP_KEY_FILE";

/// Options that locate an archive and its secrets.
#[derive(Args, Clone, Debug)]
pub(crate) struct ArchiveArguments {
    /// The archive: a directory, s3://BUCKET/PREFIX, gs://BUCKET/PREFIX or az://CONTAINER/PREFIX.
    archive: String,
    /// File that contains the archive's encryption key. [default: the file named by the environment variable
    /// QUORATE_BACKUP_KEY_FILE]
    #[arg(long = "key-file", alias = "key", value_name = "FILE")]
    key: Option<PathBuf>,
    /// Use an archive that is neither encrypted nor protected against tampering.
    #[arg(long, conflicts_with = "key")]
    no_encryption: bool,
    /// File that contains the object store's credentials (see `quorate backup --help`), or `instance` for the identity
    /// of the pod, the task or the machine.
    #[arg(long, value_name = "FILE")]
    credentials: Option<PathBuf>,
    /// Profile to use, if --credentials names a file of the AWS command line. [default: `default`, or the only one]
    #[arg(long, value_name = "NAME", requires = "credentials")]
    credentials_profile: Option<String>,
}

impl ArchiveArguments {
    /// Opens the archive, and creates its directory if necessary.
    pub(crate) fn open_for_writing(&self) -> Result<Archive, Failure> {
        self.open(true)
    }

    pub(super) fn open(&self, create: bool) -> Result<Archive, Failure> {
        let key = if self.no_encryption { None } else { Some(read_key(self.key.as_deref())?) };
        let credentials = match (self.credentials.clone(), self.credentials_profile.clone()) {
            (None, _) => None,
            (Some(path), profile) if path.as_os_str() != "instance" => {
                Some(Credentials::File { path, profile })
            }
            (Some(_), None) => Some(Credentials::Instance),
            (Some(_), Some(_)) => {
                return Err(Failure::usage("instance credentials have no profiles")
                    .remedy("omit --credentials-profile, or pass a file to --credentials"));
            }
        };
        Archive::open(ArchiveOptions { location: self.archive.clone(), credentials, key, create }).map_err(
            |error| {
                let exit = if error.is(errors::ARCHIVE_UNAVAILABLE) { Exit::Failed } else { Exit::Usage };
                Failure::from(error).exit(exit)
            },
        )
    }
}

/// Reads the key from `file`, or else from the file that the environment names.
pub(super) fn read_key(file: Option<&Path>) -> Result<Key, Failure> {
    let variable = env::var_os(KEY_VARIABLE).filter(|file| !file.is_empty()).map(PathBuf::from);
    file.or(variable.as_deref())
        .ok_or_else(|| BackupError::new(errors::ARCHIVE_KEY_INVALID, "no archive key was given"))
        .and_then(Key::read)
        .map_err(|error| Failure::from(error).exit(Exit::Usage))
}

/// Options that select an archive to read from.
#[derive(Args, Clone, Debug)]
pub(crate) struct SourceArguments {
    #[command(flatten)]
    archive: ArchiveArguments,
    /// Read only the backups of the cluster with this ID, if several clusters share the archive.
    #[arg(long, value_name = "ID")]
    source_cluster: Option<ClusterId>,
}

impl SourceArguments {
    /// Opens an existing archive.
    pub(crate) fn open(&self) -> Result<Archive, Failure> {
        let archive = self.archive.open(false)?;
        Ok(match self.source_cluster {
            Some(cluster) => archive.for_cluster(cluster),
            None => archive,
        })
    }
}

/// Options that select a point in a group's history.
#[derive(Args, Clone, Copy, Debug)]
pub(crate) struct PointArguments {
    /// Use the state at this time, such as 2026-03-01T14:30:00Z, '2026-03-01 15:30:00+01:00' or '10min ago'. [default:
    /// the latest archived state]
    #[arg(long, value_name = "TIME", value_parser = super::time::parse)]
    pub(crate) at: Option<u64>,
    /// Use the state after the log entry with this index.
    #[arg(long, value_name = "INDEX", conflicts_with = "at")]
    pub(crate) index: Option<u64>,
    /// Use only this epoch of a group that was recovered from quorum loss.
    #[arg(long, value_name = "NUMBER")]
    pub(crate) epoch: Option<u64>,
}

impl PointArguments {
    pub(crate) fn target(&self) -> Target {
        self.at.map(Target::Time).or(self.index.map(Target::Index)).unwrap_or(Target::Latest)
    }

    pub(crate) fn selector(&self, name: GroupName) -> Selector {
        Selector { name, epoch: self.epoch, target: self.target() }
    }
}

/// Options that select a group, a tenant or the whole cluster.
#[derive(Args, Clone, Debug)]
#[group(multiple = false)]
pub(crate) struct ScopeArguments {
    /// Select one group, as tenant/name, or as tenant/name~ID for a deleted group.
    group: Option<GroupName>,
    /// Select a tenant, with all its groups and plugins.
    #[arg(long, value_name = "TENANT")]
    tenant: Option<TenantName>,
    /// Select the whole cluster.
    #[arg(long)]
    cluster: bool,
}

impl ScopeArguments {
    pub(crate) fn scope(&self) -> Option<Scope> {
        let (group, tenant) = (self.group.clone().map(Scope::Group), self.tenant.clone().map(Scope::Tenant));
        group.or(tenant).or(self.cluster.then_some(Scope::Cluster))
    }

    pub(crate) fn required(&self) -> Result<Scope, Failure> {
        self.scope().ok_or_else(|| {
            Failure::usage("no group, tenant or cluster was selected")
                .remedy("name a group after the archive, or pass --tenant TENANT or --cluster")
        })
    }
}
