//! Generates the tables of the manual's performance page from the published results.
//!
//! Each generated part is enclosed by the lines `<!-- results: NAME -->` and `<!-- end -->`.

use super::{Results, tables};
use crate::{scenario::Section, systems::source};
use anyhow::{Context, Result};
use std::fs;

/// This path and the next are relative to this package.
const RESULTS_PATH: &str = "results.json";
const PAGE_PATH: &str = "../../docs/performance.md";

const END_MARKER: &str = "<!-- end -->";

pub(super) fn publish(results: &Results) -> Result<()> {
    results.write(&source(RESULTS_PATH))?;
    fs::write(source(PAGE_PATH), render(&read(PAGE_PATH)?, results)?)
        .context("cannot write the performance page")
}

fn read(file: &str) -> Result<String> {
    fs::read_to_string(source(file)).with_context(|| format!("cannot read {file}"))
}

/// Replaces every generated part of the page.
fn render(page: &str, results: &Results) -> Result<String> {
    let sections = Section::ALL.map(|section| (section.name(), tables::section(results, section)));
    let others = [
        ("conditions", tables::conditions(results)),
        ("basic details", tables::basic_details(results)),
        ("disk", tables::disk(results)),
    ];
    sections.into_iter().chain(others).try_fold(page.to_owned(), |page, (name, text)| {
        let start = format!("<!-- results: {name} -->");
        let (before, rest) = page.split_once(&start).with_context(|| format!("the page lacks {start}"))?;
        let (_, after) = rest
            .split_once(END_MARKER)
            .with_context(|| format!("the page lacks {END_MARKER} after {start}"))?;
        Ok(format!("{before}{start}\n\n{text}\n\n{END_MARKER}{after}"))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::env;

    const WORDS_MAX: usize = 2_500;

    #[test]
    fn generated_page_shows_the_published_results() -> Result<()> {
        let results = serde_json::from_str(&read(RESULTS_PATH)?)?;
        if env::var_os("QUORATE_WRITE_DOCS").is_some() {
            publish(&results)?;
        }
        let page = read(PAGE_PATH)?;
        assert!(
            page == render(&page, &results)?,
            "the page is out of date: run this test with QUORATE_WRITE_DOCS=1"
        );
        Ok(())
    }

    #[test]
    fn performance_page_is_short() -> Result<()> {
        let words = read(PAGE_PATH)?.split_whitespace().count();
        assert!(words <= WORDS_MAX, "the page has {words} words");
        Ok(())
    }
}
