//! The kinds of runs.

/// What a run exercises.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
pub enum Scenario {
    /// Every fault and operation, without the placement driver.
    #[default]
    General,
    /// The placement driver, while nodes die, join and drain.
    Placement,
}

impl Scenario {
    /// The placement driver needs more virtual time to act than the general scenario lasts.
    pub(crate) fn events_per_step(self) -> usize {
        match self {
            Self::General => 1,
            Self::Placement => 4,
        }
    }
}
