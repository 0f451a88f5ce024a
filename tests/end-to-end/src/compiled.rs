//! Keeps nodes from compiling large plugins, such as those that contain an interpreter.
//!
//! A node compiles at a low priority, so other tests could delay an upload beyond any timeout. The command line
//! compiles at normal priority and without a deadline, and the node then finds the code in a shared cache.

use crate::{Cluster, Settings, binary};
use std::{
    env, fs,
    os::unix::fs::{DirBuilderExt, symlink},
    path::{Path, PathBuf},
    process::Command,
};

/// Names the code cache of a node.
const COMPILED_VARIABLE: &str = "QUORATE_COMPILED";
/// The code cache of the command line, relative to `XDG_CACHE_HOME`.
const COMMAND_LINE_CACHE: &str = "quorate/compiled";

/// Compiles a component into the cache that the nodes of all tests share, if they share one.
///
/// # Panics
/// If the component is not a valid plugin.
pub fn precompile(component: &Path) {
    let Some(shared) = env::var_os(COMPILED_VARIABLE) else { return };
    fs::DirBuilder::new().recursive(true).mode(0o700).create(&shared).expect("the cache is writable");
    let caches = tempfile::tempdir().expect("a temporary directory");
    fs::create_dir(caches.path().join("quorate")).expect("the directory is writable");
    symlink(shared, caches.path().join(COMMAND_LINE_CACHE)).expect("the directory is writable");
    let mut check = Command::new(binary());
    check.args(["plugin", "check"]).arg(component).env("XDG_CACHE_HOME", caches.path());
    let output = check.output().expect("quorate runs");
    assert!(output.status.success(), "{output:?}");
}

impl Cluster {
    /// Starts three nodes that find every plugin compiled which `quorate plugin test` or `check` has run.
    ///
    /// # Panics
    /// If a node does not start.
    pub async fn start_with_code_of_command_line() -> Self {
        let default = || env::home_dir().expect("the user has a home directory").join(".cache");
        let cache =
            env::var_os("XDG_CACHE_HOME").map_or_else(default, PathBuf::from).join(COMMAND_LINE_CACHE);
        let settings = Settings::default();
        let mut cluster = Self::prepare(&settings);
        for id in 1..=settings.nodes {
            cluster.node_mut(id).set_environment([(COMPILED_VARIABLE, cache.clone().into())]);
        }
        cluster.start_initial_nodes().unwrap_or_else(|error| panic!("{error}"));
        cluster.ready().await;
        cluster
    }
}
