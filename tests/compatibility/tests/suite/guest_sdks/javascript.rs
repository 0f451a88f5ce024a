//! Checks the JavaScript guest SDK: the exports of its modules, the members of the objects that a machine
//! receives, and the properties that it uses from a machine's definition.

use super::declarations::{indentation, leading_identifier, read_source};
use quorate_compatibility::assert_still_offered;
use std::collections::BTreeSet;

/// The modules whose exports plugins use. `core.js` is internal, and only these two import it.
const MODULES: [&str; 2] = ["store.js", "memory.js"];

fn exports(source: &str) -> Vec<String> {
    let mut found = Vec::new();
    for line in source.lines() {
        if let Some(list) = line.strip_prefix("export {").and_then(|rest| rest.split('}').next()) {
            found.extend(list.split(',').map(|name| name.trim().to_owned()));
        } else if let Some(function) = line.strip_prefix("export function ") {
            found.push(function.trim_end_matches(" {").to_owned());
        }
    }
    found
}

/// Returns the names of the interfaces, such as `machine` and `timers`, that the SDK builds from a state
/// machine's definition for the plugin's module to export.
fn parts(source: &str) -> Vec<String> {
    let (_, returned) =
        source.split_once("\n  return {\n").expect("the module returns the parts of a machine");
    let parts =
        returned.lines().filter(|line| indentation(line) == 4).map(|line| leading_identifier(line.trim()));
    parts.filter(|part| !part.is_empty()).map(str::to_owned).collect()
}

/// Returns the classes, with their methods and fields.
fn members(source: &str) -> Vec<String> {
    let (mut found, mut class) = (Vec::new(), "");
    for line in source.lines() {
        let declared = line.trim().trim_start_matches('*');
        if let Some(declared) = line.trim_start_matches("export ").strip_prefix("class ") {
            class = leading_identifier(declared);
            found.push(format!("class {}", declared.trim_end_matches(" {")));
        } else if line == "}" {
            class = "";
        } else if class.is_empty() {
        } else if let Some(field) = declared.strip_prefix("this.").filter(|rest| rest.contains(" = ")) {
            found.push(format!("{class}.{}", leading_identifier(field)));
        } else if let Some(method) = declared.strip_suffix(" {").filter(|_| indentation(line) == 2) {
            found.push(format!("{class}.{method}"));
        }
    }
    found
}

/// Returns the properties of a machine's definition that the SDK calls or reads.
fn definition_properties(source: &str) -> Vec<String> {
    let references = ["definition.", "call(\""].into_iter().flat_map(|prefix| source.split(prefix).skip(1));
    references.map(leading_identifier).filter(|name| !name.is_empty()).map(str::to_owned).collect()
}

#[test]
fn released_modules_keep_their_exports() {
    let core = read_source("js/quorate/core.js");
    let mut facts = BTreeSet::new();
    for module in MODULES {
        let source = read_source(&format!("js/quorate/{module}"));
        facts.extend(exports(&source).into_iter().map(|export| format!("{module} exports {export}")));
        facts.extend(parts(&source).into_iter().map(|part| format!("{module} makes {part}")));
        for source in [&source, &core] {
            facts.extend(members(source).into_iter().map(|member| format!("{module}: {member}")));
            facts.extend(
                definition_properties(source)
                    .into_iter()
                    .map(|name| format!("{module} takes {name} of a definition")),
            );
        }
    }
    assert_still_offered("guest-javascript", &facts);
}
