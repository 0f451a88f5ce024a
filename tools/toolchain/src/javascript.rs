//! Builds JavaScript and TypeScript plugins. They run on QuickJS, which becomes part of the component.
//!
//! `guest-sdk/js/toolchain/build.js` bundles the plugin with esbuild, and embeds it in the engine with
//! componentize-qjs. Components are cached by the digest of the bundle, so only imported files are read, and
//! nothing is written to the plugin's directory.

mod builder;
mod node;
mod panics;

use crate::cache::Cache;
use crate::component_cache::get_or_build;
use crate::error::{BuildError, ToolchainError};
use crate::language::{BuildOutput, compile_error, read_component};
use crate::plugin_manifest::{Kind, Language, PluginManifest};
use crate::progress::Progress;
use crate::staging::StagingDirectory;
use crate::world::{MACHINE_WIT, World};
use builder::{Builder, Request};
use node::{Node, TOOLCHAIN_FILES};
use serde_json::json;
use std::path::Path;
use wasm_encoder::{ComponentSection as _, CustomSection};

/// The Debian packages needed to build JavaScript plugins, in addition to those that npm installs.
pub const DEBIAN_PACKAGES: [&str; 2] = ["nodejs", "npm"];

/// The WIT of `wasi:random`, from which the SDK reads full 64-bit random values. The engine passes numbers
/// with only 53 bits of precision.
const RANDOM_WIT: &str = "package wasi:random@0.2.0;\n\ninterface random {\n    get-random-bytes: func(len: u64) -> list<u8>;\n    \
    get-random-u64: func() -> u64;\n}\n";
const RANDOM_IMPORT: &str = "    import wasi:random/random@0.2.0;\n";
/// The custom section with the source line of each line of the bundle. Its name tells local runs which engine's frames
/// they can read, so change it together with `host/machine/src/diagnostics/quickjs.rs` when QuickJS changes.
const LINES_SECTION: &str = "quorate:quickjs-0.16-lines";
/// Part of the cache key. Increment it when the build procedure changes, to invalidate cached components.
const RECIPE_VERSION: &str = "javascript 2";

/// Checks that this machine can build JavaScript plugins.
///
/// # Errors
/// Fails if Node.js or npm is missing, or Node.js is too old. The error explains what to install.
pub fn check_toolchain() -> Result<(), ToolchainError> {
    Node::find().map(|_| ())
}

pub(crate) fn build(
    plugin: &PluginManifest,
    cache: &Cache,
    progress: &mut dyn FnMut(Progress<'_>),
) -> Result<BuildOutput, BuildError> {
    if !plugin.directory.join(main_file(plugin)).is_file() {
        return Err(BuildError::NoSources {
            directory: plugin.directory.clone(),
            expected: main_file(plugin),
        });
    }
    let node = Node::find()?;
    let toolchain = node.ensure_toolchain(cache, progress)?;
    let compiler = format!("componentize-qjs, Node.js {}", node.version);
    let to_error = |output: String| compile_error(&output, plugin, &compiler, str::to_owned);
    let staged = stage_world(plugin)?;
    let mut builder = start_builder(&node, &toolchain, plugin, &staged)?;
    let bundle = loop {
        match builder.next_request().map_err(to_error)? {
            Request::Install(files) => {
                let directory = node.ensure_dependencies(&plugin.directory, &files, cache, progress)?;
                builder.respond(&directory.to_string_lossy());
            }
            Request::Bundled(digest) => break digest,
        }
    };
    let mut inputs = vec![RECIPE_VERSION, &bundle];
    inputs.extend(TOOLCHAIN_FILES.iter().map(|(_, text)| *text));
    let component = get_or_build(cache, &staged.cache_key(&inputs), progress, |progress| {
        progress(Progress::Compiling);
        builder.respond("continue");
        builder.finish().map_err(to_error)?;
        let mut component = read_component(&staged.path().join("component.wasm"))?;
        panics::strip_output_calls(&mut component).map_err(|error| to_error(error.to_string()))?;
        let lines = read_component(&staged.path().join("lines.json"))?;
        CustomSection { name: LINES_SECTION.into(), data: lines.into() }.append_to_component(&mut component);
        Ok(component)
    })?;
    Ok(BuildOutput { package: plugin.name.clone(), component, compiler })
}

/// Returns the name of the plugin's main source file.
fn main_file(plugin: &PluginManifest) -> &'static str {
    if plugin.language == Language::TypeScript { "machine.ts" } else { "machine.js" }
}

/// Creates the builder's working directory, with the WIT files of the plugin's world.
fn stage_world(plugin: &PluginManifest) -> Result<StagingDirectory, BuildError> {
    let world = World::from_manifest(plugin).to_wit().replacen("{\n", &format!("{{\n{RANDOM_IMPORT}"), 1);
    let mut staged = StagingDirectory::empty()?;
    staged.add("wit/plugin.wit", world.as_bytes())?;
    staged.add("wit/deps/machine/machine.wit", MACHINE_WIT.as_bytes())?;
    staged.add("wit/deps/random/random.wit", RANDOM_WIT.as_bytes())?;
    Ok(staged)
}

fn start_builder(
    node: &Node,
    toolchain: &Path,
    plugin: &PluginManifest,
    staged: &StagingDirectory,
) -> Result<Builder, BuildError> {
    let World { imports, exports } = World::from_manifest(plugin);
    let settings = json!({
        "directory": plugin.directory.to_string_lossy(),
        "source": main_file(plugin),
        "typed": plugin.kind == Some(Kind::Typed),
        "imports": imports,
        "exports": exports,
    });
    let path = toolchain.join("build.js");
    let mut command = node.command();
    command.current_dir(staged.path()).arg(&path).arg(settings.to_string()).env("RUST_BACKTRACE", "0");
    Builder::start(&mut command).map_err(|source| BuildError::Io { operation: "run", path, source })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plugin_manifest::Export;
    use crate::programs::run_with_input;
    use std::fs;

    /// A stub for the modules that only the host provides.
    const HOST_STUB: &str = "export function getRandomBytes() {}";

    /// Returns the error for a store machine whose machine.js is `source` and whose quorate.toml lists
    /// `exports`. Runs the check in Node.js, without building a component.
    fn export_error(node: &Node, exports: &[Export], source: &str) -> String {
        let directory = tempfile::tempdir().unwrap();
        let plugin = PluginManifest {
            name: "tried".into(),
            language: Language::JavaScript,
            kind: Some(Kind::Store),
            imports: [].into(),
            exports: exports.iter().copied().collect(),
            retry_timers: false,
            directory: directory.path().into(),
        };
        let write = |name: &str, text: &str| fs::write(directory.path().join(name), text).unwrap();
        write("package.json", r#"{ "type": "module" }"#);
        write("machine.js", source);
        write("exports.js", include_str!("../../../guest-sdk/js/toolchain/runtime/exports.js"));
        let entry = format!(
            "import {{ checkExports }} from './exports.js'; import * as plugin from './machine.js';\n\
             checkExports(plugin, {}, 'machine.js');",
            json!(World::from_manifest(&plugin).exports)
        );
        write("entry.js", &entry);
        fs::create_dir(directory.path().join("quorate")).unwrap();
        write("quorate/host.js", HOST_STUB);
        let stub_host_import = |line: &str| match line.split_once(" from \"") {
            Some((names, module)) if !module.starts_with('.') => format!("{names} from \"./host.js\";\n"),
            _ => format!("{line}\n"),
        };
        for name in ["core.js", "store.js"] {
            let sdk = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../guest-sdk/js/quorate").join(name);
            let text: String = fs::read_to_string(sdk).unwrap().lines().map(stub_host_import).collect();
            write(&format!("quorate/{name}"), &text);
        }
        run_with_input(node.command().arg(directory.path().join("entry.js")), "").unwrap_err()
    }

    #[test]
    fn mismatch_between_source_and_manifest_exports_is_refused() {
        let node = match Node::find() {
            Ok(node) => node,
            Err(error) => return quorate_skip::report_skipped("plugins in JavaScript", &error.to_string()),
        };
        let assert_error_contains = |exports: &[Export], source: &str, words: [&str; 2]| {
            let message = export_error(&node, exports, source);
            assert!(
                message.contains("Error: quorate: ") && words.iter().all(|word| message.contains(word)),
                "{message}"
            );
        };
        let machine = |exported: &str, members: &str| {
            format!(
                "import {{ storeMachine }} from './quorate/store.js';\n\
                 export const {{ {exported} }} = storeMachine({{ apply() {{}}, query() {{}}, {members} }});"
            )
        };
        assert_error_contains(
            &[],
            "",
            ["machine.js exports no machine", "export const { machine } = storeMachine"],
        );
        let unlisted = machine("machine", "stateVersion: 1, migrate() {}");
        assert_error_contains(&[], &unlisted, ["machine.js has `migrate`", "exports = [\"upgrade\"]"]);
        assert_error_contains(
            &[],
            &machine("machine", "query: undefined"),
            ["no function `query`", "define it"],
        );
        for (source, word) in [
            (machine("machine", "fired() {}"), "does not export it"),
            (machine("machine, timers", ""), "defines no `fired`"),
        ] {
            assert_error_contains(&[Export::Timers], &source, ["lists \"timers\"", word]);
        }
        let async_timer = machine("machine, timers", "async fired() {}");
        assert_error_contains(&[Export::Timers], &async_timer, ["`fired` is async", "make it synchronous"]);
        let generator = machine("machine, timers", "*fired() {}");
        assert_error_contains(&[Export::Timers], &generator, ["`fired` is a generator", "never run"]);
        for (member, word) in [("", "defines no"), ("*answered() {}", "nor a generator")] {
            let source = machine("machine, answers", member);
            assert_error_contains(&[Export::Answers], &source, ["`answered`", word]);
        }
    }
}
