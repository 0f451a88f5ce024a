//! Checks that the untyped guest SDKs keep their released APIs. Rust and C are checked by programs that must
//! compile, and JavaScript by scanning its source. The `libraries` module checks the declarations of the SDKs
//! in all languages but C.

mod c;
mod declarations;
mod javascript;
mod rust;
