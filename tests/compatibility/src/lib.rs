//! Lists of what released versions offer, which no later version may take away.
//!
//! Each file `released/NAME.txt` is such a list, with a fact a line. A test finds the facts of this version
//! and gives them to [`still_offers`], which fails when one of the list is missing and names it. What is new
//! needs no change here until it is released: then `QUORATE_RECORD=1 cargo xtask test`
//! adds it to the lists, and removes nothing.

use std::{collections::BTreeSet, env, fs, path::PathBuf};

/// The environment variable that has the lists take up what is new.
const RECORD_VARIABLE: &str = "QUORATE_RECORD";

/// Whether new facts are added to the lists, and nothing is compared.
#[must_use]
pub fn is_recording() -> bool {
    env::var_os(RECORD_VARIABLE).is_some()
}

/// Where a list is.
fn path(list: &str) -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join(format!("released/{list}.txt"))
}

/// The facts of a list; none of one that is recorded for the first time.
fn released(list: &str) -> BTreeSet<String> {
    let path = path(list);
    let text = match fs::read_to_string(&path) {
        Err(_) if is_recording() => String::new(),
        read => read.unwrap_or_else(|error| panic!("{}: {error}", path.display())),
    };
    text.lines().map(str::to_owned).collect()
}

/// Whether a list has this fact.
///
/// # Panics
/// When there is no such list.
#[must_use]
pub fn is_released(list: &str, fact: &str) -> bool {
    released(list).contains(fact)
}

/// Compares the facts of this version with those of a list.
///
/// # Panics
/// When a fact of the list is not among them.
pub fn still_offers(list: &str, facts: &BTreeSet<String>) {
    let (path, released) = (path(list), released(list));
    if is_recording() {
        let all: Vec<&str> = released.union(facts).map(String::as_str).collect();
        fs::write(&path, all.join("\n") + "\n").unwrap_or_else(|error| panic!("{}: {error}", path.display()));
        return;
    }
    let missing: Vec<&str> = released.difference(facts).map(String::as_str).collect();
    assert!(
        missing.is_empty(),
        "these were released and are gone or changed, which breaks those who use them ({}):\n  {}",
        path.display(),
        missing.join("\n  ")
    );
}
