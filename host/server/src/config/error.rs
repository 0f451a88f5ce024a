use std::{fmt, ops::Range, path::PathBuf};

/// Why a configuration cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ConfigError {
    /// The file cannot be read.
    #[error("failed to read the configuration file {}: {why}", path.display())]
    Unreadable {
        /// The file.
        path: PathBuf,
        /// What the operating system says.
        why: String,
    },
    /// Something in the file is wrong.
    #[error("{}:{}:{}: {why}\n{place}", path.display(), place.line, place.column)]
    At {
        /// The file.
        path: PathBuf,
        /// Where.
        place: SourceLocation,
        /// What is wrong there.
        why: String,
    },
    /// An environment variable is unknown, or its value is invalid.
    #[error("environment variable {name}: {why}")]
    Variable {
        /// The variable.
        name: String,
        /// What is wrong with it.
        why: String,
    },
    /// A command-line flag is invalid.
    #[error("{name}: {why}")]
    Flag {
        /// The flag.
        name: &'static str,
        /// What is wrong with it.
        why: String,
    },
    /// There is no file, and the variables do not replace one.
    #[error("the configuration is incomplete: {why}")]
    Incomplete {
        /// What is missing.
        why: String,
    },
}

/// A place in a text; shown as the line with what is meant underlined.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SourceLocation {
    /// The line, from 1.
    pub line: usize,
    /// The column in characters, from 1.
    pub column: usize,
    /// How many characters of the line are meant, at least 1.
    pub width: usize,
    /// The line itself.
    pub text: String,
}

impl SourceLocation {
    /// Where these bytes are. Of more than one line, the first is shown.
    #[must_use]
    pub fn of(text: &str, span: Range<usize>) -> Self {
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
        // Tabs are kept, so that the mark stands below what it means.
        let before: String = self
            .text
            .chars()
            .take(self.column - 1)
            .map(|character| if character == '\t' { '\t' } else { ' ' })
            .collect();
        writeln!(formatter, " {margin} |")?;
        writeln!(formatter, " {number} | {}", self.text)?;
        write!(formatter, " {margin} | {before}{}", "^".repeat(self.width))
    }
}
