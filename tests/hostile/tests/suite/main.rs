//! Runs every hostile plugin, with one test for each category of cases (`corpus::Topic`), and checks that no
//! category lacks a test.

mod damaged;

use quorate_hostile::{Case, corpus, runner};
use std::{collections::BTreeSet, sync::OnceLock};

/// The minimum size of the corpus, which guards against losing cases by accident.
const CASES_MIN: usize = 40;

/// Returns the cases of the category named `topic`. They are built only once, because some components are
/// large.
fn cases(topic: &str) -> &'static [Case] {
    static CASES: [OnceLock<Vec<Case>>; corpus::TOPICS.len()] =
        [const { OnceLock::new() }; corpus::TOPICS.len()];
    let index = corpus::TOPICS
        .iter()
        .position(|candidate| candidate.name == topic)
        .expect("the topic is in the corpus");
    CASES[index].get_or_init(corpus::TOPICS[index].cases)
}

fn run(topic: &str) {
    let failures: Vec<String> = cases(topic)
        .iter()
        .filter_map(|case| runner::run(case).err().map(|error| format!("{}: {error}", case.name)))
        .collect();
    assert!(failures.is_empty(), "{} cases of {topic} failed:\n{}", failures.len(), failures.join("\n"));
}

macro_rules! topics {
    ($($topic:ident),*) => {
        $(#[test]
        fn $topic() {
            run(stringify!($topic));
        })*

        #[test]
        fn every_topic_is_run() {
            let run = [$(stringify!($topic)),*];
            let all: Vec<&str> = corpus::TOPICS.iter().map(|topic| topic.name).collect();
            assert_eq!(run[..], all[..]);
        }
    };
}

topics!(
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
    let all: Vec<&Case> = corpus::TOPICS.iter().flat_map(|topic| cases(topic.name)).collect();
    let names: BTreeSet<&str> = all.iter().map(|case| case.name).collect();
    assert_eq!(names.len(), all.len());
    assert!(names.len() >= CASES_MIN, "{} cases", names.len());
}
