//! Tests of the on-disk cache of compiled code.

use super::kit::{Guest, apply, group, reply, small};
use crate::{CodeCacheConfig, CodeOrigin, CompiledPlugin, Engine, EngineConfig};
use quorate_replica::ports::{GroupLimits, Plugin as _};
use std::{
    fs,
    path::PathBuf,
    sync::Arc,
    time::{Duration, SystemTime},
};
use tempfile::TempDir;

const ROOM: u64 = 64 << 20;

fn cache(folder: &TempDir, owner: Option<&str>, bytes_max: u64) -> CodeCacheConfig {
    CodeCacheConfig { folder: folder.path().join("code"), owner: owner.map(str::to_owned), bytes_max }
}

/// Creates an engine that caches its code in `directory`.
fn engine(folder: &TempDir, owner: &str, bytes_max: u64) -> Engine {
    let code_cache = Some(cache(folder, Some(owner), bytes_max));
    Engine::new(&EngineConfig { code_cache, ..small() }).expect("starts")
}

fn guest(number: u64) -> Guest {
    Guest::store().apply(&format!("(call $ok_u64 (i64.const {number}))"))
}

fn compile(engine: &Engine, number: u64) -> Arc<CompiledPlugin> {
    let plugin = engine.compile(&guest(number).bytes()).unwrap_or_else(|refusal| panic!("{refusal}"));
    let mut instance = plugin.start(&group(), &GroupLimits::default()).expect("starts");
    assert_eq!(reply(apply(instance.as_mut(), b"")).as_ref(), number.to_le_bytes(), "compiled and cached code must behave the same");
    plugin
}

fn files(folder: &TempDir) -> Vec<PathBuf> {
    let listed = fs::read_dir(folder.path().join("code")).expect("the directory is readable");
    let mut files: Vec<_> = listed.map(|entry| entry.expect("an entry").path()).collect();
    files.sort();
    files
}

fn folder() -> TempDir {
    tempfile::tempdir().expect("a temporary directory")
}

#[test]
fn a_plugin_is_compiled_once_and_loaded_from_then_on() {
    let folder = folder();
    let first = engine(&folder, "node 1", ROOM);
    assert_eq!(compile(&first, 7).origin(), CodeOrigin::Compiled);
    assert_eq!(compile(&first, 7).origin(), CodeOrigin::Cached);
    // A new engine simulates a restart of the node.
    let second = engine(&folder, "node 1", ROOM);
    assert_eq!(compile(&second, 7).origin(), CodeOrigin::Cached);
    assert_eq!(compile(&second, 8).origin(), CodeOrigin::Compiled, "another plugin");
}

#[test]
fn the_code_of_one_plugin_is_removed_and_that_of_others_stays() {
    let folder = folder();
    let engine = engine(&folder, "node 1", ROOM);
    let removed = compile(&engine, 7).checked().digest;
    compile(&engine, 8);
    engine.remove_code(removed);
    assert_eq!(files(&folder).len(), 1);
    assert_eq!(compile(&engine, 8).origin(), CodeOrigin::Cached);
    assert_eq!(compile(&engine, 7).origin(), CodeOrigin::Compiled);
}

#[test]
fn each_execution_version_has_its_own_code() {
    let (folder, bytes) = (folder(), guest(7).bytes());
    let engine = engine(&folder, "node 1", ROOM);
    for origin in [CodeOrigin::Compiled, CodeOrigin::Cached] {
        for version in quorate_types::ExecutionVersion::ALL {
            assert_eq!(engine.load(&bytes, version).expect("it compiles").origin(), origin);
        }
    }
    engine.remove_code(quorate_types::PluginDigest::of(&bytes));
    assert_eq!(files(&folder).len(), 0);
}

#[test]
fn code_of_another_engine_build_is_never_loaded() {
    use crate::{code_cache::CodeCache, settings};
    use quorate_types::{CodeId, ExecutionVersion::V1, PluginDigest};
    use wasmtime::{ModuleVersionStrategy, component::Component};

    let (folder, bytes) = (folder(), guest(7).bytes());
    let code = CodeId { plugin: PluginDigest::of(&bytes), execution: V1 };
    let mut settings = settings::config(&small(), V1).expect("valid settings");
    let current = wasmtime::Engine::new(&settings).expect("it starts");
    settings.module_version(ModuleVersionStrategy::Custom("48.0.7/1".to_owned())).expect("a short version");
    let older = wasmtime::Engine::new(&settings).expect("it starts");
    let open = |build| CodeCache::open(&cache(&folder, None, ROOM), build).expect("it opens");

    open("old").keep(code, &Component::new(&current, &bytes).expect("it compiles"));
    assert!(open("old").load(&current, code).is_some());
    assert!(open("new").load(&current, code).is_none(), "the cache key includes the build ID");
    open("new").keep(code, &Component::new(&older, &bytes).expect("it compiles"));
    assert!(open("new").load(&current, code).is_none(), "the code also records its wasmtime release");
}

#[test]
fn what_another_node_compiled_is_never_loaded() {
    let folder = folder();
    compile(&engine(&folder, "node 1", ROOM), 7);
    let [foreign] = &files(&folder)[..] else { panic!("one file") };
    let bytes = fs::read(foreign).expect("readable");
    let other = engine(&folder, "node 2", ROOM);
    assert!(files(&folder).is_empty(), "a new owner must clear the directory");
    compile(&other, 7);
    // The foreign code is also rejected under this node's own file name.
    let [own] = &files(&folder)[..] else { panic!("one file") };
    fs::write(own, bytes).expect("writable");
    assert_eq!(compile(&other, 7).origin(), CodeOrigin::Compiled);
    assert_eq!(compile(&other, 7).origin(), CodeOrigin::Cached, "the file was rewritten");
}

#[test]
fn the_code_of_another_plugin_is_never_loaded() {
    let folder = folder();
    let engine = engine(&folder, "node 1", ROOM);
    compile(&engine, 7);
    let seven = files(&folder);
    compile(&engine, 8);
    let eight: Vec<_> = files(&folder).into_iter().filter(|file| !seven.contains(file)).collect();
    fs::copy(&seven[0], &eight[0]).expect("copied");
    assert_eq!(compile(&engine, 8).origin(), CodeOrigin::Compiled);
}

#[test]
fn damaged_files_are_refused_and_written_anew() {
    let folder = folder();
    let engine = engine(&folder, "node 1", ROOM);
    compile(&engine, 7);
    let [file] = &files(&folder)[..] else { panic!("one file") };
    let whole = fs::read(file).expect("readable");
    let damage = |change: &dyn Fn(&mut Vec<u8>)| {
        let mut bytes = whole.clone();
        change(&mut bytes);
        bytes
    };
    let damaged = [
        Vec::new(),
        b"something else".to_vec(),
        damage(&|bytes| bytes.truncate(20)),
        damage(&|bytes| bytes.truncate(bytes.len() - 1)),
        damage(&|bytes| bytes.push(0)),
        damage(&|bytes| bytes[0] ^= 1),
        damage(&|bytes| bytes[44] ^= 0x80),
        damage(&|bytes| {
            let middle = bytes.len() / 2;
            bytes[middle] ^= 1;
        }),
    ];
    for (number, bytes) in damaged.into_iter().enumerate() {
        fs::write(file, bytes).expect("writable");
        assert_eq!(compile(&engine, 7).origin(), CodeOrigin::Compiled, "corruption {number}");
        assert_eq!(fs::read(file).expect("readable").len(), whole.len());
    }
    // Compilation succeeds even if a directory is in place of the file.
    fs::remove_file(file).expect("removed");
    fs::create_dir(file).expect("created");
    assert_eq!(compile(&engine, 7).origin(), CodeOrigin::Compiled);
}

#[test]
fn the_cache_is_bounded_and_keeps_what_was_used_last() {
    let folder = folder();
    compile(&engine(&folder, "node 1", ROOM), 1);
    let one = fs::metadata(&files(&folder)[0]).expect("a file").len();
    let engine = engine(&folder, "node 1", one * 5 / 2);
    compile(&engine, 2);
    assert_eq!(compile(&engine, 1).origin(), CodeOrigin::Cached);
    compile(&engine, 3);
    assert_eq!(files(&folder).len(), 2, "only two files fit");
    assert_eq!(compile(&engine, 1).origin(), CodeOrigin::Cached);
    assert_eq!(compile(&engine, 2).origin(), CodeOrigin::Compiled, "the least recently used file was evicted");
}

#[test]
fn programs_of_one_user_share_what_they_compile_and_leave_what_is_of_others() {
    let folder = folder();
    let shared = || Engine::new(&EngineConfig { code_cache: Some(cache(&folder, None, ROOM)), ..small() });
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
        let file = fs::File::create(folder.path().join("code").join(name)).expect("written");
        file.set_modified(*modified).expect("its time is set");
    }
    assert_eq!(compile(&shared().expect("starts"), 7).origin(), CodeOrigin::Cached);
    let is_gone = |name: &str| !folder.path().join("code").join(name).exists();
    let gone: Vec<&str> = others.iter().map(|(name, _)| *name).filter(|name| is_gone(name)).collect();
    assert_eq!(gone, ["b.1-2.new"]);
}

#[test]
fn programs_that_share_a_folder_keep_no_more_in_it_than_one_alone() {
    let folder = folder();
    let shared = |bytes_max| {
        let code_cache = Some(cache(&folder, None, bytes_max));
        Engine::new(&EngineConfig { code_cache, ..small() }).expect("starts")
    };
    compile(&shared(ROOM), 1);
    let one = fs::metadata(&files(&folder)[0]).expect("a file").len();
    let [first, second] = [shared(one * 5 / 2), shared(one * 5 / 2)];
    compile(&first, 2);
    compile(&second, 3);
    assert_eq!(files(&folder).len(), 2, "the limit must count the files of both engines");
    assert_eq!(compile(&first, 2).origin(), CodeOrigin::Cached);
    compile(&second, 4);
    assert_eq!(compile(&second, 2).origin(), CodeOrigin::Cached, "use by the other engine must prevent eviction");
}

#[cfg(unix)]
#[test]
fn a_shared_folder_to_which_others_may_write_is_not_used() {
    use std::os::unix::fs::PermissionsExt;
    let folder = folder();
    let shared = cache(&folder, None, ROOM);
    fs::create_dir(&shared.folder).expect("created");
    fs::set_permissions(&shared.folder, fs::Permissions::from_mode(0o777)).expect("this user owns the directory");
    let error = Engine::new(&EngineConfig { code_cache: Some(shared), ..small() }).expect_err("other users can write to the directory");
    assert!(error.to_string().contains("writable by other users"), "{error}");
}

#[test]
fn what_a_crash_left_is_removed() {
    let folder = folder();
    compile(&engine(&folder, "node 1", ROOM), 7);
    fs::write(folder.path().join("code/x.1-1.new"), "half").expect("written");
    let engine = engine(&folder, "node 1", ROOM);
    assert_eq!(files(&folder).len(), 1);
    assert_eq!(compile(&engine, 7).origin(), CodeOrigin::Cached);
}

#[test]
fn a_folder_that_cannot_be_is_an_error() {
    let folder = folder();
    fs::write(folder.path().join("code"), "a file").expect("written");
    let code_cache = Some(cache(&folder, None, ROOM));
    let error = Engine::new(&EngineConfig { code_cache, ..small() }).expect_err("the path is not a directory");
    assert!(error.to_string().contains("cannot use the code cache directory"), "{error}");
}

#[test]
fn code_that_other_users_could_have_written_is_compiled_again() {
    use std::os::unix::fs::PermissionsExt;

    let folder = folder();
    compile(&engine(&folder, "node 1", ROOM), 7);
    fs::set_permissions(folder.path().join("code"), fs::Permissions::from_mode(0o770)).expect("it exists");
    assert_eq!(compile(&engine(&folder, "node 1", ROOM), 7).origin(), CodeOrigin::Compiled);
    assert_eq!(compile(&engine(&folder, "node 1", ROOM), 7).origin(), CodeOrigin::Cached);
}
