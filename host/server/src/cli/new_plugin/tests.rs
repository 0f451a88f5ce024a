//! Tests of `quorate plugin new`.

use super::template::{EXAMPLE, NAME};
use super::*;
use tempfile::TempDir;

/// Creates a directory that looks like a clone of Quorate. Its path contains the `NAME` placeholder, which
/// must not be replaced there.
fn clone() -> TempDir {
    let folder = tempfile::Builder::new().prefix(NAME).tempdir().expect("a temporary directory");
    let sdk = folder.path().join(SDK_IN_CLONE);
    fs::create_dir_all(&sdk).expect("the directory is created");
    fs::write(sdk.join("Cargo.toml"), format!("[package]\n{SDK_PACKAGE}\n")).expect("the manifest is written");
    folder
}

fn arguments(name: &str) -> PluginNewArguments {
    PluginNewArguments {
        name: name.to_owned(),
        lang: PluginLanguageArgument::default(),
        kind: PluginKindArgument::default(),
        typed: false,
        sdk: None,
    }
}

fn read(folder: &Path, file: &str) -> String {
    fs::read_to_string(folder.join(file)).unwrap_or_else(|error| panic!("{file}: {error}"))
}

#[test]
fn a_plugin_is_begun_in_a_folder_of_its_name() {
    let clone = clone();
    let here = clone.path().join("deep/down");
    fs::create_dir_all(&here).expect("the directory is created");
    let report = begin(&arguments("ballot-box"), &here).expect("the plugin is created");
    assert_eq!((report.name.as_str(), report.folder.as_path()), ("ballot-box", Path::new("ballot-box")));
    let folder = here.join("ballot-box");
    let manifest: toml::Table = read(&folder, "Cargo.toml").parse().expect("TOML");
    assert_eq!(manifest["package"]["metadata"]["quorate"]["retry_timers"].as_bool(), Some(true));
    assert_eq!(manifest["package"]["name"].as_str(), Some("ballot-box"));
    // An integer overflow must trap in the component, as it does in a test.
    assert_eq!(manifest["profile"]["release"]["overflow-checks"].as_bool(), Some(true));
    let lock = read(&folder, "Cargo.lock");
    assert!(lock.contains("name = \"ballot-box\"") && !lock.contains("greeter"), "{lock}");
    let sdk = clone.path().join(SDK_IN_CLONE);
    assert_eq!(manifest["dependencies"]["quorate-guest"]["path"].as_str(), sdk.to_str());
    assert!(read(&folder, "src/lib.rs").contains("export_store_machine!"));
    let readme = read(&folder, "README.md");
    assert!(readme.contains("me/ballot-box@1 ballot-box.wasm") && !readme.contains(NAME), "{readme}");
    assert!(readme.contains("submit me/first tea") && !readme.contains(EXAMPLE), "{readme}");
    assert!(read(&folder, ".gitignore").contains("target"));
    assert!(read(&folder, ".cargo/config.toml").contains("stack-size"));
}

#[test]
fn nothing_is_left_of_a_plugin_that_cannot_be_written() {
    let here = TempDir::new().expect("a temporary directory");
    let folder = here.path().join("ballot-box");
    fs::create_dir(&folder).expect("the directory is created");
    let files = ["src", "src/lib.rs"].map(|file| (file.to_owned(), String::new()));
    let error = fill(&folder, files.into()).expect_err("`src` is a file, not a directory");
    assert!(matches!(error, NewPluginError::Io { .. }), "{error}");
    assert!(!folder.exists(), "the directory must be removed so that a retry can create it");
}

#[test]
fn a_memory_machine_is_begun_when_it_is_asked_for_and_an_sdk_is_taken_that_is_named() {
    let (clone, here) = (clone(), tempfile::tempdir().expect("a temporary directory"));
    let sdk = Some(clone.path().join(SDK_IN_CLONE));
    let asked = PluginNewArguments { kind: PluginKindArgument::Memory, sdk, ..arguments("sum") };
    begin(&asked, here.path()).expect("the plugin is created");
    assert!(read(here.path(), "sum/src/lib.rs").contains("export_memory_machine!"));
    assert!(read(here.path(), "sum/README.md").contains("submit me/first 5"));
}

#[test]
fn what_is_there_is_left_alone() {
    let clone = clone();
    let folder = clone.path().join("mine");
    fs::create_dir(&folder).expect("the directory is created");
    fs::write(folder.join("Cargo.toml"), "precious").expect("the file is written");
    let error = begin(&arguments("mine"), clone.path()).expect_err("the directory already exists");
    assert!(matches!(error, NewPluginError::Exists(_)), "{error}");
    assert_eq!(read(&folder, "Cargo.toml"), "precious");
    assert_eq!(Failure::from(error).reason, reason::FILE_FAILED);
}

#[test]
fn names_that_cargo_or_a_cluster_would_refuse_are_refused() {
    let long = "a".repeat(NAME_PART_BYTES_MAX + 1);
    for name in ["", "../up", "a/b", "Ballot", "1st", "-a", "a-", "a_b", "fn", "std", "quorate-guest", &long]
    {
        let error = begin(&arguments(name), Path::new("/")).expect_err(name);
        assert!(matches!(error, NewPluginError::Name(_)), "{name}: {error}");
        assert_eq!(Failure::from(error).reason, reason::INVALID_NAME);
    }
    assert!(
        check_name("a", true).is_ok()
            && check_name(&long[1..], true).is_ok()
            && check_name("kv-2", true).is_ok()
    );
}

#[test]
fn with_a_wrong_sdk_nothing_is_made() {
    let here = tempfile::tempdir().expect("a temporary directory");
    let wrong = PluginNewArguments { sdk: Some("here".into()), ..arguments("mine") };
    let error = begin(&wrong, here.path()).expect_err("the path is not an SDK");
    assert!(matches!(error, NewPluginError::NotSdk(_)), "{error}");
    assert!(!here.path().join("mine").exists());
}

#[test]
fn other_languages_need_no_clone_and_get_a_copy_of_their_sdk() {
    let sdks = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../guest-sdk");
    for (lang, source, sdk) in [
        (PluginLanguageArgument::C, "machine.c", "c/quorate/quorate.h"),
        (PluginLanguageArgument::Js, "machine.js", "js/quorate/core.js"),
        (PluginLanguageArgument::Python, "machine.py", "python/quorate/__init__.py"),
        (PluginLanguageArgument::Go, "machine.go", "go/quorate/quorate.go"),
    ] {
        for (kind, example) in [(PluginKindArgument::Store, "tea"), (PluginKindArgument::Memory, "5")] {
            let here = tempfile::tempdir().expect("a temporary directory");
            // `loop` is a Rust keyword, but a valid name in the other languages.
            let asked = PluginNewArguments { lang, kind, ..arguments("loop") };
            let report = begin(&asked, here.path()).expect("the plugin is created");
            assert_eq!(report.source, Path::new("loop").join(source));
            let folder = here.path().join("loop");
            let description: toml::Table = read(&folder, "quorate.toml").parse().expect("TOML");
            assert_eq!(description["plugin"]["retry_timers"].as_bool(), Some(true));
            assert_eq!(description["plugin"]["name"].as_str(), Some("loop"));
            assert!(folder.join(source).is_file());
            let (_, copy) = sdk.split_once('/').expect("a language and a path");
            assert!(read(&folder, copy) == read(&sdks, sdk), "{copy} differs from the SDK's file");
            let readme = read(&folder, "README.md");
            assert!(readme.contains(&format!("submit me/first {example}")), "{readme}");
            assert!(!readme.contains(NAME) && !readme.contains("SOURCE"), "{readme}");
            let script = quorate_script::Script::parse(&read(&folder, "tests.toml")).expect("a script");
            assert!(script.cases.len() > 1);
            let named = PluginNewArguments { sdk: Some("sdk".into()), ..asked };
            assert!(matches!(begin(&named, here.path()), Err(NewPluginError::SdkOfOther)));
        }
    }
}

#[test]
fn a_plugin_in_go_may_have_the_name_of_a_package_of_go() {
    let here = tempfile::tempdir().expect("a temporary directory");
    for name in ["time", "quorate"] {
        let asked = PluginNewArguments { lang: PluginLanguageArgument::Go, ..arguments(name) };
        begin(&asked, here.path()).expect("the plugin is created");
        let module = read(&here.path().join(name), "go.mod");
        assert!(module.lines().any(|line| line == format!("module example/{name}")), "{module}");
    }
}

#[test]
fn typed_templates_are_complete_and_include_only_their_own_tests() {
    use PluginLanguageArgument::{Go, Python, Rust, Ts};
    let rust = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(SDK_IN_CLONE);
    for (lang, manifest, marker) in [
        (Rust, "Cargo.toml", "guest-sdk/rust-typed\""),
        (Ts, "quorate.toml", "language = \"typescript\""),
        (Python, "quorate.toml", "kind = \"typed\""),
        (Go, "go.mod", "example/seats"),
    ] {
        let here = tempfile::tempdir().expect("a temporary directory");
        let sdk = (lang == Rust).then(|| rust.clone());
        let asked = PluginNewArguments { lang, typed: lang != Ts, sdk, ..arguments("seats") };
        let report = begin(&asked, here.path()).expect("the plugin is created");
        assert!(report.typed && here.path().join(&report.source).is_file(), "{report:?}");
        let folder = here.path().join("seats");
        assert!(read(&folder, manifest).contains(marker), "{lang:?}");
        assert!(read(&folder, ".gitignore").contains("*.wasm"), "{lang:?}");
        assert!(read(&folder, "README.md").contains("quorate dev"), "{lang:?}");
        quorate_script::Script::parse(&read(&folder, "tests.toml")).expect("a script");
        assert_eq!(folder.join("quorate/typed").is_dir(), lang != Rust);
        for (path, text) in template::files(&asked, "") {
            let is_stray =
                if path.starts_with("quorate/") { path.contains("_test.") } else { text.contains(NAME) };
            assert!(!is_stray, "{path}");
        }
    }
}

#[test]
fn options_without_a_typed_template_are_refused() {
    use PluginKindArgument::{Memory, Store};
    use PluginLanguageArgument::{C, Go, Js, Rust, Ts};
    let clone = clone();
    for (lang, typed, kind, words) in [
        (C, true, Store, "no typed template for C"),
        (Js, true, Store, "use --lang ts"),
        (Go, true, Memory, "omit --kind"),
        (Ts, false, Memory, "omit --kind"),
        (Rust, true, Store, "update the clone"),
    ] {
        let asked = PluginNewArguments { lang, typed, kind, ..arguments("seats") };
        let failure = Failure::from(begin(&asked, clone.path()).expect_err(words)).to_string();
        assert!(failure.contains(words), "{failure}");
        assert!(!clone.path().join("seats").exists());
    }
    let dependency = PluginNewArguments { typed: true, ..arguments("serde") };
    assert!(matches!(begin(&dependency, clone.path()), Err(NewPluginError::Name(_))));
}
