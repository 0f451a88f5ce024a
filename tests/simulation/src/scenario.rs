//! Defines the scenarios that a simulation can run.

/// What a run exercises.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
pub enum Scenario {
    /// Every fault and operation, without the placement driver.
    #[default]
    General,
    /// The placement driver, while nodes die, join and drain.
    Placement,
    /// Splits and merges of a sharded group.
    Ranges,
    /// Messages between groups, one of which is split and merged.
    Messages,
    /// Live queries and commands of end users, on a group that is split and merged.
    Live,
    /// A tenant's quotas, and the placement driver's splits and merges, on a group that grows and shrinks.
    Quotas,
}

impl Scenario {
    /// Returns the number of events in one step. The placement driver and reshardings need more virtual time
    /// than the general scenario.
    pub(crate) fn events_per_step(self) -> usize {
        match self {
            Self::General => 1,
            Self::Placement | Self::Ranges | Self::Messages | Self::Live => 4,
            Self::Quotas => 2,
        }
    }

    /// Whether the scenario splits and merges a sharded group.
    pub(crate) fn has_ranges(self) -> bool {
        matches!(self, Self::Ranges | Self::Messages | Self::Live | Self::Quotas)
    }

    /// Returns the scenario's name on the command line.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::General => "general",
            Self::Placement => "placement",
            Self::Ranges => "ranges",
            Self::Messages => "messages",
            Self::Live => "live",
            Self::Quotas => "quotas",
        }
    }

    /// Returns the scenario that must reach the coverage counter `name`: the scenario in its prefix, or else
    /// the general scenario.
    pub(crate) fn for_counter(name: &str) -> Self {
        let named =
            name.split_once(": ").and_then(|(prefix, _)| clap::ValueEnum::from_str(prefix, false).ok());
        named.unwrap_or_default()
    }
}
