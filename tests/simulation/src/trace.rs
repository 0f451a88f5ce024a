//! Records the events of a run as a hash, which reveals any nondeterminism, and optionally as human-readable
//! lines.

use std::fmt::Arguments;

#[derive(Debug, Default)]
pub(crate) struct Trace {
    hash: u64,
    /// The human-readable lines, or `None` if they were not requested.
    lines: Option<Vec<String>>,
}

impl Trace {
    pub(crate) fn new(keeps_lines: bool) -> Self {
        Self { hash: 0, lines: keeps_lines.then(Vec::new) }
    }

    /// Mixes numbers that describe an event into the hash.
    pub(crate) fn add(&mut self, parts: &[u64]) {
        self.hash = parts.iter().fold(self.hash, |hash, part| hash_part(hash, *part));
    }

    /// Appends a human-readable line, if lines are recorded.
    pub(crate) fn log(&mut self, text: Arguments<'_>) {
        if let Some(lines) = &mut self.lines {
            lines.push(text.to_string());
        }
    }

    pub(crate) fn keeps_lines(&self) -> bool {
        self.lines.is_some()
    }

    pub(crate) fn into_parts(self) -> (u64, Vec<String>) {
        (self.hash, self.lines.unwrap_or_default())
    }
}

fn hash_part(hash: u64, part: u64) -> u64 {
    (hash.rotate_left(5) ^ part).wrapping_mul(0x517c_c1b7_2722_0a95)
}

/// Returns a 64-bit hash of `bytes`.
pub(crate) fn fingerprint(bytes: &[u8]) -> u64 {
    let start = u64::try_from(bytes.len()).unwrap_or(u64::MAX);
    let (chunks, rest) = bytes.as_chunks::<8>();
    let hash = chunks.iter().fold(start, |hash, chunk| hash_part(hash, u64::from_le_bytes(*chunk)));
    rest.iter().fold(hash, |hash, byte| hash_part(hash, u64::from(*byte)))
}
