//! Write a replicated state machine in Rust.
//!
//! Quorate applies the same committed commands on every replica, in log order, so a state machine must be
//! deterministic. There are two kinds:
//!
//! - A [`StoreMachine`] keeps its state in an ordered key-value [`Store`] that the host manages. Start with
//!   this kind: its state can be larger than memory, and it needs no snapshot code.
//! - A [`MemoryMachine`] keeps its state in its own fields, and implements `save` and `load`.
//!
//! ```
//! use quorate_guest::{Context, Host, Rejection, Reply, Store, StoreMachine, StoreView};
//!
//! /// Counts how often each name has been greeted.
//! #[derive(Default)]
//! struct Greeter;
//!
//! impl StoreMachine for Greeter {
//!     fn apply(&self, context: &Context, store: &mut Store, command: &[u8]) -> Result<Reply, Rejection> {
//!         let name = std::str::from_utf8(command).map_err(|_| "the name must be UTF-8")?;
//!         let times = store.get(command).map_or(0, |times| times[0]) + 1;
//!         store.put(command, &[times]);
//!         context.emit("greeted", command);
//!         Ok(format!("hello {name}, visit {times}").into())
//!     }
//!
//!     fn query(&self, _host: &Host, store: &StoreView, request: &[u8]) -> Result<Reply, Rejection> {
//!         Ok(store.get(request).map_or(0, |times| times[0]).to_string().into())
//!     }
//! }
//!
//! quorate_guest::export_store_machine!(Greeter);
//!
//! // Test the machine without a cluster:
//! let mut greeter = quorate_guest::testing::StoreHarness::<Greeter>::new();
//! assert_eq!(greeter.apply("ada").reply_text(), "hello ada, visit 1");
//! assert_eq!(greeter.query("ada").reply_text(), "1");
//! assert_eq!(greeter.apply([0xff]).rejection_text(), "the name must be UTF-8");
//! ```
//!
//! # Timers
//! A timer calls the machine at a given log time, for example to expire a lease when no commands arrive. Set
//! the timer while applying a command, implement [`StoreTimers`] or [`MemoryTimers`], and add `timers` to the
//! export macro.
//!
//! ```
//! # use quorate_guest::{Context, Host, Rejection, Reply, Store, StoreMachine, StoreTimers, StoreView};
//! # #[derive(Default)]
//! # struct Lamp;
//! impl StoreMachine for Lamp {
//!     fn apply(&self, context: &Context, store: &mut Store, _: &[u8]) -> Result<Reply, Rejection> {
//!         store.put("lamp", "on");
//!         context.set_timer(0, context.time_ms() + 30_000);
//!         Ok(Reply::empty())
//!     }
//! #     fn query(&self, _: &Host, store: &StoreView, _: &[u8]) -> Result<Reply, Rejection> {
//! #         Ok(store.get("lamp").unwrap_or_default().into())
//! #     }
//! }
//!
//! impl StoreTimers for Lamp {
//!     fn fired(&self, _: &Context, store: &mut Store, _timer: u64) -> Result<(), Rejection> {
//!         store.put("lamp", "off");
//!         Ok(())
//!     }
//! }
//!
//! quorate_guest::export_store_machine!(Lamp, timers);
//!
//! let mut lamp = quorate_guest::testing::StoreHarness::<Lamp>::new();
//! lamp.apply("press").reply_text();
//! lamp.advance_ms(30_000);
//! assert_eq!(lamp.fire_timers().len(), 1);
//! assert_eq!(lamp.query("").reply_text(), "off");
//! ```
//!
//! # Upgrades
//! A group can switch to another plugin version while it serves clients. If the state format is unchanged,
//! this needs no extra code. Otherwise, implement [`StoreUpgrade`] or [`MemoryUpgrade`] to migrate the state,
//! and add `upgrade` to the export macro.
//!
//! ```
//! # use quorate_guest::{Context, Host, Rejection, Reply, Store, StoreMachine, StoreUpgrade, StoreView};
//! # #[derive(Default)]
//! # struct Lamp;
//! # impl StoreMachine for Lamp {
//! #     fn apply(&self, _: &Context, store: &mut Store, _: &[u8]) -> Result<Reply, Rejection> {
//! #         store.put("lamps/1", "on");
//! #         Ok(Reply::empty())
//! #     }
//! #     fn query(&self, _: &Host, store: &StoreView, _: &[u8]) -> Result<Reply, Rejection> {
//! #         Ok(store.get("lamps/1").unwrap_or_default().into())
//! #     }
//! # }
//! impl StoreUpgrade for Lamp {
//!     const STATE_VERSION: u32 = 1;
//!
//!     fn migrate(&self, store: &mut Store, from: u32) -> Result<(), String> {
//!         if from != 0 {
//!             return Err(format!("unsupported state version {from}"));
//!         }
//!         // Version 0 stored a single lamp. Version 1 stores many.
//!         if let Some(lamp) = store.get("lamp") {
//!             store.put("lamps/1", lamp);
//!             store.delete("lamp");
//!         }
//!         Ok(())
//!     }
//! }
//!
//! quorate_guest::export_store_machine!(Lamp, upgrade);
//!
//! # #[derive(Default)]
//! # struct OldLamp;
//! # impl StoreMachine for OldLamp {
//! #     fn apply(&self, _: &Context, store: &mut Store, _: &[u8]) -> Result<Reply, Rejection> {
//! #         store.put("lamp", "on");
//! #         Ok(Reply::empty())
//! #     }
//! #     fn query(&self, _: &Host, _: &StoreView, _: &[u8]) -> Result<Reply, Rejection> {
//! #         Ok(Reply::empty())
//! #     }
//! # }
//! let mut old = quorate_guest::testing::StoreHarness::<OldLamp>::new();
//! old.apply("press").reply_text();
//! let mut lamp = old.upgraded::<Lamp>(0).expect("version 0 is known");
//! assert_eq!(lamp.query("").reply_text(), "on");
//! ```
//!
//! # Sharded groups
//! Any machine can run in fixed ranges. To let ranges split and merge, implement [`StoreResharding`] or
//! [`MemoryResharding`], and add `resharding` to the export macro.
//!
//! # Messages
//! [`Context::send`] sends a command to another key or group. To receive its outcome, give the [`Message`] a tag,
//! implement [`StoreAnswers`] or [`MemoryAnswers`], and add `answers` to the export macro.
//!
//! # Determinism
//! A machine may depend only on its state, its parameters and its [`Context`], so that all replicas reach the
//! same state and replies. The sandbox has no system clock, files or network. Do not depend on the iteration
//! order of a [`HashMap`](std::collections::HashMap): use a [`BTreeMap`](std::collections::BTreeMap).
//!
//! # Rejections, panics and traps
//! A [`Rejection`] is an application-level error. The host discards the command's store writes and events. A
//! memory machine must leave its own state unchanged, so validate before you modify.
//!
//! A panic fails the command with TRAPPED, leaves the state unchanged, and is written to the node's log. For
//! debugging, [`mod@print`] provides `println!` and `dbg!` macros that also write to that log.

#![deny(missing_docs)] // This crate is the public API for plugin authors.

#[cfg(any(test, target_arch = "wasm32"))]
mod allocator;
mod backend;
#[cfg(target_arch = "wasm32")]
#[doc(hidden)]
#[allow(missing_docs, unsafe_code, unused_qualifications, unreachable_pub)]
pub mod bindings;
mod context;
#[doc(hidden)]
pub mod export;
mod key_space;
mod lifecycle;
mod machine;
mod messages;
mod outcome;
pub mod print;
mod range;
mod resharding;
mod snapshot;
mod store;
#[cfg(not(target_arch = "wasm32"))]
pub mod testing;
mod timers;
mod upgrade;

pub use context::{Callback, Caller, Context, Group, Host, Level, Position};
pub use key_space::KeySpace;
pub use lifecycle::Lifecycle;
pub use machine::{MemoryMachine, StoreMachine};
pub use messages::{Answer, MemoryAnswers, Message, MessageOutcome, StoreAnswers};
pub use outcome::{Rejection, Reply};
pub use range::Bounds;
pub use resharding::{MemoryResharding, Release, StoreResharding};
pub use snapshot::{SnapshotReader, SnapshotWriter};
pub use store::{Pair, Range, Store, StoreView};
pub use timers::{MemoryTimers, StoreTimers};
pub use upgrade::{MemoryUpgrade, StoreUpgrade};
