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
fn details<'a>(reason: &str, now: &'a str) -> &'a str {
    let section = now.split_once(&format!("\n## {reason}\n")).map_or("", |(_, behind)| behind);
    let section = section.split("\n## ").next().unwrap_or_default();
    let behind = section.split_once(REMEDY).and_then(|(_, remedy)| remedy.split_once('\n'));
    behind.map_or("", |(_, details)| details)
}

fn section(kind: &ErrorKind, now: &str) -> String {
    let ErrorKind { reason, code, meaning, cause, remedy } = kind;
    let status = code.map_or_else(String::new, |code| format!("`{}`. ", code.name));
    let (cause, remedy) = (sentence(cause), sentence(remedy));
    let details = details(reason, now);
    format!("\n## {reason}\n\n{status}{meaning} {cause}{REMEDY}{remedy}\n{details}")
}

fn page(now: &str) -> String {
    let introduction = now.split_once("\n## ").map_or(now, |(introduction, _)| introduction);
    let sections = ALL.iter().map(|kind| section(kind, now));
    format!("{introduction}{}", sections.collect::<String>())
}

#[test]
fn the_page_says_what_the_table_says() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/reference/errors.md");
    let now = fs::read_to_string(&path).expect("the errors page exists");
    let expected = page(&now);
    if env::var_os("QUORATE_WRITE_DOCS").is_some() {
        fs::write(&path, &expected).expect("the page can be written");
    } else {
        assert!(
            now == expected,
            "QUORATE_WRITE_DOCS=1 cargo test -p quorate-proto writes {}",
            path.display()
        );
    }
}

#[test]
fn errors_stand_in_the_order_of_the_alphabet() {
    assert!(ALL.is_sorted_by_key(|kind| kind.reason));
}

#[test]
fn what_was_written_by_hand_stays_on_the_page() {
    let new = page("# Errors\n");
    let next =
        format!("\n## {}", ALL[ALL.iter().position(|kind| *kind == NOT_LEADER).expect("NOT_LEADER is in the table") + 1].reason);
    let detailed = new.replace(&next, &format!("\nWhy it leads.\n\n- A list.\n{next}"));
    let outdated = detailed.replace(NOT_LEADER.meaning, "Something else.");
    assert_ne!(outdated, detailed);
    assert_eq!(page(&outdated), detailed);
}
