//! All features of a release share one level and one data format.

use crate::data::Release;
use quorate_storage::DIRECTORY_FORMAT;
use quorate_types::Level;

#[test]
fn this_version_adds_at_most_one_level_and_one_data_format() {
    let (level, format) = Release::PREVIOUS.level_and_format();
    let current = (Level::SUPPORTED_MAX.0, DIRECTORY_FORMAT);
    assert!(
        [(level, format), (level + 1, format + 1)].contains(&current),
        "the previous release has level {level} and format {format}, but this version has {current:?}"
    );
}
