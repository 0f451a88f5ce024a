//! Checks this version against lists of released interfaces, from which no later version may remove anything.
//!
//! Each file `released/NAME.txt` is such a list. Each line is a fact: a statement about the interface, such
//! as that a flag or a method exists. A test collects the facts of the current version and passes them to
//! [`assert_still_offered`], which fails and names any listed fact that is missing. New features need no
//! change here until they are released. Then `QUORATE_RECORD=1 cargo xtask test` adds them to the lists, and
//! removes nothing.

use std::{collections::BTreeSet, env, fs, path::PathBuf};

/// The environment variable that makes the tests add the current interfaces to the lists in `released/`.
const RECORD_VARIABLE: &str = "QUORATE_RECORD";

/// Whether the tests add the current interfaces to the lists in `released/`, instead of checking against
/// those lists.
#[must_use]
pub fn is_recording() -> bool {
    env::var_os(RECORD_VARIABLE).is_some()
}

/// Returns the path of the file `released/{list}.txt`.
fn path(list: &str) -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join(format!("released/{list}.txt"))
}

/// Returns the lines of `released/{list}.txt`, each of which describes part of a released interface. If the
/// tests are updating the lists, a missing file counts as empty.
fn released(list: &str) -> BTreeSet<String> {
    let path = path(list);
    let text = match fs::read_to_string(&path) {
        Err(_) if is_recording() => String::new(),
        read => read.unwrap_or_else(|error| panic!("{}: {error}", path.display())),
    };
    text.lines().map(str::to_owned).collect()
}

/// Whether `released/{list}.txt`, a list of released interfaces, contains the line `fact`.
///
/// # Panics
/// If the list does not exist.
#[must_use]
pub fn is_released(list: &str, fact: &str) -> bool {
    released(list).contains(fact)
}

/// Asserts that `facts`, the lines that describe this version's interface, include every line of
/// `released/{list}.txt`. If `QUORATE_RECORD` is set, adds them to that list instead.
///
/// # Panics
/// If a line of the list is missing from `facts`.
pub fn assert_still_offered(list: &str, facts: &BTreeSet<String>) {
    let (path, released) = (path(list), released(list));
    if is_recording() {
        let all: Vec<&str> = released.union(facts).map(String::as_str).collect();
        fs::write(&path, all.join("\n") + "\n").unwrap_or_else(|error| panic!("{}: {error}", path.display()));
        return;
    }
    let missing: Vec<&str> = released.difference(facts).map(String::as_str).collect();
    assert!(
        missing.is_empty(),
        "these released facts were removed or changed, which breaks their users ({}):\n  {}",
        path.display(),
        missing.join("\n  ")
    );
}
