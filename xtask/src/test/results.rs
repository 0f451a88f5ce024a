//! Remembers with which inputs each test of the second tier last passed.
//!
//! A test's key is a digest of its binary, of all its [`Need`]s, and of the environment variables that configure
//! tests. For example, an edit in `clients/go` changes the keys of Go's conformance scenarios, but not of Java's.

use super::{needs::Need, nextest::Test, suites};
use crate::stamp;
use anyhow::Result;
use std::{collections::BTreeMap, env, fs, path::PathBuf};

const VARIABLE_PREFIXES: [&str; 2] = ["PROPTEST_", "QUORATE_"];

/// Computes keys, and reads each input only once.
#[derive(Default)]
pub(super) struct Keys {
    needs: BTreeMap<Need, String>,
    binaries: BTreeMap<PathBuf, String>,
}

impl Keys {
    pub(super) fn of(&mut self, test: &Test) -> Result<String> {
        let variables: BTreeMap<_, _> = env::vars_os()
            .filter(|(name, _)| {
                VARIABLE_PREFIXES.iter().any(|prefix| name.to_string_lossy().starts_with(prefix))
            })
            .collect();
        let mut inputs = format!("{variables:?}");
        for need in suites::needs(test) {
            inputs += remember(&mut self.needs, need, || need.fingerprint())?;
        }
        // A runner only starts other programs. It lists its sources, so that other changes to xtask do not count.
        if !suites::is_runner(test) {
            inputs += remember(&mut self.binaries, test.binary.clone(), || {
                stamp::digest("", [test.binary.clone()])
            })?;
        }
        stamp::digest(&inputs, [])
    }
}

fn remember<K: Ord>(
    known: &mut BTreeMap<K, String>,
    key: K,
    find: impl FnOnce() -> Result<String>,
) -> Result<&str> {
    let value = known.remove(&key).map_or_else(find, Ok)?;
    Ok(known.entry(key).or_insert(value))
}

/// The key of each test whose last run passed in whole, by the test's ID.
pub(super) struct Passed {
    path: PathBuf,
    keys: BTreeMap<String, String>,
}

impl Passed {
    /// Reads the results. If the file is missing or damaged, no test has passed.
    pub(super) fn read(path: PathBuf) -> Self {
        let keys = fs::read(&path).ok().and_then(|json| serde_json::from_slice(&json).ok());
        Self { path, keys: keys.unwrap_or_default() }
    }

    pub(super) fn contains(&self, id: &str, key: &str) -> bool {
        self.keys.get(id).is_some_and(|stored| stored == key)
    }

    /// Stores the keys of the tests that have passed, and forgets earlier results of the other `keys`.
    pub(super) fn update(
        &mut self,
        keys: &BTreeMap<String, String>,
        has_passed: impl Fn(&str) -> bool,
    ) -> Result<()> {
        self.keys.retain(|id, _| !keys.contains_key(id));
        self.keys.extend(keys.clone().into_iter().filter(|(id, _)| has_passed(id)));
        stamp::write(&self.path, serde_json::to_vec(&self.keys)?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failure_removes_an_earlier_pass_with_the_same_inputs() {
        let directory = tempfile::tempdir().unwrap();
        let read = || Passed::read(directory.path().join("passed"));
        let keys = |ids: &[&str]| ids.iter().map(|id| ((*id).to_owned(), "key".to_owned())).collect();
        read().update(&keys(&["a", "b", "c"]), |_| true).unwrap();
        read().update(&keys(&["a", "b"]), |id| id == "a").unwrap();
        assert_eq!(["a", "b", "c"].map(|id| read().contains(id, "key")), [true, false, true]);
        assert!(!read().contains("a", "another key"));
    }

    #[test]
    fn key_depends_on_the_binary_and_on_every_need() {
        let binary = tempfile::NamedTempFile::new().unwrap();
        let (package, name) = ("quorate-client-conformance".to_owned(), "go::retries".to_owned());
        let test = Test { package, name, binary: binary.path().into(), ..Test::default() };
        let needs = suites::needs(&test);
        assert!(needs.contains(&Need::Client("go")) && !needs.contains(&Need::Client("java")));
        let key = |changed: Option<&Need>| {
            let needs = needs.iter().map(|need| (*need, (Some(need) == changed).to_string())).collect();
            Keys { needs, ..Keys::default() }.of(&test).unwrap()
        };
        let original = key(None);
        assert_eq!(key(None), original);
        assert!(needs.iter().all(|need| key(Some(need)) != original));
        fs::write(&binary, "rebuilt").unwrap();
        assert_ne!(key(None), original);
    }
}
