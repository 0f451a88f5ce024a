//! Wraps tokens so that they do not leak into logs.

use std::fmt;

const TOKEN_PREFIX: &str = "quorate_";

/// The text of a token. Its `Debug` output is redacted.
#[derive(Clone)]
pub(crate) struct Secret(String);

impl Secret {
    pub(crate) fn new(text: &str) -> Self {
        Self(text.to_owned())
    }

    /// Returns whether `text` starts with the token prefix. Does not validate the token.
    pub(crate) fn is_token(text: &str) -> bool {
        text.starts_with(TOKEN_PREFIX)
    }

    pub(crate) fn reveal(&self) -> &str {
        &self.0
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("Secret(..)")
    }
}
