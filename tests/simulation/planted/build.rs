//! Enables, for this package only, the deliberately planted bugs that the simulation must be able to detect.

fn main() {
    println!("cargo::rustc-cfg=planted");
    println!("cargo::rerun-if-changed=build.rs");
}
