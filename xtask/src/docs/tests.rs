//! Tests of the manual's table of contents, length and link rewriting.

use super::{
    book::{assemble, extension, files_below},
    words,
};
use crate::paths;
use anyhow::Result;
use std::{collections::BTreeMap, fs, path::Path};

/// The pages that the manual omits: the summary itself, stubs at the former paths of pages, and the templates
/// of `quorate plugin new`.
const NOT_IN_THE_MANUAL: [&str; 8] = [
    "docs/SUMMARY.md",
    "docs/book",
    "guest-sdk/go/template",
    "guest-sdk/js/template",
    "guest-sdk/python/template",
    "guest-sdk/rust-typed/template",
    "guest-sdk/rust/template",
    "guest-sdk/template",
];

#[test]
fn every_page_is_in_the_summary() {
    let book = assemble(paths::checkout()).expect("every link resolves");
    let mut missing = files_below(paths::checkout(), Path::new("")).expect("the repository is readable");
    missing.retain(|file| {
        extension(file) == "md"
            && !book.contains_key(file)
            && !NOT_IN_THE_MANUAL.iter().any(|path| file.starts_with(path))
    });
    assert!(missing.is_empty(), "add these pages to docs/SUMMARY.md: {missing:?}");
}

#[test]
fn the_main_path_stays_short() {
    const WORDS_MAX: usize = 30_000;
    let parts = words::by_part(paths::checkout()).expect("every page is readable");
    let (names, words): (Vec<String>, Vec<usize>) = parts.into_iter().unzip();
    assert_eq!(names, ["README", "Start", "Build", "Operate", "Reference"]);
    assert!(!words.contains(&0), "{words:?}");
    let main_path: usize = words[..3].iter().sum();
    assert!(
        main_path <= WORDS_MAX,
        "the README, Start and Build have {main_path} words; cut them to {WORDS_MAX}"
    );
}

/// Assembles a small repository in which `docs/page.md` has this text.
fn book_with(page: &str) -> Result<BTreeMap<String, String>> {
    let root = tempfile::tempdir()?;
    for (path, text) in [
        ("README.md", "# Start"),
        ("docs/SUMMARY.md", "- [Start](../README.md)\n- [Page](page.md)\n"),
        ("docs/page.md", page),
        ("docs/chart.svg", "<svg/>"),
        ("docs/unlisted.md", "# Unlisted"),
        ("sdk/src/lib.rs", "//! ```\n"),
        ("sdk/target/output", ""),
    ] {
        let path = root.path().join(path);
        fs::create_dir_all(path.parent().expect("it is below the root"))?;
        fs::write(path, text)?;
    }
    let files = assemble(root.path())?.into_iter();
    files.map(|(path, content)| Ok((path.display().to_string(), String::from_utf8(content)?))).collect()
}

#[test]
fn links_outside_docs_point_to_pages_of_the_book() {
    let book = book_with("[a](../README.md#start) [![b](chart.svg)](../sdk/)").expect("the links resolve");
    assert_eq!(book["docs/page.md"], "[a](../README.md#start) [![b](../docs/chart.svg)](../source/sdk.md)");
    assert_eq!(book["docs/chart.svg"], "<svg/>");
    assert_eq!(book["source/sdk.md"], "# `sdk`\n\n- [`src/lib.rs`](../source/sdk/src/lib.rs.md)\n");
    assert_eq!(book["source/sdk/src/lib.rs.md"], "# `sdk/src/lib.rs`\n\n````rs\n//! ```\n````\n");
    assert_eq!(
        book["SUMMARY.md"].lines().collect::<Vec<_>>(),
        [
            "- [Start](README.md)",
            "- [Page](docs/page.md)",
            "- [Source files](source/index.md)",
            "  - [`sdk`](source/sdk.md)",
            "  - [`sdk/src/lib.rs`](source/sdk/src/lib.rs.md)",
        ]
    );
}

#[test]
fn link_rewriting_leaves_code_and_external_urls_and_fragment_links_unchanged() {
    let page = "`f[0](x)` [a](https://example.com/a.rs) [b](#b)\n\n```\n[c](missing.rs)\n```\n";
    assert_eq!(book_with(page).expect("it has no local links")["docs/page.md"], page);
}

#[test]
fn a_broken_link_fails_the_build() {
    for (page, cause) in [
        ("[a](missing.rs)", "broken link to missing.rs"),
        ("[a](unlisted.md)", "docs/unlisted.md is not listed in docs/SUMMARY.md"),
        ("[a](../../outside)", "it leaves the repository"),
        ("[a](/outside)", "it leaves the repository"),
        ("[a]\n\n[a]: chart.svg", "as [text](chart.svg)"),
    ] {
        let error = format!("{:#}", book_with(page).expect_err("the link is broken"));
        assert!(error.contains("docs/page.md") && error.contains(cause), "{error}");
    }
}
