//! Defines the exit codes of the CLI.

use std::process::ExitCode;

/// The exit status of the process, so that scripts need not parse the output.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Exit {
    /// The command succeeded.
    Success,
    /// The command failed. Nothing was changed, unless the error message says otherwise.
    Failed,
    /// The command line or the configuration file is invalid.
    Usage,
    /// The plugin rejected a command or query. The state is unchanged.
    Rejected,
    /// The command may or may not have been applied, or it was applied and its reply could not be printed.
    Unknown,
    /// The plugin trapped; the state is as if the command had never run.
    Trapped,
}

impl Exit {
    /// Replaces `Success` with `Failed`, and returns any other status unchanged.
    #[must_use]
    pub fn or_failed(self) -> Self {
        if self == Self::Success { Self::Failed } else { self }
    }

    /// Returns the numeric exit code.
    #[must_use]
    pub fn code(self) -> u8 {
        match self {
            Self::Success => 0,
            Self::Failed => 1,
            Self::Usage => 2,
            Self::Rejected => 3,
            Self::Unknown => 4,
            Self::Trapped => 5,
        }
    }
}

impl From<Exit> for ExitCode {
    fn from(exit: Exit) -> Self {
        Self::from(exit.code())
    }
}
