//! Checks that every local link in the documentation points to an existing file and heading.

use std::{
    fs,
    path::{Path, PathBuf},
};

/// The name of template directories, which are skipped. Their links resolve only after they have been copied.
const TEMPLATE_DIRECTORY: &str = "template";

fn collect_pages(directory: &Path, found: &mut Vec<PathBuf>) {
    for entry in fs::read_dir(directory).expect("the directory is readable") {
        let path = entry.expect("the directory is readable").path();
        let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
        if path.is_dir()
            && !name.starts_with('.')
            && !["target", "node_modules", TEMPLATE_DIRECTORY].contains(&name)
        {
            collect_pages(&path, found);
        } else if path.extension().is_some_and(|extension| extension == "md") {
            found.push(path);
        }
    }
}

/// Returns the lines of a page that are outside code blocks.
fn prose(page: &str) -> impl Iterator<Item = &str> {
    let mut in_code = false;
    page.lines().filter(move |line| {
        let fence = line.trim_start().starts_with("```");
        in_code ^= fence;
        !in_code && !fence
    })
}

/// Removes code spans, in which a call of a generic Go function looks like a link. Keeps a line with an unpaired
/// backtick whole.
fn without_inline_code(line: &str) -> String {
    let is_paired = line.matches('`').count().is_multiple_of(2);
    if is_paired { line.split('`').step_by(2).collect() } else { line.to_owned() }
}

/// Returns the URL fragment of a heading.
fn anchor(heading: &str) -> String {
    let heading = heading.trim_start_matches('#').trim().to_lowercase();
    let retained = heading.chars().filter(|letter| letter.is_alphanumeric() || " -_".contains(*letter));
    retained.map(|letter| if letter == ' ' { '-' } else { letter }).collect()
}

fn resolves(page: &Path, link: &str) -> bool {
    let (file, heading) = link.split_once('#').unwrap_or((link, ""));
    let target = if file.is_empty() { page.to_owned() } else { page.with_file_name(file) };
    if heading.is_empty() || target.extension().is_none_or(|extension| extension != "md") {
        return target.exists();
    }
    let text = fs::read_to_string(target).unwrap_or_default();
    prose(&text).any(|line| line.starts_with('#') && anchor(line) == heading)
}

#[test]
fn every_local_link_resolves() {
    let mut found = Vec::new();
    collect_pages(&Path::new(env!("CARGO_MANIFEST_DIR")).join(".."), &mut found);
    let mut dead = Vec::new();
    for page in found {
        let text = fs::read_to_string(&page).expect("the page is readable UTF-8");
        let text = prose(&text).map(without_inline_code).collect::<Vec<_>>().join("\n");
        let links = text.split("](").skip(1).filter_map(|rest| rest.split(')').next());
        let dead_links = links.filter(|link| !link.starts_with("http") && !resolves(&page, link));
        dead.extend(dead_links.map(|link| format!("{}: {link}", page.display())));
    }
    assert!(dead.is_empty(), "{}", dead.join("\n"));
}
