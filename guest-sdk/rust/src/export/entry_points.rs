//! Handwritten exports for `apply` and `query`, which are called far more often than any other function.
//!
//! After each call of a generated export, the host makes a second call to free the result, which is a
//! significant part of the cost. These exports instead retain the last result until the host's next
//! allocation, which it makes for the next command.

#![allow(unsafe_code)] // The canonical ABI passes raw pointers.

use std::cell::Cell;
use std::ptr;

/// The bytes of a reply (`Ok`) or of a rejection (`Err`).
pub type Answer = Result<Vec<u8>, Vec<u8>>;

/// The machine's entry points, which the exported `apply` and `query` functions call.
pub trait EntryPoints {
    /// Applies one command.
    fn apply(index: u64, ordinal: u32, time_ms: u64, command: &[u8]) -> Answer;
    /// Answers one query.
    fn query(request: &[u8]) -> Answer;
}

/// The canonical ABI's memory layout of a `result<list<u8>, list<u8>>`.
#[derive(Debug)]
#[repr(C)]
pub struct Lowered {
    is_rejection: u8,
    bytes: *const u8,
    length: usize,
}

thread_local! {
    /// The bytes of the last answer, retained until the host has read them.
    static LAST_ANSWER: Cell<Vec<u8>> = const { Cell::new(Vec::new()) };
    /// The return area that points to the last answer.
    static LOWERED: Cell<Lowered> =
        const { Cell::new(Lowered { is_rejection: 0, bytes: ptr::null(), length: 0 }) };
}

fn lower(answer: Answer) -> *const Lowered {
    let is_rejection = u8::from(answer.is_err());
    let (Ok(bytes) | Err(bytes)) = answer;
    let lowered = Lowered { is_rejection, bytes: bytes.as_ptr(), length: bytes.len() };
    LAST_ANSWER.set(bytes);
    LOWERED.set(lowered);
    LOWERED.with(Cell::as_ptr)
}

/// The allocation function that the host calls. It also frees the last answer, which the host has finished
/// reading by then.
#[unsafe(no_mangle)]
unsafe extern "C" fn cabi_realloc(
    old: *mut u8,
    old_length: usize,
    alignment: usize,
    length: usize,
) -> *mut u8 {
    drop(LAST_ANSWER.take());
    // SAFETY: the host passes arguments that are valid under the canonical ABI.
    unsafe { wit_bindgen::rt::cabi_realloc(old, old_length, alignment, length) }
}

/// Implements the `apply` export in the canonical ABI.
///
/// # Safety
/// The host must have allocated `command` with `cabi_realloc`. This function takes sole ownership of it.
pub unsafe fn apply<Exported: EntryPoints>(
    index: u64,
    ordinal: u32,
    time_ms: u64,
    command: *mut u8,
    length: usize,
) -> *const Lowered {
    wit_bindgen::rt::run_ctors_once();
    // SAFETY: the caller passes ownership of `length` bytes from `cabi_realloc`.
    let command = unsafe { Vec::from_raw_parts(command, length, length) };
    lower(Exported::apply(index, ordinal, time_ms, &command))
}

/// Implements the `query` export in the canonical ABI.
///
/// # Safety
/// The host must have allocated `request` with `cabi_realloc`. This function takes sole ownership of it.
pub unsafe fn query<Exported: EntryPoints>(request: *mut u8, length: usize) -> *const Lowered {
    wit_bindgen::rt::run_ctors_once();
    // SAFETY: the caller passes ownership of `length` bytes from `cabi_realloc`.
    let request = unsafe { Vec::from_raw_parts(request, length, length) };
    lower(Exported::query(&request))
}

/// Makes the plugin import `user`. It must run before every command and query.
pub fn admit_users() {
    crate::backend::admit_users();
}

/// Prepares an optional interface for a command or query.
#[doc(hidden)]
#[macro_export]
macro_rules! __enter_part {
    (user) => {
        $crate::export::admit_users()
    };
    ($other:ident) => {};
}

/// Exports `apply` and `query` under the names that the WIT interface specifies.
#[doc(hidden)]
#[macro_export]
macro_rules! __export_entry_points {
    ($exported:ident $(, $part:ident)*) => {
        $crate::bindings::machine::__export_machine!($exported with_types_in $crate::bindings::machine);
        const _: () = {
            #[unsafe(export_name = "quorate:machine/machine@0.1.0#apply")]
            unsafe extern "C" fn apply(
                index: u64,
                ordinal: u32,
                time_ms: u64,
                command: *mut u8,
                length: usize,
            ) -> *const $crate::export::Lowered {
                $($crate::__enter_part!($part);)*
                unsafe { $crate::export::apply::<$exported>(index, ordinal, time_ms, command, length) }
            }
            #[unsafe(export_name = "quorate:machine/machine@0.1.0#query")]
            unsafe extern "C" fn query(
                request: *mut u8,
                length: usize,
            ) -> *const $crate::export::Lowered {
                $($crate::__enter_part!($part);)*
                unsafe { $crate::export::query::<$exported>(request, length) }
            }
        };
    };
}
