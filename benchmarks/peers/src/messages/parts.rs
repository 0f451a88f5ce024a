//! The parts of the benchmark: the systems that each compares, its load and its goals.

use crate::{
    load::{
        Arrival::{self, Callers, Poisson},
        Protocol,
        Workload::{self, Command, ConfirmedTransfer, Transfer},
    },
    report::Goal::{self, AtLeast, AtMost},
};
use clap::ValueEnum;

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum Part {
    /// A lone message against a command
    Latency,
    /// Transfers between Rust plugins against commands
    Throughput,
    /// A plugin that sends nothing against one that cannot send
    Overhead,
    /// Whether groups hibernate after transfers, and after commands
    Hibernation,
    /// Transfers in TypeScript against Restate
    Typescript,
}

#[derive(Clone, Copy)]
pub(super) struct Plugin {
    /// The component's file name.
    pub(super) file: &'static str,
    /// The source directory, relative to this package.
    pub(super) source: &'static str,
    pub(super) protocol: Protocol,
}

const RUST: Plugin = Plugin {
    file: "transfers.wasm",
    source: "../../tests/support/plugins/transfers",
    protocol: Protocol::Quorate,
};
const PLAIN: Plugin =
    Plugin { file: "transfers-plain.wasm", source: "../../tests/support/plugins/transfers-plain", ..RUST };
const TYPESCRIPT: Plugin =
    Plugin { file: "transfers-typescript.wasm", source: "transfers", protocol: Protocol::Typed };

/// A row of the report: its title, each cluster's workload, and the goal for their ratio.
pub(super) type Row = (&'static str, [Workload; 2], Option<Goal>);

impl Part {
    /// Returns the plugin of each cluster, or `None` for Restate.
    pub(super) fn plugins(self) -> [Option<Plugin>; 2] {
        match self {
            Self::Latency | Self::Throughput | Self::Hibernation => [Some(RUST); 2],
            Self::Overhead => [Some(RUST), Some(PLAIN)],
            Self::Typescript => [Some(TYPESCRIPT), None],
        }
    }

    pub(super) fn arrival(self) -> Arrival {
        match self {
            // In a closed loop, each message would compete with the commit of the previous one's outcome.
            Self::Latency => Poisson(50),
            Self::Throughput | Self::Overhead | Self::Hibernation => Callers(256),
            Self::Typescript => Callers(64),
        }
    }

    /// Returns the multiple of `--rounds` to run. An overhead of 2% is smaller than the noise of a round.
    pub(super) fn rounds_factor(self) -> u32 {
        if self == Self::Overhead { 3 } else { 1 }
    }

    /// Returns the multiple of `--seconds` to measure. Restate's callers finish in waves, and a round needs many.
    pub(super) fn seconds_factor(self) -> u32 {
        if self == Self::Typescript { 2 } else { 1 }
    }

    pub(super) fn rows(self) -> &'static [Row] {
        match self {
            Self::Latency => &[("Lone message / command, p50 in ms", [Transfer, Command], Some(AtMost(3.0)))],
            Self::Throughput => &[
                ("Rust: transfers / commands per second", [Transfer, Command], Some(AtLeast(0.25))),
                ("Rust: confirmed transfers / commands per second", [ConfirmedTransfer, Command], None),
            ],
            Self::Overhead => {
                &[("Commands per second: can send / cannot send", [Command; 2], Some(AtLeast(0.98)))]
            }
            Self::Hibernation => {
                &[("Drained sender, receiver, group that sent nothing", [Transfer, Command], None)]
            }
            Self::Typescript => &[
                ("TypeScript / Restate: transfers per second", [Transfer; 2], Some(AtLeast(3.0))),
                ("TypeScript / Restate: confirmed transfers per second", [ConfirmedTransfer; 2], None),
            ],
        }
    }
}
