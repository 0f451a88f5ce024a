//! Lists the interfaces and function signatures of `wit/machine.wit`, in the format that [`super::type_text`]
//! produces.

/// An interface of the plugin contract (`wit/machine.wit`): its name within the package, and the names and
/// signatures of its functions.
pub(crate) struct Interface {
    pub(crate) name: &'static str,
    pub(crate) functions: &'static [(&'static str, &'static str)],
}

impl Interface {
    /// Returns the signature of the function `name`, if the interface has one.
    pub(crate) fn signature(&self, name: &str) -> Option<&'static str> {
        self.functions.iter().find(|(known, _)| *known == name).map(|(_, signature)| *signature)
    }

    /// The qualified, versioned name under which components import or export the interface.
    pub(crate) fn full_name(&self) -> String {
        format!("{PACKAGE}{}@{}", self.name, crate::CONTRACT_VERSION)
    }
}

/// The prefix of every interface name in the contract.
pub(crate) const PACKAGE: &str = "quorate:machine/";

pub(crate) const MACHINE: Interface = Interface {
    name: "machine",
    functions: &[
        (
            "apply",
            "func(index: u64, ordinal: u32, time-ms: u64, command: list<u8>) -> result<list<u8>, list<u8>>",
        ),
        ("query", "func(request: list<u8>) -> result<list<u8>, list<u8>>"),
    ],
};

pub(crate) const SNAPSHOT: Interface = Interface {
    name: "snapshot",
    functions: &[("save", "func() -> result<_, string>"), ("load", "func() -> result<_, string>")],
};

pub(crate) const LIFECYCLE: Interface = Interface {
    name: "lifecycle",
    functions: &[
        ("leader-start", "func(term: u64)"),
        ("leader-stop", "func(term: u64)"),
        ("start-following", "func(leader: u64, term: u64)"),
        ("stop-following", "func(leader: u64, term: u64)"),
        ("configuration-committed", "func(index: u64, voters: list<u64>, learners: list<u64>)"),
        ("error", "func(message: string)"),
        ("shutdown", "func()"),
    ],
};

pub(crate) const TIMERS: Interface = Interface {
    name: "timers",
    functions: &[("fired", "func(index: u64, ordinal: u32, time-ms: u64, id: u64) -> result<_, list<u8>>")],
};

pub(crate) const ANSWERS: Interface = Interface {
    name: "answers",
    functions: &[(
        "answered",
        "func(index: u64, ordinal: u32, time-ms: u64, origin: list<u8>, tag: list<u8>, \
         outcome: enum { unknown, reply, long-reply, rejection, trapped, refused }, payload: list<u8>) \
         -> result<_, list<u8>>",
    )],
};

pub(crate) const UPGRADE: Interface = Interface {
    name: "upgrade",
    functions: &[
        ("state-version", "func() -> u32"),
        ("migrate", "func(from-version: u32) -> result<_, string>"),
    ],
};

pub(crate) const RESHARDING: Interface = Interface {
    name: "resharding",
    functions: &[
        ("release", "func(time-ms: u64, floor: list<u8>, bytes: u32) -> result<list<u8>, string>"),
        ("adopt", "func(time-ms: u64) -> result<_, string>"),
    ],
};

pub(crate) const RANGE: Interface = Interface {
    name: "range",
    functions: &[
        ("key", "func() -> option<list<u8>>"),
        ("position", "func(key: list<u8>) -> list<u8>"),
        ("bounds", "func() -> tuple<list<u8>, option<list<u8>>>"),
    ],
};

pub(crate) const HOST: Interface = Interface {
    name: "host",
    functions: &[
        ("group", "func() -> record { id: u64, name: string }"),
        ("log", "func(level: enum { trace, debug, info, warn, error }, message: string)"),
        ("emit", "func(topic: string, payload: list<u8>)"),
        ("random", "func() -> u64"),
        ("propose", "func(command: list<u8>)"),
        ("set-timer", "func(id: u64, at-ms: u64)"),
        ("cancel-timer", "func(id: u64)"),
    ],
};

pub(crate) const CALLER: Interface = Interface {
    name: "caller",
    functions: &[("get", "func() -> option<record { tenant: option<string>, name: string, role: string }>")],
};

pub(crate) const USER: Interface =
    Interface { name: "user", functions: &[("claims", "func() -> option<string>")] };

pub(crate) const EVENT_KEY: Interface =
    Interface { name: "event-key", functions: &[("set", "func(key: list<u8>)")] };

pub(crate) const OUTBOX: Interface = Interface {
    name: "outbox",
    functions: &[(
        "send",
        "func(origin: list<u8>, to: string, key: list<u8>, command: list<u8>, tag: list<u8>)",
    )],
};

pub(crate) const STORE: Interface = Interface {
    name: "store",
    functions: &[
        ("get", "func(key: list<u8>) -> option<list<u8>>"),
        ("put", "func(key: list<u8>, value: list<u8>)"),
        ("delete", "func(key: list<u8>)"),
        ("delete-range", "func(start: list<u8>, end: option<list<u8>>)"),
        (
            "scan",
            "func(start: list<u8>, end: option<list<u8>>, limit: u32, reverse: bool) -> list<record { key: list<u8>, value: list<u8> }>",
        ),
    ],
};

pub(crate) const STORE_TEXT: Interface = Interface {
    name: "store-text",
    functions: &[
        ("get", "func(key: list<u8>) -> option<string>"),
        ("put", "func(key: list<u8>, value: string)"),
        (
            "scan",
            "func(start: list<u8>, end: list<u8>, limit: u32, reverse: bool, prefix-bytes: u32, shape: string) -> option<record { rows: string, next: option<list<u8>> }>",
        ),
        ("encode", "func(text: string) -> list<u8>"),
        ("decode", "func(bytes: list<u8>) -> string"),
    ],
};

pub(crate) const SNAPSHOT_STREAM: Interface = Interface {
    name: "snapshot-stream",
    functions: &[("write", "func(chunk: list<u8>)"), ("read", "func(limit: u32) -> list<u8>")],
};

/// The interfaces that the host provides.
pub(crate) const IMPORTS: &[Interface] =
    &[HOST, CALLER, USER, EVENT_KEY, OUTBOX, RANGE, STORE, STORE_TEXT, SNAPSHOT_STREAM];

/// The interfaces that a plugin may export. The host ignores other exports.
pub(crate) const EXPORTS: &[Interface] =
    &[MACHINE, SNAPSHOT, LIFECYCLE, TIMERS, ANSWERS, UPGRADE, RESHARDING];
