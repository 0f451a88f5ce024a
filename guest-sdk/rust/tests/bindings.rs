//! Checks that the bindings in `src/bindings` match `wit/machine.wit`. They are checked in, so that building
//! a plugin does not also build the generator. To regenerate them, run:
//!
//! ```text
//! QUORATE_UPDATE_BINDINGS=1 cargo test -p quorate-guest --test bindings
//! ```

#![allow(clippy::unwrap_used, reason = "a test")]

use std::path::{Path, PathBuf};
use std::{env, fs};
use wit_bindgen_core::wit_parser::Resolve;
use wit_bindgen_core::{Files, WorldGenerator};
use wit_bindgen_rust::Opts;

/// The name and WIT items of each generated world. The worlds are separate, so that a plugin exports only the
/// interfaces that it implements.
const WORLDS: [(&str, &str); 13] = [
    (
        "imports",
        "import quorate:machine/host@0.1.0; import quorate:machine/snapshot-stream@0.1.0; import quorate:machine/store@0.1.0;",
    ),
    ("caller", "import quorate:machine/caller@0.1.0;"),
    ("user", "import quorate:machine/user@0.1.0;"),
    ("range", "import quorate:machine/range@0.1.0;"),
    ("event-key", "import quorate:machine/event-key@0.1.0;"),
    ("outbox", "import quorate:machine/outbox@0.1.0;"),
    ("answers", "export quorate:machine/answers@0.1.0;"),
    ("resharding", "export quorate:machine/resharding@0.1.0;"),
    ("machine", "export quorate:machine/machine@0.1.0;"),
    ("snapshot", "export quorate:machine/snapshot@0.1.0;"),
    ("lifecycle", "export quorate:machine/lifecycle@0.1.0;"),
    ("timers", "export quorate:machine/timers@0.1.0;"),
    ("upgrade", "export quorate:machine/upgrade@0.1.0;"),
];

fn generate(name: &str, items: &str) -> String {
    let mut resolve = Resolve::default();
    resolve.push_dir(crate_root().join("../../wit")).unwrap();
    let world = format!("package quorate:guest; world {name}-part {{ {items} }}");
    let package = resolve.push_str("guest.wit", &world).unwrap();
    let world = resolve.select_world(&[package], None).unwrap();
    let name = name.replace('-', "_");
    let options = Opts {
        format: true,
        runtime_path: Some("::wit_bindgen::rt".into()),
        pub_export_macro: true,
        export_macro_name: Some(format!("__export_{name}")),
        default_bindings_module: Some(format!("$crate::bindings::{name}")),
        generate_all: true,
        // These two exports are written by hand, in the `export` module.
        skip: if name == "machine" { vec!["apply".into(), "query".into()] } else { Vec::new() },
        ..Opts::default()
    };
    let mut files = Files::default();
    options.build().generate(&mut resolve, world, &mut files).unwrap();
    let (_, bytes) = files.iter().next().unwrap();
    String::from_utf8(bytes.to_vec()).unwrap()
}

fn crate_root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

fn bindings_path(name: &str) -> PathBuf {
    crate_root().join("src/bindings").join(name.replace('-', "_")).with_extension("rs")
}

#[test]
fn checked_in_bindings_match_the_wit() {
    for (name, items) in WORLDS {
        let generated = generate(name, items);
        if env::var_os("QUORATE_UPDATE_BINDINGS").is_some() {
            fs::write(bindings_path(name), &generated).unwrap();
        }
        let checked_in = fs::read_to_string(bindings_path(name)).unwrap_or_default();
        assert!(
            checked_in == generated,
            "src/bindings/{name}.rs does not match wit/machine.wit; run\nQUORATE_UPDATE_BINDINGS=1 \
                 cargo test -p quorate-guest --test bindings"
        );
    }
}
