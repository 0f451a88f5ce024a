//! Checks the C guest SDK: a program that names every function and type of the released header must compile.

use std::{path::Path, process::Command};

fn compile(kind: &str) {
    let here = Path::new(env!("CARGO_MANIFEST_DIR"));
    let output = Command::new("cc")
        // The attributes that export functions exist only for the WebAssembly target.
        .args(["-std=gnu17", "-fsyntax-only", "-Wall", "-Werror", "-Wno-attributes", "-Wno-unused"])
        .args(["-D", kind, "-I"])
        .arg(here.join("../../guest-sdk/c/quorate"))
        .arg(here.join("tests/suite/guest_sdks/plugin.c"))
        .output()
        .expect("a C compiler is installed, as the build of Quorate also requires");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}

#[test]
fn plugins_written_for_released_c_header_still_compile() {
    compile("STORE");
    compile("MEMORY");
}
