//! Counts the words in each part of the manual.

use super::book::{SUMMARY, resolve};
use anyhow::{Context, Result};
use pulldown_cmark::{Event, Parser, Tag};
use std::{fs, path::Path};

/// Returns the name of each part, and the number of words in its pages. The README is a part of its own. Words are
/// counted as by `wc -w`, so code counts too.
pub(super) fn by_part(root: &Path) -> Result<Vec<(String, usize)>> {
    let read = |page: &Path| {
        fs::read_to_string(root.join(page)).with_context(|| format!("cannot read {}", page.display()))
    };
    let summary = read(Path::new(SUMMARY))?;
    let (mut parts, mut name, mut words) = (Vec::new(), "README", 0);
    for (event, range) in Parser::new(&summary).into_offset_iter() {
        match event {
            // The first heading is the summary's title.
            Event::Start(Tag::Heading { .. }) if range.start > 0 => {
                parts.push((name.to_owned(), words));
                (name, words) = (summary[range].trim_start_matches('#').trim(), 0);
            }
            Event::Start(Tag::Link { dest_url, .. }) => {
                words += read(&resolve(Path::new(SUMMARY), &dest_url)?)?.split_whitespace().count();
            }
            _ => {}
        }
    }
    parts.push((name.to_owned(), words));
    Ok(parts)
}
