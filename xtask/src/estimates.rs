//! The time and disk space of first runs, in the README's words.

pub(crate) const DEMO: &str = "the first demo takes about 17 minutes and 5 GB on two 2.0 GHz cores";
pub(crate) const TEST: &str = "the first test run takes about 47 minutes and 7 GB more on two 2.0 GHz cores";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn estimates_agree_with_the_readme() {
        let readme = std::fs::read_to_string(crate::paths::checkout().join("README.md")).unwrap();
        let readme = readme.replace('\n', " ").to_lowercase();
        for estimate in [DEMO, TEST] {
            assert!(readme.contains(&estimate.to_lowercase()), "{estimate}");
        }
    }
}
