//! Unpacks the archives of released test data. Each release has one, with the data directories of a one-node
//! cluster (`one`) and of a three-node cluster (`three`), and plugins that the release's toolchain built
//! (`plugins`).

use lzma_rust2::LzmaReader;
use quorate_types::Level;
use std::{
    env,
    fs::{self, File},
    io::{self, BufReader},
    path::{Path, PathBuf},
    process::{Command, Stdio},
};
use tempfile::TempDir;

/// The memory limit for decompression.
const UNPACKING_KIB_MAX: u32 = 128 * 1024;

/// A released version.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Release {
    V0_1,
    V0_2,
    V0_3,
    V0_4,
}

impl Release {
    pub(crate) const ALL: [Self; 4] = [Self::V0_1, Self::V0_2, Self::V0_3, Self::V0_4];
    pub(crate) const PREVIOUS: Self = Self::ALL[Self::ALL.len() - 1];

    /// The release's Git commit, which is used in the names of the release's files.
    pub(crate) fn commit(self) -> &'static str {
        match self {
            Self::V0_1 => "b854ea1",
            Self::V0_2 => "68d249b4",
            Self::V0_3 => "650fa76b",
            Self::V0_4 => "b21e07db",
        }
    }

    /// Returns whether this machine cannot run the groups in the release's data, and if so reports the test as skipped.
    /// Before 0.3, they are on execution version 1, which binds them to the architecture that they were created on.
    pub(crate) fn skip_if_foreign(self) -> bool {
        let is_foreign = self < Self::V0_3 && !cfg!(target_arch = "x86_64");
        if is_foreign {
            quorate_skip::report_skipped(
                &format!("the data of release {}", self.commit()),
                "its groups need x86-64",
            );
        }
        is_foreign
    }

    /// The release's highest level, and its data format at that level.
    pub(crate) fn level_and_format(self) -> (u32, u32) {
        match self {
            Self::V0_1 => (1, 1),
            Self::V0_2 => (8, 3),
            Self::V0_3 => (16, 11),
            Self::V0_4 => (17, 12),
        }
    }

    /// Whether this version has a higher level than the release.
    pub(crate) fn needs_finalization(self) -> bool {
        self.level_and_format().0 < Level::SUPPORTED_MAX.0
    }

    /// Returns the path of a file that `cargo xtask test` has built from the release's commit, such as
    /// `quorate`. If the file is missing, reports the test as skipped and returns `None`.
    pub(crate) fn built_file(self, file: &str) -> Option<PathBuf> {
        let path = env::var_os("QUORATE_RELEASES")
            .map(|releases| Path::new(&releases).join(self.commit()).join(file));
        let path = path.filter(|path| path.exists());
        if path.is_none() {
            let reason = "it is not built; `cargo xtask test --released` needs the git history and the toolchain for that";
            quorate_skip::report_skipped(&format!("{file} of release {}", self.commit()), reason);
        }
        path
    }
}

fn released_path(file: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("released").join(file)
}

/// Reads a text file from `released/`, the directory that also holds the archives.
pub(crate) fn read_text(file: &str) -> String {
    fs::read_to_string(released_path(file)).expect("the file is in the repository")
}

/// Unpacks a release's archive into a new temporary directory.
pub(crate) fn unpack(release: Release) -> TempDir {
    let directory = TempDir::with_prefix("quorate-compatibility-").expect("a temporary directory");
    let archive = released_path(&format!("{}.tar.lzma", release.commit()));
    let packed = BufReader::new(File::open(archive).expect("the archive is in the repository"));
    let mut unpacked =
        LzmaReader::new_mem_limit(packed, UNPACKING_KIB_MAX, None).expect("the archive is valid LZMA");
    let mut tar = Command::new("tar")
        .args(["-x", "-C"])
        .arg(directory.path())
        .stdin(Stdio::piped())
        .spawn()
        .expect("tar is installed");
    io::copy(&mut unpacked, &mut tar.stdin.take().expect("stdin is piped"))
        .expect("tar reads its whole input");
    assert!(tar.wait().expect("tar exits").success());
    directory
}
