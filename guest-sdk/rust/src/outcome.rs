//! The results that a machine returns: replies and rejections.

use std::fmt;

/// The successful result of a command or query. The machine and its clients define the format of its bytes.
///
/// Create one from text or bytes with `into()`.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Reply(Vec<u8>);

/// An application-level error that is returned to the client. A rejected command must not change the state.
///
/// Create one from text or bytes with `into()`. The `?` operator converts a `String` error.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Rejection(Vec<u8>);

macro_rules! impl_payload {
    ($name:ident) => {
        impl $name {
            /// Returns the payload.
            #[must_use]
            pub fn as_bytes(&self) -> &[u8] {
                &self.0
            }

            /// Consumes the value and returns its payload.
            #[must_use]
            pub fn into_bytes(self) -> Vec<u8> {
                self.0
            }
        }

        impl From<Vec<u8>> for $name {
            fn from(bytes: Vec<u8>) -> Self {
                Self(bytes)
            }
        }

        impl From<&[u8]> for $name {
            fn from(bytes: &[u8]) -> Self {
                Self(bytes.to_vec())
            }
        }

        impl From<String> for $name {
            fn from(text: String) -> Self {
                Self(text.into_bytes())
            }
        }

        impl From<&str> for $name {
            fn from(text: &str) -> Self {
                Self(text.as_bytes().to_vec())
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(formatter, "{}(\"{}\")", stringify!($name), self.0.escape_ascii())
            }
        }
    };
}

impl_payload!(Reply);
impl_payload!(Rejection);

impl Reply {
    /// Returns a reply with an empty payload.
    #[must_use]
    pub fn empty() -> Self {
        Self::default()
    }
}
