//! The recorded results: one file for each part of the corpus and execution version, and one line for each case.

use quorate_types::ExecutionVersion;
use std::{collections::BTreeMap, env, fs, path::Path};

/// Set this to add the results of new cases. It never changes an existing line.
const RECORD_VARIABLE: &str = "QUORATE_RECORD";

/// The results of one part of the corpus, by case.
#[derive(Default)]
pub(crate) struct Results(BTreeMap<String, String>);

impl Results {
    pub(crate) fn add(&mut self, case: &str, result: String) {
        assert!(self.0.insert(case.to_owned(), result).is_none(), "two cases are named {case:?}");
    }

    /// Fails unless the results are exactly the recorded ones.
    pub(crate) fn check(self, part: &str, version: ExecutionVersion) {
        let records = Path::new(env!("CARGO_MANIFEST_DIR")).join("records");
        self.compare(&records, part, version, env::var_os(RECORD_VARIABLE).is_some());
    }

    /// Checks a component that is built on this machine. Its fuel differs from build to build, so the repository records
    /// everything else, and the first run records the fuel of this `build` in `directory`.
    pub(crate) fn check_local_build(
        self,
        part: &str,
        version: ExecutionVersion,
        directory: &Path,
        build: &str,
    ) {
        let without_fuel = |result: &str| match (result.split_once(" fuel "), result.split_once(" digest ")) {
            (Some((outcome, _)), Some((_, digest))) => format!("{outcome} digest {digest}"),
            _ => result.to_owned(),
        };
        Self(self.0.iter().map(|(case, result)| (case.clone(), without_fuel(result))).collect())
            .check(part, version);
        self.compare(directory, &format!("{part}-{build}"), version, true);
    }

    fn compare(self, directory: &Path, part: &str, version: ExecutionVersion, adds_new_cases: bool) {
        let path = directory.join(format!("{part}.v{version}.txt"));
        let text = fs::read_to_string(&path).unwrap_or_default();
        let mut recorded: BTreeMap<&str, &str> =
            text.lines().map(|line| line.split_once(": ").unwrap()).collect();
        if adds_new_cases {
            for (case, result) in &self.0 {
                recorded.entry(case).or_insert(result);
            }
            let lines: String = recorded.iter().map(|(case, result)| format!("{case}: {result}\n")).collect();
            fs::write(&path, lines).unwrap();
        }
        let mut differences = Vec::new();
        for (case, result) in &self.0 {
            match recorded.remove(case.as_str()) {
                Some(expected) if expected == result => {}
                Some(expected) => {
                    differences.push(format!("{case}\n  recorded: {expected}\n  now:      {result}"));
                }
                None => differences.push(format!("{case}\n  is not recorded: run with {RECORD_VARIABLE}=1")),
            }
        }
        differences.extend(recorded.keys().map(|case| format!("{case}\n  is recorded, but was not run")));
        assert!(
            differences.is_empty(),
            "execution version {version} does not behave as {} records, so replicas would diverge:\n{}",
            path.display(),
            differences.join("\n")
        );
    }
}
