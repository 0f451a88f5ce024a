//! The loads of a careless user or tenant. Their costs follow the budgets in `docs/users.md`.

use clap::ValueEnum;

/// Just below a group's default limit for one call.
const COSTLY_FUEL: u64 = 190_000_000;
const ENDLESS_FUEL: u64 = 10 * COSTLY_FUEL;
/// Just below the cost from which commands are rationed, as fuel and as bytes.
const ORDINARY_FUEL: u64 = 9_900_000;
const ORDINARY_BYTES: usize = 160_000;
/// Just below the cost from which a user's queries move to the slow lane.
const FAST_LANE_FUEL: u64 = 57_000_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum Scenario {
    /// Three loops that open a costly live query, and close it after its first answer
    LiveLoops,
    /// 100 costly live queries of a row that keeps changing
    LiveQueries,
    /// A loop of live queries that are just cheap enough to run among those of other users
    OrdinaryLiveLoop,
    /// Queries that use almost all their fuel
    CostlyQueries,
    /// 50 concurrent commands of 900 kB that run out of fuel
    HugeCommands,
    /// Small commands that use almost all their fuel
    LongCommands,
    /// Commands with just too little fuel to be rationed, at the full request rate
    OrdinaryCommands,
    /// The same commands, 40 at once every two seconds
    CommandBursts,
    /// Commands with just too few bytes to be rationed, at the full request rate
    LargeCommands,
    /// Another tenant whose groups each have 250 scheduled calls that reschedule themselves
    TimerStorm,
    /// Another tenant whose groups each have 250 messages that send themselves again
    MessageLoops,
}

#[derive(Clone, Copy)]
pub(super) enum Request {
    Command {
        bytes: usize,
    },
    Query,
    /// A live query that is closed after its first answer.
    FirstAnswer,
    /// The same, followed by a pause that repays its cost, so that the user stays in the fast lane.
    RepaidFirstAnswer,
    /// A live query that stays open.
    Live,
}

#[derive(Clone, Copy)]
pub(super) enum Work {
    User { request: Request, fuel: u64, callers: u32 },
    Tenant { uses_messages: bool },
}

impl Scenario {
    pub(super) fn work(self) -> Work {
        let (request, fuel, callers) = match self {
            Self::LiveLoops => (Request::FirstAnswer, COSTLY_FUEL, 3),
            Self::LiveQueries => (Request::Live, COSTLY_FUEL, 100),
            Self::OrdinaryLiveLoop => (Request::RepaidFirstAnswer, FAST_LANE_FUEL, 1),
            Self::CostlyQueries => (Request::Query, COSTLY_FUEL, 4),
            Self::HugeCommands => (Request::Command { bytes: 900_000 }, ENDLESS_FUEL, 50),
            Self::LongCommands => (Request::Command { bytes: 0 }, COSTLY_FUEL, 4),
            Self::OrdinaryCommands => (Request::Command { bytes: 0 }, ORDINARY_FUEL, 1),
            Self::CommandBursts => (Request::Command { bytes: 0 }, ORDINARY_FUEL, 40),
            Self::LargeCommands => (Request::Command { bytes: ORDINARY_BYTES }, 0, 1),
            Self::TimerStorm => return Work::Tenant { uses_messages: false },
            Self::MessageLoops => return Work::Tenant { uses_messages: true },
        };
        Work::User { request, fuel, callers }
    }

    /// After its first burst, such a load waits for up to 46 seconds, and so needs a longer window.
    pub(super) fn has_long_commands(self) -> bool {
        matches!(self, Self::HugeCommands | Self::LongCommands)
    }
}
