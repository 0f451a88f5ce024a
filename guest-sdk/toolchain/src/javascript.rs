//! Builds JavaScript and TypeScript plugins. They run on QuickJS, which becomes part of the component.
//!
//! `guest-sdk/js/toolchain/build.js` bundles the plugin with esbuild, and embeds it in the engine with
//! componentize-qjs. Components are cached by the digest of the bundle, so only imported files are read, and
//! nothing is written to the plugin's directory.

mod builder;
mod node;
mod panics;

use crate::cache::Cache;
use crate::description::{Description, Kind, Language};
use crate::error::{BuildError, ToolchainError};
use crate::kept::kept;
use crate::language::{Built, failure, read_component};
use crate::progress::Progress;
use crate::staged::Staged;
use crate::world::{CONTRACT, World};
use builder::{Builder, Request};
use node::{Node, TOOLCHAIN};
use serde_json::json;
use std::path::Path;

/// The Debian packages needed to build JavaScript plugins, in addition to those that npm installs.
pub const DEBIAN_PACKAGES: [&str; 2] = ["nodejs", "npm"];

/// The WIT of `wasi:random`, from which the SDK reads full 64-bit random values. The engine passes numbers
/// with only 53 bits of precision.
const RANDOM: &str = "package wasi:random@0.2.0;\n\ninterface random {\n    get-random-bytes: func(len: u64) -> list<u8>;\n    \
    get-random-u64: func() -> u64;\n}\n";
const RANDOM_IMPORT: &str = "    import wasi:random/random@0.2.0;\n";
/// Part of the cache key. Increment it when the build procedure changes, to invalidate cached components.
const RECIPE: &str = "javascript 2";

/// Checks that this machine can build JavaScript plugins.
///
/// # Errors
/// Fails if Node.js or npm is missing, or Node.js is too old. The error explains what to install.
pub fn ready() -> Result<(), ToolchainError> {
    Node::find().map(|_| ())
}

pub(crate) fn build(
    plugin: &Description,
    cache: &Cache,
    progress: &mut dyn FnMut(Progress<'_>),
) -> Result<Built, BuildError> {
    if !plugin.folder.join(source(plugin)).is_file() {
        return Err(BuildError::NoSources { folder: plugin.folder.clone(), what: source(plugin) });
    }
    let node = Node::find()?;
    let toolchain = node.toolchain(cache, progress)?;
    let compiler = format!("componentize-qjs, Node.js {}", node.version);
    let failed = |output: String| failure(&output, plugin, &compiler, str::to_owned);
    let staged = stage_world(plugin)?;
    let mut builder = start(&node, &toolchain, plugin, &staged)?;
    let bundle = loop {
        match builder.request().map_err(failed)? {
            Request::Install(files) => {
                let folder = node.dependencies(&plugin.folder, &files, cache, progress)?;
                builder.answer(&folder.to_string_lossy());
            }
            Request::Bundled(digest) => break digest,
        }
    };
    let mut inputs = vec![RECIPE, &bundle];
    inputs.extend(TOOLCHAIN.iter().map(|(_, text)| *text));
    let component = kept(cache, &staged.key(&inputs), progress, |progress| {
        progress(Progress::Compiling);
        builder.answer("continue");
        builder.finish().map_err(failed)?;
        let mut component = read_component(&staged.path().join("component.wasm"))?;
        panics::silence(&mut component).map_err(|error| failed(error.to_string()))?;
        Ok(component)
    })?;
    Ok(Built { package: plugin.name.clone(), component, compiler })
}

/// Returns the name of the plugin's main source file.
fn source(plugin: &Description) -> &'static str {
    if plugin.language == Language::TypeScript { "machine.ts" } else { "machine.js" }
}

/// Creates the builder's working directory, with the WIT files of the plugin's world.
fn stage_world(plugin: &Description) -> Result<Staged, BuildError> {
    let world = World::of(plugin).text().replacen("{\n", &format!("{{\n{RANDOM_IMPORT}"), 1);
    let mut staged = Staged::empty()?;
    staged.add("wit/plugin.wit", world.as_bytes())?;
    staged.add("wit/deps/machine/machine.wit", CONTRACT.as_bytes())?;
    staged.add("wit/deps/random/random.wit", RANDOM.as_bytes())?;
    Ok(staged)
}

fn start(
    node: &Node,
    toolchain: &Path,
    plugin: &Description,
    staged: &Staged,
) -> Result<Builder, BuildError> {
    let World { imports, exports } = World::of(plugin);
    let settings = json!({
        "directory": plugin.folder.to_string_lossy(),
        "source": source(plugin),
        "typed": plugin.kind == Some(Kind::Typed),
        "imports": imports,
        "exports": exports,
    });
    let path = toolchain.join("build.js");
    let mut command = node.command();
    command.current_dir(staged.path()).arg(&path).arg(settings.to_string()).env("RUST_BACKTRACE", "0");
    Builder::start(&mut command).map_err(|source| BuildError::Io { what: "run", path, source })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::description::Export;
    use crate::programs::said;
    use std::fs;

    /// A stub for the modules that only the host provides.
    const HOST: &str = "export function getRandomBytes() {}";

    /// Returns the error for a store machine whose machine.js is `source` and whose quorate.toml lists
    /// `exports`. Runs the check in Node.js, without building a component.
    fn refused(node: &Node, exports: &[Export], source: &str) -> String {
        let folder = tempfile::tempdir().unwrap();
        let plugin = Description {
            name: "tried".into(),
            language: Language::JavaScript,
            kind: Some(Kind::Store),
            imports: [].into(),
            exports: exports.iter().copied().collect(),
            retry_timers: false,
            folder: folder.path().into(),
        };
        let write = |name: &str, text: &str| fs::write(folder.path().join(name), text).unwrap();
        write("package.json", r#"{ "type": "module" }"#);
        write("machine.js", source);
        write("exports.js", include_str!("../../js/toolchain/runtime/exports.js"));
        let entry = format!(
            "import {{ checkExports }} from './exports.js'; import * as plugin from './machine.js';\n\
             checkExports(plugin, {}, 'machine.js');",
            json!(World::of(&plugin).exports)
        );
        write("entry.js", &entry);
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
        said(node.command().arg(folder.path().join("entry.js")), "").unwrap_err()
    }

    #[test]
    fn what_a_machine_defines_and_quorate_toml_lists_is_the_same() {
        let node = match Node::find() {
            Ok(node) => node,
            Err(why) => return quorate_skip::say_skipped("plugins in JavaScript", &why.to_string()),
        };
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
}
