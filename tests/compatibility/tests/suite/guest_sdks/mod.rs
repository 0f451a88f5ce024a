//! The raw guest SDKs. Rust and C are checked by programs that must compile, and JavaScript by its implementation.
//! `libraries` lists the declarations of the SDKs in all languages but C.

mod c;
mod declarations;
mod javascript;
mod rust;
