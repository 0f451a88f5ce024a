//! Describes every error reason. Nodes, the client, the command line and `docs/reference/errors.md` all use
//! this one table.
//!
//! To add an error, add its row. Then run `QUORATE_WRITE_DOCS=1 cargo test -p quorate-proto` to generate its
//! section of that page.

#[cfg(test)]
mod tests;

/// A kind of error: one row of the error table.
#[derive(Debug, PartialEq, Eq)]
pub struct ErrorKind {
    /// The stable code by which programs distinguish errors.
    pub reason: &'static str,
    /// The gRPC status code; `None` if only the command line reports this error.
    pub code: Option<StatusCode>,
    /// A description of the error, in complete sentences.
    pub meaning: &'static str,
    /// The typical cause of the error.
    pub cause: &'static str,
    /// The suggested remedy. GROUP and NODE are placeholders for the affected group and node.
    pub remedy: &'static str,
}

/// A gRPC status code.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StatusCode {
    /// The numeric value on the wire.
    pub number: i32,
    /// The name in the gRPC specification.
    pub name: &'static str,
}

macro_rules! status_codes {
    ($($name:ident = $number:literal,)+) => {
        #[allow(missing_docs)]
        impl StatusCode {
            $(pub const $name: Self = Self { number: $number, name: stringify!($name) };)+
        }
    };
}

status_codes! {
    INVALID_ARGUMENT = 3,
    DEADLINE_EXCEEDED = 4,
    NOT_FOUND = 5,
    ALREADY_EXISTS = 6,
    PERMISSION_DENIED = 7,
    RESOURCE_EXHAUSTED = 8,
    FAILED_PRECONDITION = 9,
    ABORTED = 10,
    INTERNAL = 13,
    UNAVAILABLE = 14,
    UNAUTHENTICATED = 16,
}

macro_rules! errors {
    ($(
        $(#[doc = $meaning:literal])+
        $reason:ident { $(code: $code:ident,)? cause: $cause:expr, remedy: $remedy:expr, }
    )+) => {
        /// The error reasons, as string constants.
        pub mod reasons {
            $($(#[doc = $meaning])+ pub const $reason: &str = stringify!($reason);)+

            /// All reasons, in alphabetical order.
            pub const ALL: &[&str] = &[$($reason),+];
        }

        $(
            $(#[doc = $meaning])+
            pub const $reason: &ErrorKind = &ErrorKind {
                reason: stringify!($reason),
                code: errors!(@code $($code)?),
                meaning: concat!($($meaning),+).trim_ascii_start(),
                cause: $cause,
                remedy: $remedy,
            };
        )+

        /// All error kinds, in alphabetical order.
        pub const ALL: &[&ErrorKind] = &[$($reason),+];
    };
    (@code) => { None };
    (@code $code:ident) => { Some(StatusCode::$code) };
}

mod table;

pub use table::*;
