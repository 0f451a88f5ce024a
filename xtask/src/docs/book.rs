//! Assembles mdBook's input from the pages in `docs/SUMMARY.md` and the files that they link to.
//!
//! mdBook cannot link outside its source directory. The book therefore mirrors the repository's layout, and each linked
//! source file or directory becomes a generated page under `source/`.

use anyhow::{Context, Result, ensure};
use pulldown_cmark::{Event, LinkType, Options, Parser, Tag};
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Write,
    fs,
    path::{Component, Path, PathBuf},
};

pub(super) const SUMMARY: &str = "docs/SUMMARY.md";
const IMAGE_EXTENSIONS: [&str; 3] = ["jpg", "png", "svg"];

/// Returns the files of mdBook's source directory, by relative path.
///
/// # Errors
/// If a link leaves the repository, or points to a missing file or to a page that is not in the summary.
pub(super) fn assemble(root: &Path) -> Result<BTreeMap<PathBuf, Vec<u8>>> {
    let mut pages = BTreeSet::new();
    let mut summary = rewrite_links(&fs::read_to_string(root.join(SUMMARY))?, |link| {
        let page = resolve(Path::new(SUMMARY), link)?;
        pages.insert(page.clone());
        Ok(page.display().to_string())
    })?;
    let mut book = Book { root, pages: &pages, files: BTreeMap::new(), sources: BTreeSet::new() };
    for page in &pages {
        book.add_page(page).with_context(|| format!("cannot add {} to the manual", page.display()))?;
    }

    summary.push_str("- [Source files](source/index.md)\n");
    let mut index = "# Source files\n\nThe manual links to these files and directories.\n\n".to_owned();
    for source in &book.sources {
        let source = source.display();
        writeln!(summary, "  - [`{source}`](source/{source}.md)")?;
        writeln!(index, "- [`{source}`]({source}.md)")?;
    }
    book.files.insert("source/index.md".into(), index.into());
    book.files.insert("SUMMARY.md".into(), summary.into());
    Ok(book.files)
}

struct Book<'a> {
    root: &'a Path,
    pages: &'a BTreeSet<PathBuf>,
    files: BTreeMap<PathBuf, Vec<u8>>,
    /// The repository paths that have a generated page.
    sources: BTreeSet<PathBuf>,
}

impl Book<'_> {
    fn add_page(&mut self, page: &Path) -> Result<()> {
        let text = rewrite_links(&fs::read_to_string(self.root.join(page))?, |link| {
            self.link(page, &resolve(page, link)?)
        })?;
        self.files.insert(page.to_owned(), text.into());
        Ok(())
    }

    /// Adds the repository path `target` to the book, and returns its URL relative to the book's page `from`.
    fn link(&mut self, from: &Path, target: &Path) -> Result<String> {
        let mut location = target.to_owned();
        if extension(target) == "md" {
            ensure!(self.pages.contains(target), "{} is not listed in {SUMMARY}", target.display());
        } else if IMAGE_EXTENSIONS.contains(&extension(target)) {
            self.files.insert(location.clone(), fs::read(self.root.join(target))?);
        } else {
            location = format!("source/{}.md", target.display()).into();
            if self.sources.insert(target.to_owned()) {
                let body = self.source(&location, target)?;
                self.files.insert(location.clone(), format!("# `{}`\n\n{body}", target.display()).into());
            }
        }
        Ok(format!("{}{}", "../".repeat(from.components().count() - 1), location.display()))
    }

    /// Renders a file as a code block, or a directory as links to its files.
    fn source(&mut self, page: &Path, source: &Path) -> Result<String> {
        if self.root.join(source).is_dir() {
            let mut list = String::new();
            for file in files_below(self.root, source)? {
                writeln!(
                    list,
                    "- [`{}`]({})",
                    file.strip_prefix(source)?.display(),
                    self.link(page, &file)?
                )?;
            }
            return Ok(list);
        }
        let Ok(text) = String::from_utf8(fs::read(self.root.join(source))?) else {
            return Ok("This is a binary file.\n".to_owned());
        };
        let mut fence = "```".to_owned();
        while text.contains(&fence) {
            fence.push('`');
        }
        Ok(format!("{fence}{}\n{}\n{fence}\n", extension(source), text.trim_end()))
    }
}

/// Lists the files below `directory`, relative to `root`, without hidden files, symbolic links and build output.
pub(super) fn files_below(root: &Path, directory: &Path) -> Result<BTreeSet<PathBuf>> {
    let mut files = BTreeSet::new();
    for entry in fs::read_dir(root.join(directory))? {
        let entry = entry?;
        let (name, kind) = (entry.file_name(), entry.file_type()?);
        if name.as_encoded_bytes().starts_with(b".") || name == "target" || name == "node_modules" {
            continue;
        }
        if kind.is_dir() {
            files.append(&mut files_below(root, &directory.join(name))?);
        } else if kind.is_file() {
            files.insert(directory.join(name));
        }
    }
    Ok(files)
}

pub(super) fn extension(path: &Path) -> &str {
    path.extension().and_then(|extension| extension.to_str()).unwrap_or_default()
}

/// Returns the repository path that a relative link on `page` points to.
pub(super) fn resolve(page: &Path, link: &str) -> Result<PathBuf> {
    let mut path = PathBuf::new();
    for component in page.with_file_name(link).components() {
        match component {
            Component::Normal(name) => path.push(name),
            Component::CurDir => {}
            other => ensure!(other == Component::ParentDir && path.pop(), "it leaves the repository"),
        }
    }
    Ok(path)
}

/// Replaces the path of every local link and image. Fragments, URLs and code stay unchanged.
fn rewrite_links(text: &str, mut replace: impl FnMut(&str) -> Result<String>) -> Result<String> {
    let mut replacements = BTreeMap::new();
    for (event, range) in Parser::new_ext(text, Options::ENABLE_TABLES).into_offset_iter() {
        let Event::Start(Tag::Link { link_type, dest_url, .. } | Tag::Image { link_type, dest_url, .. }) =
            event
        else {
            continue;
        };
        let path = dest_url.split('#').next().unwrap_or_default();
        if path.is_empty() || path.contains(':') || link_type == LinkType::Email {
            continue;
        }
        let offset = text[range.clone()].rfind(&format!("]({path}"));
        let offset = offset.with_context(|| format!("write the link to {path} as [text]({path})"))?;
        let replacement = replace(path).with_context(|| format!("broken link to {path}"))?;
        replacements.insert(range.start + offset + "](".len(), (path.len(), replacement));
    }
    let mut text = text.to_owned();
    for (start, (length, replacement)) in replacements.into_iter().rev() {
        text.replace_range(start..start + length, &replacement);
    }
    Ok(text)
}
