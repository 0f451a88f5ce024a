//! Builds components for tests. Each is a valid plugin, apart from the few instructions that a test is about.

mod guest;
mod parts;
pub mod typed_store;

pub use guest::Guest;

/// Converts a component or module from the text format to the binary format.
///
/// # Panics
/// If the text is invalid. The panic message includes the text.
#[must_use]
pub fn wat(text: &str) -> Vec<u8> {
    wat::parse_str(text).unwrap_or_else(|error| panic!("{error}\n{text}"))
}
