//! Runs every hostile plugin, with one test for each category of cases (`corpus::Category`), and checks that no
//! category lacks a test.

mod damaged;

use quorate_hostile::{Case, corpus, runner};
use std::{collections::BTreeSet, sync::OnceLock};

/// The minimum size of the corpus, which guards against losing cases by accident.
const CASES_MIN: usize = 40;

/// Returns the cases of the category named `category`. They are built only once, because some components are
/// large.
fn cases(category: &str) -> &'static [Case] {
    static CASES: [OnceLock<Vec<Case>>; corpus::CATEGORIES.len()] =
        [const { OnceLock::new() }; corpus::CATEGORIES.len()];
    let index = corpus::CATEGORIES
        .iter()
        .position(|candidate| candidate.name == category)
        .expect("the category is in the corpus");
    CASES[index].get_or_init(corpus::CATEGORIES[index].cases)
}

fn run(category: &str) {
    let failures: Vec<String> = cases(category)
        .iter()
        .filter_map(|case| runner::run(case).err().map(|error| format!("{}: {error}", case.name)))
        .collect();
    assert!(failures.is_empty(), "{} cases of {category} failed:\n{}", failures.len(), failures.join("\n"));
}

macro_rules! categories {
    ($($category:ident),*) => {
        $(#[test]
        fn $category() {
            run(stringify!($category));
        })*

        #[test]
        fn every_category_of_hostile_plugins_has_a_test() {
            let run = [$(stringify!($category)),*];
            let all: Vec<&str> = corpus::CATEGORIES.iter().map(|category| category.name).collect();
            assert_eq!(run[..], all[..]);
        }
    };
}

categories!(
    abi,
    background,
    binaries,
    callbacks,
    compiling,
    contract,
    determinism,
    floods,
    loops,
    memory,
    snapshots,
    start,
    stores,
    timers,
    upgrades
);

#[test]
fn corpus_is_large_and_case_names_are_unique() {
    let all: Vec<&Case> = corpus::CATEGORIES.iter().flat_map(|category| cases(category.name)).collect();
    let names: BTreeSet<&str> = all.iter().map(|case| case.name).collect();
    assert_eq!(names.len(), all.len());
    assert!(names.len() >= CASES_MIN, "{} cases", names.len());
}
