//! The macros that export a machine as a plugin, and the support code for their expansions.

#[cfg(target_arch = "wasm32")]
mod entry_points;
#[cfg(target_arch = "wasm32")]
mod glue;

#[cfg(target_arch = "wasm32")]
pub use entry_points::{Answer, EntryPoints, Lowered, admit_users, apply, query};
#[cfg(target_arch = "wasm32")]
pub use glue::{MemoryAdapter, MemorySlot, StoreAdapter};

/// Exports a [`StoreMachine`](crate::StoreMachine) as a plugin. Invoke it once, at the end of `lib.rs`.
///
/// List optional interfaces after the type: `export_store_machine!(Machine, lifecycle, timers, upgrade)` also
/// exports [`Lifecycle`](crate::Lifecycle), [`StoreTimers`](crate::StoreTimers) and
/// [`StoreUpgrade`](crate::StoreUpgrade). `resharding` exports [`StoreResharding`](crate::StoreResharding).
/// `answers` exports [`StoreAnswers`](crate::StoreAnswers).
///
/// `user` opens the plugin to end users. It must then check the caller of every command and query.
#[macro_export]
macro_rules! export_store_machine {
    ($machine:ty $(, $part:ident)* $(,)?) => {
        #[cfg(target_arch = "wasm32")]
        const _: () = {
            type Exported = $crate::export::StoreAdapter<$machine>;
            $crate::__export_entry_points!(Exported $(, $part)*);
            $($crate::__export_part!(Exported, $part);)*
        };
        $crate::__assert_implements!($machine, $crate::StoreMachine);
        $($crate::__assert_implements_part!($machine, StoreTimers, StoreUpgrade, StoreResharding, StoreAnswers, $part);)*
        $crate::__assert_exported!($machine, Lifecycle, lifecycle, [$($part)*]);
        $crate::__assert_exported!($machine, StoreTimers, timers, [$($part)*]);
        $crate::__assert_exported!($machine, StoreUpgrade, upgrade, [$($part)*]);
        $crate::__assert_exported!($machine, StoreResharding, resharding, [$($part)*]);
        $crate::__assert_exported!($machine, StoreAnswers, answers, [$($part)*]);
    };
}

/// Exports a [`MemoryMachine`](crate::MemoryMachine) as a plugin. Invoke it once, at the end of `lib.rs`.
///
/// List optional interfaces after the type: `export_memory_machine!(Machine, lifecycle, timers, upgrade)`
/// also exports [`Lifecycle`](crate::Lifecycle), [`MemoryTimers`](crate::MemoryTimers) and
/// [`MemoryUpgrade`](crate::MemoryUpgrade). `resharding` exports [`MemoryResharding`](crate::MemoryResharding).
/// `answers` exports [`MemoryAnswers`](crate::MemoryAnswers).
///
/// `user` opens the plugin to end users. It must then check the caller of every command and query.
#[macro_export]
macro_rules! export_memory_machine {
    ($machine:ty $(, $part:ident)* $(,)?) => {
        #[cfg(target_arch = "wasm32")]
        const _: () = {
            $crate::__memory_slot!($machine);
            $crate::__export_entry_points!(Exported $(, $part)*);
            $crate::bindings::snapshot::__export_snapshot!(Exported with_types_in $crate::bindings::snapshot);
            $($crate::__export_part!(Exported, $part);)*
        };
        $crate::__assert_implements!($machine, $crate::MemoryMachine);
        $($crate::__assert_implements_part!($machine, MemoryTimers, MemoryUpgrade, MemoryResharding, MemoryAnswers, $part);)*
        $crate::__assert_exported!($machine, Lifecycle, lifecycle, [$($part)*]);
        $crate::__assert_exported!($machine, MemoryTimers, timers, [$($part)*]);
        $crate::__assert_exported!($machine, MemoryUpgrade, upgrade, [$($part)*]);
        $crate::__assert_exported!($machine, MemoryResharding, resharding, [$($part)*]);
        $crate::__assert_exported!($machine, MemoryAnswers, answers, [$($part)*]);
    };
}

#[doc(hidden)]
#[macro_export]
macro_rules! __export_part {
    ($exported:ident, user) => {};
    ($exported:ident, lifecycle) => {
        $crate::bindings::lifecycle::__export_lifecycle!($exported with_types_in $crate::bindings::lifecycle);
    };
    ($exported:ident, timers) => {
        $crate::bindings::timers::__export_timers!($exported with_types_in $crate::bindings::timers);
    };
    ($exported:ident, answers) => {
        $crate::bindings::answers::__export_answers!($exported with_types_in $crate::bindings::answers);
    };
    ($exported:ident, resharding) => {
        $crate::bindings::resharding::__export_resharding!($exported with_types_in $crate::bindings::resharding);
    };
    ($exported:ident, upgrade) => {
        $crate::bindings::upgrade::__export_upgrade!($exported with_types_in $crate::bindings::upgrade);
    };
}

/// Declares the storage for an instance's single memory machine.
#[doc(hidden)]
#[macro_export]
macro_rules! __memory_slot {
    ($machine:ty) => {
        struct Slot;
        impl $crate::export::MemorySlot for Slot {
            type Machine = $machine;
            fn with<Answer>(action: impl FnOnce(&mut Option<$machine>) -> Answer) -> Answer {
                // A plugin has only one thread, so this is effectively a static.
                ::std::thread_local! {
                    static MACHINE: ::std::cell::RefCell<Option<$machine>> =
                        const { ::std::cell::RefCell::new(None) };
                }
                MACHINE.with_borrow_mut(action)
            }
        }
        type Exported = $crate::export::MemoryAdapter<Slot>;
    };
}

// Asserts that a machine implements a trait, so that `cargo test` and the editor report a missing
// implementation, and not only the WebAssembly build.
#[doc(hidden)]
#[macro_export]
macro_rules! __assert_implements {
    ($machine:ty, $trait:path) => {
        const _: fn() = || {
            fn implements<Machine: $trait>() {}
            implements::<$machine>();
        };
    };
}

#[doc(hidden)]
#[macro_export]
macro_rules! __assert_implements_part {
    ($machine:ty, $timers:ident, $upgrade:ident, $resharding:ident, $answers:ident, user) => {};
    ($machine:ty, $timers:ident, $upgrade:ident, $resharding:ident, $answers:ident, lifecycle) => {
        $crate::__assert_implements!($machine, $crate::Lifecycle);
    };
    ($machine:ty, $timers:ident, $upgrade:ident, $resharding:ident, $answers:ident, timers) => {
        $crate::__assert_implements!($machine, $crate::$timers);
    };
    ($machine:ty, $timers:ident, $upgrade:ident, $resharding:ident, $answers:ident, upgrade) => {
        $crate::__assert_implements!($machine, $crate::$upgrade);
    };
    ($machine:ty, $timers:ident, $upgrade:ident, $resharding:ident, $answers:ident, resharding) => {
        $crate::__assert_implements!($machine, $crate::$resharding);
    };
    ($machine:ty, $timers:ident, $upgrade:ident, $resharding:ident, $answers:ident, answers) => {
        $crate::__assert_implements!($machine, $crate::$answers);
    };
}

// Asserts that an implemented interface is exported, because it would otherwise silently never be called. If
// the machine implements the trait, the inherent `IMPLEMENTS` constant takes precedence over the fallback
// trait's.
#[doc(hidden)]
#[macro_export]
macro_rules! __assert_exported {
    ($machine:ty, $trait:ident, $part:ident, [$($listed:ident)*]) => {
        const _: () = {
            #[allow(dead_code)]
            struct __TraitProbe<Machine>(::core::marker::PhantomData<Machine>);
            #[allow(dead_code)]
            trait __Fallback {
                const IMPLEMENTS: bool = false;
            }
            impl<Machine> __Fallback for __TraitProbe<Machine> {}
            #[allow(dead_code)]
            impl<Machine: $crate::$trait> __TraitProbe<Machine> {
                const IMPLEMENTS: bool = true;
            }
            assert!(
                !<__TraitProbe<$machine>>::IMPLEMENTS || $crate::export::is_listed(stringify!($part), &[$(stringify!($listed)),*]),
                concat!(
                    "the machine implements ", stringify!($trait), ", which is never called unless it is exported: write `",
                    stringify!($part), "` after the machine type in the export macro"
                )
            );
        };
    };
}

/// Returns whether `part` is one of the interfaces that the export macro lists.
#[doc(hidden)]
#[must_use]
pub const fn is_listed(part: &str, listed: &[&str]) -> bool {
    let mut index = 0;
    while index < listed.len() {
        if bytes_equal(part.as_bytes(), listed[index].as_bytes()) {
            return true;
        }
        index += 1;
    }
    false
}

const fn bytes_equal(left: &[u8], right: &[u8]) -> bool {
    let mut index = 0;
    while index < left.len() && index < right.len() && left[index] == right[index] {
        index += 1;
    }
    index == left.len() && index == right.len()
}
