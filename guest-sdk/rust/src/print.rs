//! `println!`, `eprintln!` and `dbg!` macros that write to the node's log. The standard library's macros
//! produce no output in a component.
//!
//! ```
//! use quorate_guest::print::{dbg, eprintln, println};
//!
//! println!("an order of {} pieces", dbg!(2 + 1));
//! eprintln!("which is late");
//! ```
//!
//! The output is logged as the plugin's messages, like those of [`Host::info`](crate::Host::info). In a unit
//! test, it goes to standard output or standard error.

use crate::Level;

pub use crate::{__dbg as dbg, __eprintln as eprintln, __println as println};

/// Writes one line to the node's log, on behalf of the print macros.
#[doc(hidden)]
#[cfg(target_arch = "wasm32")]
pub fn line(level: Level, text: &str) {
    crate::backend::log(level, text);
}

/// Prints one line in a native build, on behalf of the print macros.
#[doc(hidden)]
#[cfg(not(target_arch = "wasm32"))]
#[allow(clippy::print_stdout, clippy::print_stderr, reason = "printing is the purpose of this function")]
pub fn line(level: Level, text: &str) {
    match level {
        Level::Info => ::std::println!("{text}"),
        _ => ::std::eprintln!("{text}"),
    }
}

#[doc(hidden)]
#[macro_export]
macro_rules! __println {
    () => { $crate::print::line($crate::Level::Info, "") };
    ($($text:tt)+) => { $crate::print::line($crate::Level::Info, &::std::format!($($text)+)) };
}

#[doc(hidden)]
#[macro_export]
macro_rules! __eprintln {
    () => { $crate::print::line($crate::Level::Warn, "") };
    ($($text:tt)+) => { $crate::print::line($crate::Level::Warn, &::std::format!($($text)+)) };
}

#[doc(hidden)]
#[macro_export]
macro_rules! __dbg {
    ($value:expr $(,)?) => {
        match $value {
            value => {
                $crate::print::line($crate::Level::Warn, &::std::format!(
                    "[{}:{}:{}] {} = {:#?}",
                    ::std::file!(), ::std::line!(), ::std::column!(), ::std::stringify!($value), &value
                ));
                value
            }
        }
    };
    ($($value:expr),+ $(,)?) => { ($($crate::__dbg!($value)),+,) };
}
