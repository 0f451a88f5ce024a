//! The corpus of hostile plugins. Each submodule holds one category of test cases, which a `Category` describes.

mod abi;
mod background;
mod binaries;
mod callbacks;
mod compiling;
mod contract;
mod determinism;
mod floods;
mod loops;
mod memory;
mod snapshots;
mod start;
mod stores;
mod timers;
mod upgrades;

use crate::Case;

/// A category of hostile cases. Each category has one module and one test.
pub struct Category {
    /// The name of the category's module and test.
    pub name: &'static str,
    /// The heading that the `list` example prints.
    pub title: &'static str,
    pub cases: fn() -> Vec<Case>,
}

macro_rules! categories {
    ($($name:ident: $title:expr;)*) => {
        /// All categories of test cases in the corpus.
        pub const CATEGORIES: &[Category] =
            &[$(Category { name: stringify!($name), title: $title, cases: $name::cases }),*];
    };
}

categories! {
    abi: "Violations of the component ABI";
    background: "Saves and loads in background checkpoints";
    binaries: "Invalid binaries and forbidden features";
    callbacks: "Callbacks and queries";
    compiling: "Small components that compile slowly or expand to a huge size";
    contract: "Components that do not conform to the plugin contract";
    determinism: "Sources of nondeterminism";
    floods: "Floods of logs, events, replies and host calls";
    loops: "Endless loops and recursion";
    memory: "Unbounded memories and tables";
    snapshots: "Incorrect, oversized and failing snapshots";
    start: "Failures during instantiation";
    stores: "Abuse of the store";
    timers: "Timers";
    upgrades: "Upgrades with failing or unbounded migrations";
}

/// Instructions that return an empty reply.
const OK: &str = "(call $ok (i32.const 0) (i32.const 0))";
/// Instructions that return success from a function without a reply, such as `save`, `load`, `migrate` or
/// `fired`.
const UNIT_OK: &str = "(call $answer (i32.const 0) (i32.const 0) (i32.const 0))";
/// Instructions that loop forever.
const ENDLESS_LOOP: &str = "(loop $for-ever (br $for-ever)) unreachable";
/// Instructions that trap if the command or query starts with `x`.
const TRAP_ON_X: &str = "(if (local.get $len) (then
    (if (i32.eq (i32.load8_u (local.get $ptr)) (i32.const 120)) (then unreachable))))";

/// Returns instructions that repeat `body` until the call traps.
fn repeat_forever(body: &str) -> String {
    format!("(loop $for-ever {body} (br $for-ever)) unreachable")
}
