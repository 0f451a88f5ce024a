//! Configuration errors, and the source excerpts that show their location.

use std::{fmt, ops::Range, path::PathBuf};

/// An error in loading or validating the configuration.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ConfigError {
    /// The file cannot be read.
    #[error("failed to read the configuration file {}: {reason}", path.display())]
    Unreadable {
        path: PathBuf,
        /// The I/O, size or encoding error.
        reason: String,
    },
    /// The file has a syntax error, an unknown key or an invalid value.
    #[error("{}:{}:{}: {reason}\n{location}", path.display(), location.line, location.column)]
    InFile { path: PathBuf, location: SourceLocation, reason: String },
    /// An environment variable is unknown, or its value is invalid.
    #[error("environment variable {name}: {reason}")]
    Variable { name: String, reason: String },
    /// A command-line flag is invalid.
    #[error("{name}: {reason}")]
    Flag { name: &'static str, reason: String },
    /// There is no configuration file, and the environment variables do not supply all required keys.
    #[error("the configuration is incomplete: {reason}")]
    Incomplete { reason: String },
}

/// A location in a configuration file. It is displayed as the source line with the span underlined.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SourceLocation {
    /// The 1-based line number.
    pub line: usize,
    /// The 1-based column, in characters.
    pub column: usize,
    /// The length of the span on this line, in characters. At least 1.
    pub width: usize,
    /// The text of the line.
    pub text: String,
}

impl SourceLocation {
    /// Locates the byte range `span` in `text`. A span of several lines is cut off after the first.
    #[must_use]
    pub fn new(text: &str, span: Range<usize>) -> Self {
        let start = text.floor_char_boundary(span.start.min(text.len()));
        let end = text.floor_char_boundary(span.end.clamp(start, text.len()));
        let line_start = text[..start].rfind('\n').map_or(0, |newline| newline + 1);
        let line_end = text[start..].find('\n').map_or(text.len(), |newline| start + newline);
        Self {
            line: text[..start].matches('\n').count() + 1,
            column: text[line_start..start].chars().count() + 1,
            width: text[start..end.min(line_end)].chars().count().max(1),
            text: text[line_start..line_end].trim_end().to_owned(),
        }
    }
}

impl fmt::Display for SourceLocation {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let number = self.line.to_string();
        let margin = " ".repeat(number.len());
        // Preserve tabs, so that the carets line up with the span.
        let indent: String = self
            .text
            .chars()
            .take(self.column - 1)
            .map(|character| if character == '\t' { '\t' } else { ' ' })
            .collect();
        writeln!(formatter, " {margin} |")?;
        writeln!(formatter, " {number} | {}", self.text)?;
        write!(formatter, " {margin} | {indent}{}", "^".repeat(self.width))
    }
}
