//! Loads the example plugins that `cargo xtask test` builds, and compiles each once for all tests.

use quorate_machine::{CheckedPlugin, CodeCacheConfig, CompiledPlugin, Engine, EngineConfig};
use quorate_replica::ports::GroupLimits;
use quorate_script::{PluginUnderTest, Script, Step};
use quorate_skip::report_skipped;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::{env, fs};

pub(crate) fn config() -> EngineConfig {
    // Compiling a plugin that embeds an interpreter takes longer than running all of its tests.
    let code_cache = env::var_os("QUORATE_COMPILED").map(CodeCacheConfig::shared);
    EngineConfig { instances_max: 128, code_cache, ..EngineConfig::default() }
}

pub(crate) fn engine() -> &'static Engine {
    static ENGINE: OnceLock<Engine> = OnceLock::new();
    ENGINE.get_or_init(|| Engine::new(&config()).unwrap())
}

/// Compiles the component `NAME.wasm` with `engine` instead of the shared engine.
pub(crate) fn load(engine: &Engine, name: &str) -> PluginUnderTest {
    let plugin = engine.compile(&fs::read(directory().join(format!("{name}.wasm"))).unwrap()).unwrap();
    PluginUnderTest { digest: plugin.digest(), plugin, limits: GroupLimits::default() }
}

/// Returns the directory that holds the built components.
fn directory() -> PathBuf {
    let directory = env::var_os("QUORATE_PLUGINS").map(PathBuf::from);
    directory.unwrap_or_else(|| {
        panic!("QUORATE_PLUGINS is not set: these tests are run by `cargo xtask test`, which builds what they need")
    })
}

/// Returns the plugin `name` in this language. If the language is skipped, reports that in the test output
/// and returns `None`.
pub(crate) fn subject(language: &str, name: &str) -> Option<PluginUnderTest> {
    component_unless_skipped(language, &format!("{language}-{name}"))
}

/// Returns the component `NAME.wasm`, or `None` if its language is skipped.
pub(crate) fn component_unless_skipped(language: &str, name: &str) -> Option<PluginUnderTest> {
    (!skip_if_unbuildable(language)).then(|| component(&format!("{name}.wasm")))
}

/// Returns whether this machine cannot build plugins in `language`. If so, reports the test as skipped.
pub(crate) fn skip_if_unbuildable(language: &str) -> bool {
    let reason = fs::read_to_string(directory().join(format!("{language}.skipped")));
    reason.inspect(|reason| report_skipped(&format!("plugins in {language}"), reason)).is_ok()
}

/// Returns the compiled plugin for a file in the components directory.
pub(crate) fn component(file: &str) -> PluginUnderTest {
    compiled(&directory().join(file))
}

/// Returns the compiled plugin for the file at `path`. Each file is compiled once per process.
pub(crate) fn compiled(path: &Path) -> PluginUnderTest {
    type Compiled = Arc<OnceLock<Arc<CompiledPlugin>>>;
    static CACHE: Mutex<BTreeMap<PathBuf, Compiled>> = Mutex::new(BTreeMap::new());
    let compiled =
        CACHE.lock().unwrap_or_else(PoisonError::into_inner).entry(path.to_owned()).or_default().clone();
    // The mutex of `CACHE` is released by now, so other plugins can be compiled concurrently.
    let plugin = compiled
        .get_or_init(|| {
            // With this file lock, concurrent test processes wait until the first has put the compiled code
            // into the cache, instead of all compiling the plugin.
            let lock = Path::new(env!("CARGO_TARGET_TMPDIR")).join(path.file_name().unwrap());
            let lock = fs::File::create(lock.with_extension("lock")).unwrap();
            lock.lock().unwrap();
            let bytes = fs::read(path)
                .unwrap_or_else(|error| panic!("{}: {error}; run `cargo xtask test`", path.display()));
            engine().compile(&bytes).unwrap_or_else(|refusal| panic!("{}: {refusal}", path.display()))
        })
        .clone();
    let digest = plugin.checked().digest;
    PluginUnderTest { plugin, digest, limits: GroupLimits::default() }
}

/// Describes `LANGUAGE-NAME.wasm` without compiling it.
pub(crate) fn checked(language: &str, name: &str) -> CheckedPlugin {
    engine().check(&fs::read(directory().join(format!("{language}-{name}.wasm"))).unwrap()).unwrap()
}

/// Returns whether `LANGUAGE-NAME.wasm` imports `range`, and whether it exports `resharding`.
pub(crate) fn range_interfaces(language: &str, name: &str) -> (bool, bool) {
    let checked = checked(language, name);
    (checked.imports_range, checked.has_resharding)
}

/// Reads the test script of the plugin `name`.
pub(crate) fn script(name: &str) -> Script {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("{name}.toml"));
    let text = fs::read_to_string(&path).unwrap();
    Script::parse(&text).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

/// Returns all commands of a script, in order.
pub(crate) fn commands(script: &Script) -> Vec<bytes::Bytes> {
    let steps = script.cases.iter().flat_map(|case| &case.steps);
    let entries =
        steps.filter_map(|(step, _)| if let Step::Apply(commands) = step { Some(commands) } else { None });
    entries.flatten().cloned().collect()
}
