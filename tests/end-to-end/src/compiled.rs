//! Keeps nodes from compiling large plugins, such as those that contain an interpreter.
//!
//! A node compiles at a low priority, so other tests could delay an upload beyond any timeout. The command line
//! compiles at normal priority and without a deadline, and the node then finds the code in a shared cache.

use crate::{Cluster, Node, Settings, binary};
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
    if let Some(shared) = env::var_os(COMPILED_VARIABLE) {
        compile_into(Path::new(&shared), component);
    }
}

/// Compiles a component into `cache`, by running `quorate plugin check` with its own cache linked to that directory.
pub(crate) fn compile_into(cache: &Path, component: &Path) {
    fs::DirBuilder::new().recursive(true).mode(0o700).create(cache).expect("the cache is writable");
    let caches = tempfile::tempdir().expect("a temporary directory");
    fs::create_dir(caches.path().join("quorate")).expect("the directory is writable");
    symlink(cache, caches.path().join(COMMAND_LINE_CACHE)).expect("the directory is writable");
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
        Self::prepare(&Settings::default()).start_with_code_cache(&cache).await
    }

    /// Returns the code cache that all tests share or, if there is none, a directory for this cluster's nodes to share.
    pub(crate) fn shared_code_cache(&self) -> PathBuf {
        env::var_os(COMPILED_VARIABLE).map_or_else(|| self.directory().join("compiled"), PathBuf::from)
    }

    /// Starts a prepared cluster whose nodes all use `cache`, including those that join later.
    pub(crate) async fn start_with_code_cache(mut self, cache: &Path) -> Self {
        for id in self.nodes().iter().map(Node::id).collect::<Vec<_>>() {
            self.node_mut(id).set_environment([(COMPILED_VARIABLE, cache.into())]);
        }
        self.start_initial_nodes().unwrap_or_else(|error| panic!("{error}"));
        self.ready().await;
        self
    }
}
