//! Reduces the debug information of a Rust module to the function names that stack traces and profiles show.

use wasm_encoder::{Module, NameMap, NameSection, RawSection};
use wasmparser::{BinaryReaderError, KnownCustom, Name, NameSectionReader, Parser, Payload};

/// Returns the module with demangled function names, and without other names or DWARF.
///
/// A mangled name ends with a hash that depends on the location of the sources, so the build would not be reproducible.
pub(super) fn demangle(module: &[u8]) -> Result<Vec<u8>, BinaryReaderError> {
    let mut output = Module::new();
    for payload in Parser::new(0).parse_all(module) {
        let payload = payload?;
        if let Payload::CustomSection(section) = &payload {
            if let KnownCustom::Name(names) = section.as_known() {
                output.section(&function_names(names)?);
                continue;
            }
            if section.name().starts_with(".debug_") || section.name() == "target_features" {
                continue;
            }
        }
        if let Some((id, range)) = payload.as_section() {
            output.section(&RawSection { id, data: &module[range] });
        }
    }
    Ok(output.finish())
}

fn function_names(names: NameSectionReader<'_>) -> Result<NameSection, BinaryReaderError> {
    let mut functions = NameMap::new();
    for subsection in names {
        let Name::Function(namings) = subsection? else { continue };
        for naming in namings {
            let naming = naming?;
            // The alternate format omits the hash.
            functions.append(naming.index, &format!("{:#}", rustc_demangle::demangle(naming.name)));
        }
    }
    let mut section = NameSection::new();
    section.functions(&functions);
    Ok(section)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_demangled_function_names_remain() {
        let module = r#"(module $plugin (func $_ZN4shop3add17h0123456789abcdefE (local $total i32))
            (func $memcmp) (@custom ".debug_info" "/home/ada"))"#;
        let expected = r#"(module (func $shop::add (local i32)) (func $memcmp))"#;
        assert_eq!(demangle(&wat::parse_str(module).unwrap()).unwrap(), wat::parse_str(expected).unwrap());
    }
}
