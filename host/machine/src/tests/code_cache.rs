//! Tests of the on-disk cache of compiled code.

use super::kit::{Guest, apply, expect_reply, group, small_config};
use crate::{CodeCacheConfig, CodeOrigin, CompiledPlugin, Engine, EngineConfig};
use quorate_replica::ports::{GroupLimits, Plugin as _};
use std::{
    fs,
    path::PathBuf,
    sync::Arc,
    time::{Duration, SystemTime},
};
use tempfile::TempDir;

const CACHE_BYTES: u64 = 64 << 20;

fn cache_config(directory: &TempDir, owner: Option<&str>, bytes_max: u64) -> CodeCacheConfig {
    CodeCacheConfig { directory: directory.path().join("code"), owner: owner.map(str::to_owned), bytes_max }
}

/// Creates an engine that caches its code in `directory`.
fn engine(directory: &TempDir, owner: &str, bytes_max: u64) -> Engine {
    let code_cache = Some(cache_config(directory, Some(owner), bytes_max));
    Engine::new(&EngineConfig { code_cache, ..small_config() }).expect("starts")
}

fn guest(number: u64) -> Guest {
    Guest::store().apply(&format!("(call $ok_u64 (i64.const {number}))"))
}

fn compile(engine: &Engine, number: u64) -> Arc<CompiledPlugin> {
    let plugin = engine.compile(&guest(number).bytes()).unwrap_or_else(|refusal| panic!("{refusal}"));
    let mut instance = plugin.start(&group(), &GroupLimits::default()).expect("starts");
    assert_eq!(
        expect_reply(apply(instance.as_mut(), b"")).as_ref(),
        number.to_le_bytes(),
        "compiled and cached code must behave the same"
    );
    plugin
}

fn files(directory: &TempDir) -> Vec<PathBuf> {
    let listed = fs::read_dir(directory.path().join("code")).expect("the directory is readable");
    let mut files: Vec<_> = listed.map(|entry| entry.expect("an entry").path()).collect();
    files.sort();
    files
}

fn directory() -> TempDir {
    tempfile::tempdir().expect("a temporary directory")
}

#[test]
fn compiled_plugin_is_loaded_from_cache() {
    let directory = directory();
    let first = engine(&directory, "node 1", CACHE_BYTES);
    assert_eq!(compile(&first, 7).origin(), CodeOrigin::Compiled);
    assert_eq!(compile(&first, 7).origin(), CodeOrigin::Cached);
    // A new engine simulates a restart of the node.
    let second = engine(&directory, "node 1", CACHE_BYTES);
    assert_eq!(compile(&second, 7).origin(), CodeOrigin::Cached);
    assert_eq!(compile(&second, 8).origin(), CodeOrigin::Compiled, "another plugin");
}

#[test]
fn removing_cached_code_keeps_other_plugins() {
    let directory = directory();
    let engine = engine(&directory, "node 1", CACHE_BYTES);
    let removed = compile(&engine, 7).checked().digest;
    compile(&engine, 8);
    engine.remove_cached_code(removed);
    assert_eq!(files(&directory).len(), 1);
    assert_eq!(compile(&engine, 8).origin(), CodeOrigin::Cached);
    assert_eq!(compile(&engine, 7).origin(), CodeOrigin::Compiled);
}

#[test]
fn each_execution_version_has_its_own_code() {
    let (directory, bytes) = (directory(), guest(7).bytes());
    let engine = engine(&directory, "node 1", CACHE_BYTES);
    for origin in [CodeOrigin::Compiled, CodeOrigin::Cached] {
        for version in quorate_types::ExecutionVersion::ALL {
            assert_eq!(engine.load(&bytes, version).expect("it compiles").origin(), origin);
        }
    }
    engine.remove_cached_code(quorate_types::PluginDigest::of(&bytes));
    assert_eq!(files(&directory).len(), 0);
}

#[test]
fn code_of_another_engine_build_is_never_loaded() {
    use crate::{code_cache::CodeCache, settings};
    use quorate_types::{CodeId, ExecutionVersion::V1, PluginDigest};
    use wasmtime::{ModuleVersionStrategy, component::Component};

    let (directory, bytes) = (directory(), guest(7).bytes());
    let code = CodeId { plugin: PluginDigest::of(&bytes), execution: V1 };
    let mut settings = settings::config(&small_config(), V1).expect("valid settings");
    let current = wasmtime::Engine::new(&settings).expect("it starts");
    settings.module_version(ModuleVersionStrategy::Custom("48.0.7/1".to_owned())).expect("a short version");
    let older = wasmtime::Engine::new(&settings).expect("it starts");
    let open =
        |build| CodeCache::open(&cache_config(&directory, None, CACHE_BYTES), build).expect("it opens");

    open("old").store(code, &Component::new(&current, &bytes).expect("it compiles"));
    assert!(open("old").load(&current, code).is_some());
    assert!(open("new").load(&current, code).is_none(), "the cache key includes the build ID");
    open("new").store(code, &Component::new(&older, &bytes).expect("it compiles"));
    assert!(open("new").load(&current, code).is_none(), "the code also records its wasmtime release");
}

#[test]
fn code_from_another_node_is_never_loaded() {
    let directory = directory();
    compile(&engine(&directory, "node 1", CACHE_BYTES), 7);
    let [foreign] = &files(&directory)[..] else { panic!("one file") };
    let bytes = fs::read(foreign).expect("readable");
    let other = engine(&directory, "node 2", CACHE_BYTES);
    assert!(files(&directory).is_empty(), "a new owner must clear the directory");
    compile(&other, 7);
    // The other node's code is rejected even if it is stored under this node's own file name.
    let [own] = &files(&directory)[..] else { panic!("one file") };
    fs::write(own, bytes).expect("writable");
    assert_eq!(compile(&other, 7).origin(), CodeOrigin::Compiled);
    assert_eq!(compile(&other, 7).origin(), CodeOrigin::Cached, "the file was rewritten");
}

#[test]
fn code_of_another_plugin_is_never_loaded() {
    let directory = directory();
    let engine = engine(&directory, "node 1", CACHE_BYTES);
    compile(&engine, 7);
    let seven = files(&directory);
    compile(&engine, 8);
    let eight: Vec<_> = files(&directory).into_iter().filter(|file| !seven.contains(file)).collect();
    fs::copy(&seven[0], &eight[0]).expect("copied");
    assert_eq!(compile(&engine, 8).origin(), CodeOrigin::Compiled);
}

#[test]
fn corrupt_cache_files_are_rewritten() {
    let directory = directory();
    let engine = engine(&directory, "node 1", CACHE_BYTES);
    compile(&engine, 7);
    let [file] = &files(&directory)[..] else { panic!("one file") };
    let intact = fs::read(file).expect("readable");
    let corrupt = |change: &dyn Fn(&mut Vec<u8>)| {
        let mut bytes = intact.clone();
        change(&mut bytes);
        bytes
    };
    let corrupted = [
        Vec::new(),
        b"something else".to_vec(),
        corrupt(&|bytes| bytes.truncate(20)),
        corrupt(&|bytes| bytes.truncate(bytes.len() - 1)),
        corrupt(&|bytes| bytes.push(0)),
        corrupt(&|bytes| bytes[0] ^= 1),
        corrupt(&|bytes| bytes[44] ^= 0x80),
        corrupt(&|bytes| {
            let middle = bytes.len() / 2;
            bytes[middle] ^= 1;
        }),
    ];
    for (number, bytes) in corrupted.into_iter().enumerate() {
        fs::write(file, bytes).expect("writable");
        assert_eq!(compile(&engine, 7).origin(), CodeOrigin::Compiled, "corruption {number}");
        assert_eq!(fs::read(file).expect("readable").len(), intact.len());
    }
    // Compilation succeeds even if a directory is in place of the file.
    fs::remove_file(file).expect("removed");
    fs::create_dir(file).expect("created");
    assert_eq!(compile(&engine, 7).origin(), CodeOrigin::Compiled);
}

#[test]
fn full_cache_evicts_least_recently_used() {
    let directory = directory();
    compile(&engine(&directory, "node 1", CACHE_BYTES), 1);
    let file_bytes = fs::metadata(&files(&directory)[0]).expect("a file").len();
    let engine = engine(&directory, "node 1", file_bytes * 5 / 2);
    compile(&engine, 2);
    assert_eq!(compile(&engine, 1).origin(), CodeOrigin::Cached);
    compile(&engine, 3);
    assert_eq!(files(&directory).len(), 2, "only two files fit");
    assert_eq!(compile(&engine, 1).origin(), CodeOrigin::Cached);
    assert_eq!(
        compile(&engine, 2).origin(),
        CodeOrigin::Compiled,
        "the least recently used file was evicted"
    );
}

#[test]
fn shared_cache_reuses_code_and_keeps_unrelated_files() {
    let directory = directory();
    let shared = || {
        Engine::new(&EngineConfig {
            code_cache: Some(cache_config(&directory, None, CACHE_BYTES)),
            ..small_config()
        })
    };
    let first = shared().expect("starts");
    let second = shared().expect("starts");
    assert_eq!(compile(&first, 7).origin(), CodeOrigin::Compiled);
    assert_eq!(compile(&second, 7).origin(), CodeOrigin::Cached);
    let now = SystemTime::now();
    let old = now - Duration::from_secs(24 * 60 * 60);
    let others = [
        // Another version's code, a write in progress, and an interrupted write.
        ("a-0123456789abcdef.code", old),
        ("b.1-1.new", now),
        ("b.1-2.new", old),
        // The user's own files.
        ("letter", old),
        ("letter.new", old),
        ("secret.code", old),
    ];
    for (name, modified) in &others {
        let file = fs::File::create(directory.path().join("code").join(name)).expect("written");
        file.set_modified(*modified).expect("its time is set");
    }
    assert_eq!(compile(&shared().expect("starts"), 7).origin(), CodeOrigin::Cached);
    let is_removed = |name: &str| !directory.path().join("code").join(name).exists();
    let removed: Vec<&str> = others.iter().map(|(name, _)| *name).filter(|name| is_removed(name)).collect();
    assert_eq!(removed, ["b.1-2.new"]);
}

#[test]
fn shared_cache_size_limit_counts_the_files_of_all_engines() {
    let directory = directory();
    let shared = |bytes_max| {
        let code_cache = Some(cache_config(&directory, None, bytes_max));
        Engine::new(&EngineConfig { code_cache, ..small_config() }).expect("starts")
    };
    compile(&shared(CACHE_BYTES), 1);
    let file_bytes = fs::metadata(&files(&directory)[0]).expect("a file").len();
    let [first, second] = [shared(file_bytes * 5 / 2), shared(file_bytes * 5 / 2)];
    compile(&first, 2);
    compile(&second, 3);
    assert_eq!(files(&directory).len(), 2, "the limit must count the files of both engines");
    assert_eq!(compile(&first, 2).origin(), CodeOrigin::Cached);
    compile(&second, 4);
    assert_eq!(
        compile(&second, 2).origin(),
        CodeOrigin::Cached,
        "use by the other engine must prevent eviction"
    );
}

#[cfg(unix)]
#[test]
fn world_writable_shared_cache_is_refused() {
    use std::os::unix::fs::PermissionsExt;
    let directory = directory();
    let shared = cache_config(&directory, None, CACHE_BYTES);
    fs::create_dir(&shared.directory).expect("created");
    fs::set_permissions(&shared.directory, fs::Permissions::from_mode(0o777))
        .expect("this user owns the directory");
    let error = Engine::new(&EngineConfig { code_cache: Some(shared), ..small_config() })
        .expect_err("other users can write to the directory");
    assert!(error.to_string().contains("writable by other users"), "{error}");
}

#[test]
fn leftover_temporary_file_is_removed() {
    let directory = directory();
    compile(&engine(&directory, "node 1", CACHE_BYTES), 7);
    fs::write(directory.path().join("code/x.1-1.new"), "half").expect("written");
    let engine = engine(&directory, "node 1", CACHE_BYTES);
    assert_eq!(files(&directory).len(), 1);
    assert_eq!(compile(&engine, 7).origin(), CodeOrigin::Cached);
}

#[test]
fn unusable_cache_directory_is_an_error() {
    let directory = directory();
    fs::write(directory.path().join("code"), "a file").expect("written");
    let code_cache = Some(cache_config(&directory, None, CACHE_BYTES));
    let error =
        Engine::new(&EngineConfig { code_cache, ..small_config() }).expect_err("the path is not a directory");
    assert!(error.to_string().contains("cannot use the code cache directory"), "{error}");
}

#[test]
fn cache_writable_by_other_users_is_discarded() {
    use std::os::unix::fs::PermissionsExt;

    let directory = directory();
    compile(&engine(&directory, "node 1", CACHE_BYTES), 7);
    fs::set_permissions(directory.path().join("code"), fs::Permissions::from_mode(0o770)).expect("it exists");
    assert_eq!(compile(&engine(&directory, "node 1", CACHE_BYTES), 7).origin(), CodeOrigin::Compiled);
    assert_eq!(compile(&engine(&directory, "node 1", CACHE_BYTES), 7).origin(), CodeOrigin::Cached);
}
