//! The boundary around everything that only Linux offers. No other crate of the product tests for the operating system,
//! or reads `/proc`.
//!
//! The module `linux` documents each item. Other systems, which are for development only, get `portable`. It uses POSIX
//! alone, and says what is lost. Tests compile both, and check that they have the same interface.

#[cfg(target_os = "linux")]
mod linux;
#[cfg(any(test, not(target_os = "linux")))]
#[cfg_attr(target_os = "linux", allow(unreachable_pub, reason = "only tests use it"))]
mod portable;
#[cfg(all(test, target_os = "linux"))]
mod tests;

#[cfg(target_os = "linux")]
pub use linux::*;
#[cfg(not(target_os = "linux"))]
pub use portable::*;

use std::ffi::CStr;

/// The longest host name that POSIX permits.
const HOST_NAME_BYTES_MAX: usize = 255;

/// Returns the name of this machine or pod.
#[must_use]
#[allow(unsafe_code)]
pub fn host_name() -> Option<String> {
    let mut name = [0_u8; HOST_NAME_BYTES_MAX + 1];
    // SAFETY: the call writes at most the given number of bytes, and `name` outlives it.
    let status = unsafe { libc::gethostname(name.as_mut_ptr().cast(), name.len()) };
    let name = CStr::from_bytes_until_nul(&name).ok().filter(|_| status == 0)?;
    Some(name.to_string_lossy().into_owned())
}
