use std::process::ExitCode;

/// How the process ends, so that scripts need not read the output.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Exit {
    /// All was done.
    Done,
    /// It failed; nothing was changed, or the message says what was.
    Failed,
    /// The command line or the configuration file is not right.
    Usage,
    /// The plugin rejected a command or query: an answer, with the state unchanged.
    Rejected,
    /// It is not known whether a command was applied.
    Unknown,
    /// The plugin trapped; the state is as if the command had never run.
    Trapped,
}

/// What the exit codes mean, as the help shows it.
pub(crate) const HELP: &str = "\
Example, with `quorate dev` running in another terminal:
  quorate plugin example counter
  quorate plugin upload demo/counter@1 counter.wasm
  quorate group create demo/visits --plugin demo/counter@1
  quorate submit demo/visits 'add 3'
  quorate query demo/visits get

Exit codes:
  0  success
  1  failure
  2  invalid command line or configuration file
  3  the plugin rejected a command or a query
  4  unknown outcome: the command may or may not have been applied
  5  the plugin trapped: it crashed or exceeded a limit
With submit --lines, the most severe code is returned, in this order: 4, 1, 5, 3, 0.

`quorate help errors CODE` explains an error.

Environment:
  QUORATE_SERVER       comma-separated node addresses; overridden by --server
  QUORATE_TOKEN        the authentication token; overridden by --token-file
  QUORATE_AUTHORITIES  a file of trusted CAs, which enables TLS; overridden by --authorities";

impl Exit {
    /// The same, or a failure if all was done.
    #[must_use]
    pub(crate) fn or_failed(self) -> Self {
        if self == Self::Done { Self::Failed } else { self }
    }

    /// The number.
    #[must_use]
    pub(crate) fn code(self) -> u8 {
        match self {
            Self::Done => 0,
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
