//! Plugins in JavaScript: run by QuickJS, which becomes part of the component.
//!
//! The engine and what embeds a program in it are one npm package, componentize-qjs, which jco's QuickJS
//! backend is as well.

use crate::cache::Cache;
use crate::command::clean;
use crate::description::Description;
use crate::error::{BuildError, ToolchainError};
use crate::installed::installed;
use crate::kept::kept;
use crate::language::{Built, compile, read_component};
use crate::programs::{answer, find, said};
use crate::progress::Progress;
use crate::staged::Staged;
use crate::world::{CONTRACT, WORLD, World};
use std::fs;
use std::path::PathBuf;

/// The Debian packages that together build plugins in JavaScript, beside what npm installs.
pub const DEBIAN_PACKAGES: [&str; 2] = ["nodejs", "npm"];

/// The file with the machine.
const SOURCE: &str = "machine.js";
/// What hands it on, once it fits quorate.toml.
const ENTRY: &str = include_str!("../../js/toolchain/entry.js");
const ENTRY_FILE: &str = ".entry.js";
/// Traps calls that reject a promise or leave a job pending.
const PROMISES: &str = include_str!("../../js/toolchain/promises.js");
const PROMISES_FILE: &str = ".promises.js";
/// Makes async functions report to [`PROMISES`].
const INSTRUMENT: &str = include_str!("../../js/toolchain/instrument.cjs");
const INSTRUMENT_FILE: &str = ".instrument.cjs";
const PACKAGE: &str = include_str!("../../js/toolchain/package.json");
const LOCK: &str = include_str!("../../js/toolchain/package-lock.json");
const COMPONENTIZE: &str = "node_modules/componentize-qjs/bin/componentize-qjs";
/// The oldest version of Node.js that the package runs on.
const NODE_MAJOR_MIN: u32 = 18;
/// Where the SDK draws numbers of 64 bits whole: the engine hands on numbers of 53.
const RANDOM: &str = "package wasi:random@0.2.0;\n\ninterface random {\n    get-random-bytes: func(len: u64) -> list<u8>;\n    \
    get-random-u64: func() -> u64;\n}\n";
const RANDOM_IMPORT: &str = "    import wasi:random/random@0.2.0;\n";
/// Counted up when the recipe changes, so that what an older one built is not used.
const RECIPE: &str = "javascript 1";

struct Node {
    node: PathBuf,
    npm: PathBuf,
    version: String,
}

impl Node {
    fn find() -> Result<Self, ToolchainError> {
        Self::look().map_err(|why_not| ToolchainError::Missing {
            what: "Node.js installation that can build JavaScript plugins",
            found: vec![why_not],
            install: format!("apt-get install --no-install-recommends {}", DEBIAN_PACKAGES.join(" ")),
        })
    }

    fn look() -> Result<Self, String> {
        let node = find("node").ok_or("node was not found on the PATH.")?;
        let npm = find("npm").ok_or("npm was not found on the PATH.")?;
        let version = answer(clean(&node).arg("--version"))?;
        match major(&version) {
            Some(major) if major >= NODE_MAJOR_MIN => Ok(Self { node, npm, version }),
            _ => Err(format!(
                "{} is version {version}, but {NODE_MAJOR_MIN} or newer is required.",
                node.display()
            )),
        }
    }

    /// The folder with the npm packages, installed if they are not there.
    fn packages(&self, cache: &Cache, progress: &mut dyn FnMut(Progress<'_>)) -> Result<PathBuf, BuildError> {
        installed(cache, "componentize-qjs", LOCK, std::env::consts::ARCH, progress, |folder| {
            for (name, text) in [("package.json", PACKAGE), ("package-lock.json", LOCK)] {
                let path = folder.join(name);
                fs::write(&path, text).map_err(|source| BuildError::Io { what: "write", path, source })?;
            }
            // Not `npm ci`: it wants a version of every optional package, and some platforms' were never
            // published.
            let mut command = clean(&self.npm);
            command.current_dir(folder).args([
                "install",
                "--ignore-scripts",
                "--no-audit",
                "--no-fund",
                "--loglevel=error",
            ]);
            said(&mut command, "").map_err(|output| BuildError::Install {
                what: "componentize-qjs",
                from: "npm",
                output,
            })
        })
    }
}

/// `v20.1.2` is of version 20.
fn major(version: &str) -> Option<u32> {
    version.strip_prefix('v')?.split('.').next()?.parse().ok()
}

/// Whether plugins in JavaScript can be built here.
///
/// # Errors
/// Why not, and what to install.
pub fn ready() -> Result<(), ToolchainError> {
    Node::find().map(|_| ())
}

pub(crate) fn build(
    plugin: &Description,
    cache: &Cache,
    progress: &mut dyn FnMut(Progress<'_>),
) -> Result<Built, BuildError> {
    if !plugin.folder.join(SOURCE).is_file() {
        return Err(BuildError::NoSources { folder: plugin.folder.clone(), what: SOURCE });
    }
    let node = Node::find()?;
    let packages = node.packages(cache, progress)?;
    let mut staged = Staged::of(plugin)?;
    let world = World::of(plugin);
    let text = world.text().replacen("{\n", &format!("{{\n{RANDOM_IMPORT}"), 1);
    staged.add(".wit/plugin.wit", text.as_bytes())?;
    staged.add(".wit/deps/machine/machine.wit", CONTRACT.as_bytes())?;
    staged.add(".wit/deps/random/random.wit", RANDOM.as_bytes())?;
    staged.add(ENTRY_FILE, entry(&world).as_bytes())?;
    staged.add(PROMISES_FILE, PROMISES.as_bytes())?;
    staged.add(INSTRUMENT_FILE, INSTRUMENT.as_bytes())?;
    let key = staged.key(&[RECIPE, LOCK]);
    let compiler = format!("componentize-qjs, Node.js {}", node.version);
    let component = kept(cache, &key, progress, |progress| {
        progress(Progress::Compiling);
        let mut instrument = clean(&node.node);
        instrument.current_dir(staged.path()).arg(INSTRUMENT_FILE).arg(&packages);
        compile(&mut instrument, plugin, &compiler, concern)?;
        let out = staged.path().join(".component.wasm");
        let mut command = clean(&node.node);
        command
            .current_dir(staged.path())
            .arg(packages.join(COMPONENTIZE))
            .args([
                "--wit",
                ".wit",
                "--js",
                ENTRY_FILE,
                "--world",
                WORLD,
                "--sync",
                "--module-root",
                ".",
                "--output",
            ])
            .arg(&out);
        compile(&mut command, plugin, &compiler, concern)?;
        read_component(&out)
    })?;
    Ok(Built { package: plugin.name.clone(), component, compiler })
}

/// The entry module of a plugin with this world.
fn entry(world: &World) -> String {
    let listed: Vec<String> = world.exports.iter().map(|name| format!("{name:?}")).collect();
    format!("const LISTED = [{}];\n{ENTRY}", listed.join(", "))
}

/// The engine's words without those around them, and what to do about the errors that do not say so.
fn concern(output: &str) -> String {
    let Some((_, error)) = output.split_once("Failed to evaluate user JavaScript module: ") else {
        return output.to_owned();
    };
    let error = error.split("\n\n").next().unwrap_or(error).trim_end();
    let error = error.split_once("JavaScript module: ").map_or(error, |(_, error)| error);
    let of_package = error.split_once("/node_modules/").map(|(_, path)| path);
    let common = [
        "Could not find export",
        "module is not defined",
        "exports is not defined",
        "require is not defined",
    ];
    if let Some(path) = of_package
        && common.iter().any(|words| error.contains(words))
    {
        let parts = if path.starts_with('@') { 2 } else { 1 };
        let package = path.split('/').take(parts).collect::<Vec<_>>().join("/");
        return format!(
            "{error}\n{package} is a CommonJS package, but the engine supports only ES modules; move your \
             source to src/machine.js and bundle it: npx esbuild src/machine.js --bundle --format=esm \
             '--external:quorate:*' '--external:wasi:*' --outfile=machine.js"
        );
    }
    if error.contains("Error resolving module 'quorate:machine/") {
        return format!(
            "{error}\nmachine.js imports the SDK for a different kind of machine than quorate.toml \
             declares; change `kind` in quorate.toml"
        );
    }
    error.to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::description::{Export, Kind, Language};
    use std::path::Path;

    /// In the place of the modules that only a host has.
    const HOST: &str = "export function getRandomBytes() {}";

    /// What is said of this machine.js, of a store machine, when quorate.toml lists these parts. Node.js tells that,
    /// too, without a component.
    fn refused(node: &Node, exports: &[Export], source: &str) -> String {
        let folder = tempfile::tempdir().unwrap();
        let plugin = Description {
            name: "tried".into(),
            language: Language::JavaScript,
            kind: Some(Kind::Store),
            exports: exports.iter().copied().collect(),
            retry_timers: false,
            folder: folder.path().into(),
        };
        let write = |name: &str, text: &str| fs::write(folder.path().join(name), text).unwrap();
        write("package.json", r#"{ "type": "module" }"#);
        write(SOURCE, source);
        write(PROMISES_FILE, PROMISES);
        write(ENTRY_FILE, &entry(&World::of(&plugin)));
        fs::create_dir(folder.path().join("quorate")).unwrap();
        write("quorate/host.js", HOST);
        let by_node = |line: &str| match line.split_once(" from \"") {
            Some((names, module)) if !module.starts_with('.') => format!("{names} from \"./host.js\";\n"),
            _ => format!("{line}\n"),
        };
        for name in ["core.js", "store.js"] {
            let sdk = Path::new(env!("CARGO_MANIFEST_DIR")).join("../js/quorate").join(name);
            let text: String = fs::read_to_string(sdk).unwrap().lines().map(by_node).collect();
            write(&format!("quorate/{name}"), &text);
        }
        said(clean(&node.node).arg(folder.path().join(ENTRY_FILE)), "").unwrap_err()
    }

    #[test]
    fn what_a_machine_defines_and_quorate_toml_lists_is_the_same() {
        // The tests that build plugins say that they are skipped.
        let Ok(node) = Node::find() else { return };
        let assert_says = |exports: &[Export], source: &str, words: [&str; 2]| {
            let said = refused(&node, exports, source);
            assert!(
                said.contains("Error: quorate: ") && words.iter().all(|word| said.contains(word)),
                "{said}"
            );
        };
        let machine = |exported: &str, more: &str| {
            format!(
                "import {{ storeMachine }} from './quorate/store.js';\n\
                 export const {{ {exported} }} = storeMachine({{ apply() {{}}, query() {{}}, {more} }});"
            )
        };
        assert_says(&[], "", ["machine.js exports no machine", "export const { machine } = storeMachine"]);
        let unlisted = machine("machine", "stateVersion: 1, migrate() {}");
        assert_says(&[], &unlisted, ["machine.js has `migrate`", "exports = [\"upgrade\"]"]);
        assert_says(&[], &machine("machine", "query: undefined"), ["no function `query`", "define it"]);
        for (source, word) in [
            (machine("machine", "fired() {}"), "does not export it"),
            (machine("machine, timers", ""), "defines no `fired`"),
        ] {
            assert_says(&[Export::Timers], &source, ["lists \"timers\"", word]);
        }
        let waiting = machine("machine, timers", "async fired() {}");
        assert_says(&[Export::Timers], &waiting, ["`fired` is async", "make it synchronous"]);
        let generator = machine("machine, timers", "*fired() {}");
        assert_says(&[Export::Timers], &generator, ["`fired` is a generator", "never run"]);
    }

    #[test]
    fn what_the_engine_says_comes_with_a_remedy() {
        let said = |error: &str| {
            concern(&format!(
                "Error: : Failed to evaluate user JavaScript module: Failed to evaluate JavaScript module: {error}\n\n\
                 componentize-qjs\n  WIT:    .wit\n/usr/bin/node failed with exit status: 1"
            ))
        };
        assert_eq!(
            said("SyntaxError: no\n    at /machine.js:1:2"),
            "SyntaxError: no\n    at /machine.js:1:2"
        );
        let common =
            said("Error: Could not find export 'default' in module '/node_modules/@a/left/index.js'");
        assert!(
            common.contains("\n@a/left is a CommonJS package") && common.contains("npx esbuild"),
            "{common}"
        );
        let common =
            said("Error: module is not defined\n    at <anonymous> (/node_modules/left/index.js:1:1)");
        assert!(common.contains("\nleft is a CommonJS package"), "{common}");
        let kind =
            said("Error: Error resolving module 'quorate:machine/store@0.1.0' from '/quorate/store.js'");
        assert!(kind.contains("`kind`"), "{kind}");
        assert_eq!(concern("node: not found"), "node: not found");
    }

    #[test]
    fn old_versions_of_node_are_told_apart() {
        assert_eq!((major("v20.20.2"), major("v8.0.0")), (Some(20), Some(8)));
        assert_eq!(major("20.1"), None);
    }

    #[test]
    fn the_packages_are_of_exact_versions() {
        let package: serde_json::Value = serde_json::from_str(PACKAGE).unwrap();
        let versions = package["dependencies"].as_object().unwrap();
        assert!(
            versions
                .values()
                .all(|version| version.as_str().unwrap().starts_with(|first: char| first.is_ascii_digit()))
        );
        let lock: serde_json::Value = serde_json::from_str(LOCK).unwrap();
        for (name, package) in lock["packages"].as_object().unwrap() {
            assert!(name.is_empty() || package["integrity"].is_string(), "{name} has no checksum");
        }
    }
}
