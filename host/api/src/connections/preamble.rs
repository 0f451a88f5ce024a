//! Detects when a client has sent the HTTP/2 preface or its first HTTP/1 request head.

use std::mem;

/// The connection preface of HTTP/2.
const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

/// Scans the first bytes of a connection for the end of the HTTP/2 preface, or else for the empty line that
/// ends an HTTP/1 request head.
#[derive(Default)]
pub(super) struct PreambleScanner {
    scanned_bytes: usize,
    is_http1: bool,
    is_line_empty: bool,
}

impl PreambleScanner {
    /// Scans the next bytes, and returns whether the preface or request head is complete.
    pub(super) fn scan(&mut self, bytes: &[u8]) -> bool {
        bytes.iter().any(|byte| self.scan_byte(*byte))
    }

    fn scan_byte(&mut self, byte: u8) -> bool {
        self.is_http1 |= PREFACE.get(self.scanned_bytes) != Some(&byte);
        self.scanned_bytes += 1;
        if !self.is_http1 {
            return self.scanned_bytes == PREFACE.len();
        }
        match byte {
            b'\n' => mem::replace(&mut self.is_line_empty, true),
            b'\r' => false,
            _ => {
                self.is_line_empty = false;
                false
            }
        }
    }
}
