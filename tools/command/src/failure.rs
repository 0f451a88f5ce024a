//! Defines the error type of CLI commands, and its text and JSON formats.

mod conversions;

use super::exit::Exit;
use quorate_proto::reason;
use serde::Serialize;
use std::fmt;

/// The error of a CLI command, with its message, cause and suggested remedy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Failure {
    /// The stable error code, which `docs/reference/errors.md` explains.
    pub reason: String,
    pub message: String,
    /// The underlying cause.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cause: Option<String>,
    /// The suggested remedy.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cure: Option<String>,
    /// The exit status of the process.
    #[serde(skip)]
    pub exit: Exit,
}

impl Failure {
    /// Creates a failure without a cause or remedy, which exits with [`Exit::Failed`].
    pub fn new(reason: impl Into<String>, message: impl Into<String>) -> Self {
        Self { reason: reason.into(), message: message.into(), cause: None, cure: None, exit: Exit::Failed }
    }

    /// Creates the failure of a command whose arguments are wrong, which exits with [`Exit::Usage`].
    pub fn usage(message: impl Into<String>) -> Self {
        Self::new(reason::INVALID_ARGUMENT, message).exit(Exit::Usage)
    }

    /// Sets the underlying cause.
    #[must_use]
    pub fn cause(mut self, cause: impl Into<String>) -> Self {
        self.cause = Some(cause.into());
        self
    }

    /// Sets the suggested remedy.
    #[must_use]
    pub fn remedy(mut self, remedy: impl Into<String>) -> Self {
        self.cure = Some(remedy.into());
        self
    }

    /// Sets an exit status other than [`Exit::Failed`].
    #[must_use]
    pub fn exit(mut self, exit: Exit) -> Self {
        self.exit = exit;
        self
    }
}

/// Indents the continuation lines of multi-line text, so that they align with the first line.
fn indented(text: &str) -> String {
    text.trim_end().replace('\n', "\n          ")
}

impl fmt::Display for Failure {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "error: {}", self.message.trim_end())?;
        if let Some(cause) = &self.cause {
            write!(formatter, "\n  cause:  {}", indented(cause))?;
        }
        if let Some(remedy) = &self.cure {
            write!(formatter, "\n  remedy: {}", indented(remedy))?;
        }
        write!(formatter, "\n  code:   {}", self.reason)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failure_displays_message_cause_and_remedy() {
        let failure =
            Failure::new("NO_QUORUM", "nothing came").cause("two nodes\nare down").remedy("start them");
        assert_eq!(
            failure.to_string(),
            "error: nothing came\n  cause:  two nodes\n          are down\n  remedy: start them\n  code:   NO_QUORUM"
        );
        assert_eq!(Failure::new("X", "y").to_string(), "error: y\n  code:   X");
    }

    #[test]
    fn failure_json_has_stable_fields() {
        let failure = Failure::new("NO_QUORUM", "nothing came").remedy("start them").exit(Exit::Unknown);
        let json = serde_json::to_string(&failure).expect("a failure is serializable");
        assert_eq!(json, r#"{"reason":"NO_QUORUM","message":"nothing came","cure":"start them"}"#);
    }
}
