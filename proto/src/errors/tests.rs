//! Checks that `docs/reference/errors.md` matches the error table, and regenerates it if `QUORATE_WRITE_DOCS`
//! is set.

use super::{ALL, ErrorKind, NOT_LEADER};
use std::{env, fs, path::Path};

const REMEDY: &str = "\n\n**Remedy:** ";

fn sentence(text: &str) -> String {
    let (first, rest) = text.split_at(1);
    format!("{}{rest}.", first.to_uppercase())
}

/// Returns the manually written text that follows an error's generated paragraphs, so that regeneration
/// preserves it.
fn details<'a>(reason: &str, current_page: &'a str) -> &'a str {
    let section = current_page.split_once(&format!("\n## {reason}\n")).map_or("", |(_, rest)| rest);
    let section = section.split("\n## ").next().unwrap_or_default();
    let rest = section.split_once(REMEDY).and_then(|(_, remedy)| remedy.split_once('\n'));
    rest.map_or("", |(_, details)| details)
}

fn render_section(kind: &ErrorKind, current_page: &str) -> String {
    let ErrorKind { reason, code, meaning, cause, remedy } = kind;
    let status = code.map_or_else(String::new, |code| format!("`{}`. ", code.name));
    let (cause, remedy) = (sentence(cause), sentence(remedy));
    let details = details(reason, current_page);
    format!("\n## {reason}\n\n{status}{meaning} {cause}{REMEDY}{remedy}\n{details}")
}

fn render_page(current_page: &str) -> String {
    let introduction =
        current_page.split_once("\n## ").map_or(current_page, |(introduction, _)| introduction);
    let sections = ALL.iter().map(|kind| render_section(kind, current_page));
    format!("{introduction}{}", sections.collect::<String>())
}

#[test]
fn generated_page_matches_the_error_table() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/reference/errors.md");
    let current_page = fs::read_to_string(&path).expect("the errors page exists");
    let expected = render_page(&current_page);
    if env::var_os("QUORATE_WRITE_DOCS").is_some() {
        fs::write(&path, &expected).expect("the page can be written");
    } else {
        assert!(
            current_page == expected,
            "{} is outdated; regenerate it with QUORATE_WRITE_DOCS=1 cargo test -p quorate-proto",
            path.display()
        );
    }
}

#[test]
fn errors_are_sorted_alphabetically() {
    assert!(ALL.is_sorted_by_key(|kind| kind.reason));
}

#[test]
fn regeneration_preserves_handwritten_text() {
    let new = render_page("# Errors\n");
    let next = format!(
        "\n## {}",
        ALL[ALL.iter().position(|kind| *kind == NOT_LEADER).expect("NOT_LEADER is in the table") + 1].reason
    );
    let detailed = new.replace(&next, &format!("\nWhy it leads.\n\n- A list.\n{next}"));
    let outdated = detailed.replace(NOT_LEADER.meaning, "Something else.");
    assert_ne!(outdated, detailed);
    assert_eq!(render_page(&outdated), detailed);
}
