//! The examples, built by `cargo xtask test` and compiled once for all tests.

use quorate_machine::{CodeCacheConfig, CompiledPlugin, Engine, EngineConfig};
use quorate_replica::ports::GroupLimits;
use quorate_script::{Script, Step, Subject};
use quorate_skip::say_skipped;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::{env, fs};

pub(crate) fn config() -> EngineConfig {
    // An interpreter takes longer to compile than all of its tests to run.
    let code_cache = env::var_os("QUORATE_COMPILED").map(CodeCacheConfig::shared);
    EngineConfig { instances_max: 128, code_cache, ..EngineConfig::default() }
}

pub(crate) fn engine() -> &'static Engine {
    static ENGINE: OnceLock<Engine> = OnceLock::new();
    ENGINE.get_or_init(|| Engine::new(&config()).unwrap())
}

/// The component `NAME.wasm` on another engine than the shared one.
pub(crate) fn load(engine: &Engine, name: &str) -> Subject {
    let plugin = engine.compile(&fs::read(folder().join(format!("{name}.wasm"))).unwrap()).unwrap();
    Subject { digest: plugin.digest(), plugin, limits: GroupLimits::default() }
}

/// The folder with the components.
fn folder() -> PathBuf {
    let folder = env::var_os("QUORATE_PLUGINS").map(PathBuf::from);
    folder.unwrap_or_else(|| {
        panic!("QUORATE_PLUGINS is not set: these tests are run by `cargo xtask test`, which builds what they need")
    })
}

/// The plugin in this language; none when the language is skipped, which is said where everybody sees it.
pub(crate) fn subject(language: &str, name: &str) -> Option<Subject> {
    unless_skipped(language, &format!("{language}-{name}"))
}

/// The component `NAME.wasm`, unless its language is skipped.
pub(crate) fn unless_skipped(language: &str, name: &str) -> Option<Subject> {
    if let Ok(why) = fs::read_to_string(folder().join(format!("{language}.skipped"))) {
        say_skipped(name, &why);
        return None;
    }
    Some(component(&format!("{name}.wasm")))
}

/// The plugin in this file of the folder with the components.
pub(crate) fn component(file: &str) -> Subject {
    compiled(&folder().join(file))
}

/// The plugin in this file.
pub(crate) fn compiled(path: &Path) -> Subject {
    type Compiled = Arc<OnceLock<Arc<CompiledPlugin>>>;
    static ALL: Mutex<BTreeMap<PathBuf, Compiled>> = Mutex::new(BTreeMap::new());
    let compiled =
        ALL.lock().unwrap_or_else(PoisonError::into_inner).entry(path.to_owned()).or_default().clone();
    // Others may be compiled meanwhile.
    let plugin = compiled
        .get_or_init(|| {
            // Concurrent tests wait for the first one's code in the cache, instead of all compiling it.
            let lock = Path::new(env!("CARGO_TARGET_TMPDIR")).join(path.file_name().unwrap());
            let lock = fs::File::create(lock.with_extension("lock")).unwrap();
            lock.lock().unwrap();
            let bytes = fs::read(path)
                .unwrap_or_else(|error| panic!("{}: {error}; run `cargo xtask test`", path.display()));
            engine().compile(&bytes).unwrap_or_else(|refusal| panic!("{}: {refusal}", path.display()))
        })
        .clone();
    let digest = plugin.checked().digest;
    Subject { plugin, digest, limits: GroupLimits::default() }
}

/// Whether `LANGUAGE-NAME.wasm` imports `range`, and whether it exports `resharding`.
pub(crate) fn range_interfaces(language: &str, name: &str) -> (bool, bool) {
    let checked =
        engine().check(&fs::read(folder().join(format!("{language}-{name}.wasm"))).unwrap()).unwrap();
    (checked.imports_range, checked.has_resharding)
}

/// The script of a plugin.
pub(crate) fn script(name: &str) -> Script {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("{name}.toml"));
    let text = fs::read_to_string(&path).unwrap();
    Script::parse(&text).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

/// All commands of a script, in order.
pub(crate) fn commands(script: &Script) -> Vec<bytes::Bytes> {
    let steps = script.cases.iter().flat_map(|case| &case.steps);
    let entries =
        steps.filter_map(|(step, _)| if let Step::Apply(commands) = step { Some(commands) } else { None });
    entries.flatten().cloned().collect()
}
