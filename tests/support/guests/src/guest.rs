//! Builds a plugin component from the bodies of its functions, in the WebAssembly text format.

use crate::{
    parts::{
        ANSWERS, CALLER, HOST, HOST_FUNCTIONS, LIBC, OUTBOX, PRELUDE, RANGE, STORE, STORE_TEXT, STREAM, USER,
        WITH_CALLER, WITH_USER,
    },
    wat,
};

/// A builder for a test plugin component.
#[derive(Clone)]
pub struct Guest {
    store: bool,
    snapshot: bool,
    lifecycle: bool,
    caller: bool,
    user: bool,
    outbox: bool,
    store_text: bool,
    apply: String,
    query: String,
    save: String,
    load: String,
    callback: String,
    fired: Option<String>,
    answered: Option<String>,
    /// The bodies of `state-version` and `migrate`.
    upgrade: Option<(String, String)>,
    /// The bodies of `release` and `adopt`.
    resharding: Option<(String, String)>,
    module: String,
    component_items: String,
    pages: u32,
}

impl Guest {
    fn new(store: bool) -> Self {
        Self {
            store,
            snapshot: !store,
            lifecycle: false,
            caller: false,
            user: false,
            outbox: false,
            store_text: false,
            apply: "(call $ok (local.get $ptr) (local.get $len))".into(),
            query: "(call $ok (local.get $ptr) (local.get $len))".into(),
            save: "(call $answer (i32.const 0) (i32.const 0) (i32.const 0))".into(),
            load: "(call $answer (i32.const 0) (i32.const 0) (i32.const 0))".into(),
            callback: String::new(),
            fired: None,
            answered: None,
            upgrade: None,
            resharding: None,
            module: String::new(),
            component_items: String::new(),
            pages: 1,
        }
    }

    /// Creates a store machine that echoes each command and query.
    pub fn store() -> Self {
        Self::new(true)
    }

    /// Creates a memory machine that echoes each command and query, and saves no state.
    pub fn memory() -> Self {
        Self::new(false)
    }

    /// Imports `caller`, and answers commands and queries with `tenant/name/role`, `name/role` or nothing. Other
    /// bodies can call `$with_caller`, which replies with that text if its parameter is 0, and rejects with it if 1.
    pub fn caller(self) -> Self {
        const REPLY: &str = "(call $with_caller (i32.const 0))";
        Self { caller: true, ..self }.apply(REPLY).query(REPLY)
    }

    /// Like [`caller`](Self::caller), but also imports `user`, and answers a user with `tenant/name/user/claims`.
    /// Other bodies can call `$with_user`.
    pub fn user(self) -> Self {
        const REPLY: &str = "(call $with_user (i32.const 0))";
        Self { caller: true, user: true, ..self }.apply(REPLY).query(REPLY)
    }

    /// Imports `store-text`, whose functions bodies can call as `$text-get` and so on.
    pub fn store_text(self) -> Self {
        Self { store_text: true, ..self }
    }

    /// Sets the body of `apply`, which has the parameters `$index $ordinal $time $ptr $len` and returns the
    /// address of its answer.
    pub fn apply(mut self, body: &str) -> Self {
        self.apply = body.into();
        self
    }

    /// Sets the body of `query`, which has the parameters `$ptr $len`.
    pub fn query(mut self, body: &str) -> Self {
        self.query = body.into();
        self
    }

    /// Sets the body of `save`.
    pub fn save(mut self, body: &str) -> Self {
        self.save = body.into();
        self
    }

    /// Sets the body of `load`.
    pub fn load(mut self, body: &str) -> Self {
        self.load = body.into();
        self
    }

    /// Exports `lifecycle`, with `body` running in every callback. `$which` is the callback's index in the
    /// interface, `$a` and `$b` are up to two numeric arguments, and `$count` is the length of its list or
    /// message.
    pub fn lifecycle(mut self, body: &str) -> Self {
        self.lifecycle = true;
        self.callback = body.into();
        self
    }

    /// Exports `timers`, with `body` as the body of `fired`. That function has the parameters
    /// `$index $ordinal $time $id` and returns the address of its answer.
    pub fn timers(mut self, body: &str) -> Self {
        self.fired = Some(body.into());
        self
    }

    /// Imports `outbox`. `$send` takes the address and the length of each of its five arguments.
    pub fn outbox(self) -> Self {
        Self { outbox: true, ..self }
    }

    /// Exports `answers`, with `body` as the body of `answered`. That function has the parameters `$index $ordinal
    /// $time $origin $origin_len $tag $tag_len $outcome $ptr $len` and returns the address of its result.
    pub fn answers(self, body: &str) -> Self {
        Self { answered: Some(body.into()), ..self }
    }

    /// Exports `upgrade`, with these bodies for `state-version` and `migrate`. `migrate` has the parameter
    /// `$from` and returns the address of its answer.
    pub fn upgrade(mut self, state_version: &str, migrate: &str) -> Self {
        self.upgrade = Some((state_version.into(), migrate.into()));
        self
    }

    /// Exports `resharding`, with these bodies for `release` and `adopt`. Imports the `stream` interface, and
    /// the functions of `range` as `$key`, `$position` and `$bounds`. `release` has the parameters
    /// `$time $ptr $len $bytes`, and `adopt` has `$time`. Both return the address of their answer.
    pub fn resharding(self, release: &str, adopt: &str) -> Self {
        Self { resharding: Some((release.into(), adopt.into())), ..self }
    }

    /// Sets additional functions, globals or data for the core module.
    pub fn module(mut self, text: &str) -> Self {
        self.module = text.into();
        self
    }

    /// Sets additional definitions for the end of the component.
    pub fn component_items(mut self, text: &str) -> Self {
        self.component_items = text.into();
        self
    }

    /// Sets the initial memory size, in pages.
    pub fn pages(mut self, pages: u32) -> Self {
        self.pages = pages;
        self
    }

    /// Returns the component in the text format.
    pub fn text(&self) -> String {
        let mut imports = HOST.to_owned();
        let mut lowered = lower("host", &HOST_FUNCTIONS);
        let mut prelude = PRELUDE.to_owned();
        let mut with_clauses = with_clause("host", &HOST_FUNCTIONS);
        if self.store {
            imports += STORE;
            let names = ["get", "put", "delete", "delete-range", "scan"];
            lowered += &lower("store", &names);
            with_clauses += &with_clause("store", &names);
            prelude = format!(
                r#"(import "store" "get" (func $get (param i32 i32 i32)))
                (import "store" "put" (func $put (param i32 i32 i32 i32)))
                (import "store" "delete" (func $delete (param i32 i32)))
                (import "store" "delete-range" (func $delete-range (param i32 i32 i32 i32 i32)))
                (import "store" "scan" (func $scan (param i32 i32 i32 i32 i32 i32 i32 i32))){prelude}"#
            );
        }
        if self.store_text {
            imports += STORE_TEXT;
            let functions = [("get", 3), ("put", 4), ("scan", 10), ("encode", 3), ("decode", 3)];
            lowered += &lower("store-text", &functions.map(|(name, _)| name));
            with_clauses += &with_clause("store-text", &functions.map(|(name, _)| name));
            for (name, parameters) in functions {
                let parameters = "i32 ".repeat(parameters);
                prelude = format!(
                    r#"(import "store-text" "{name}" (func $text-{name} (param {parameters}))){prelude}"#
                );
            }
        }
        if self.snapshot || self.resharding.is_some() {
            imports += STREAM;
            lowered += &lower("stream", &["write", "read"]);
            with_clauses += &with_clause("stream", &["write", "read"]);
            prelude = format!(
                r#"(import "stream" "write" (func $write (param i32 i32)))
                (import "stream" "read" (func $read (param i32 i32))){prelude}"#
            );
        }
        if self.caller {
            imports += CALLER;
            lowered += &lower("caller", &["get"]);
            with_clauses += &with_clause("caller", &["get"]);
            prelude = format!(r#"(import "caller" "get" (func $caller (param i32))){prelude}{WITH_CALLER}"#);
        }
        if self.user {
            imports += USER;
            lowered += &lower("user", &["claims"]);
            with_clauses += &with_clause("user", &["claims"]);
            prelude = format!(r#"(import "user" "claims" (func $claims (param i32))){prelude}{WITH_USER}"#);
        }
        if let Some((release, adopt)) = &self.resharding {
            imports += RANGE;
            lowered += &lower("range", &["key", "position", "bounds"]);
            with_clauses += &with_clause("range", &["key", "position", "bounds"]);
            prelude = format!(
                r#"(import "range" "key" (func $key (param i32)))
                (import "range" "position" (func $position (param i32 i32 i32)))
                (import "range" "bounds" (func $bounds (param i32))){prelude}
                (func (export "release") (param $time i64) (param $ptr i32) (param $len i32) (param $bytes i32)
                    (result i32) {release})
                (func (export "adopt") (param $time i64) (result i32) {adopt})"#
            );
        }
        if self.outbox {
            imports += OUTBOX;
            lowered += &lower("outbox", &["send"]);
            with_clauses += &with_clause("outbox", &["send"]);
            prelude =
                format!(r#"(import "outbox" "send" (func $send (param {}))){prelude}"#, "i32 ".repeat(10));
        }
        if let Some(body) = &self.answered {
            prelude += &format!(
                r#"(func (export "answered") (param $index i64) (param $ordinal i32) (param $time i64)
                    (param $origin i32) (param $origin_len i32) (param $tag i32) (param $tag_len i32)
                    (param $outcome i32) (param $ptr i32) (param $len i32) (result i32) {body})"#
            );
        }
        let libc = LIBC.replace("PAGES", &self.pages.to_string());
        let Self { apply, query, save, load, module, component_items, .. } = self;
        let callbacks = if self.lifecycle { self.callbacks() } else { String::new() };
        let fired = self.fired.as_deref().map_or_else(String::new, |body| {
            format!(
                r#"(func (export "fired") (param $index i64) (param $ordinal i32) (param $time i64) (param $id i64)
                    (result i32) {body})"#
            )
        });
        let upgrade = self.upgrade.as_ref().map_or_else(String::new, |(state_version, migrate)| {
            format!(
                r#"(func (export "state-version") (result i32) {state_version})
                (func (export "migrate") (param $from i32) (result i32) (local $i i32) {migrate})"#
            )
        });
        let exports = self.exports();
        format!(
            r#"(component {imports} {libc} {lowered}
            (core module $Main {prelude}
                {module}
                (func (export "apply") (param $index i64) (param $ordinal i32) (param $time i64) (param $ptr i32)
                    (param $len i32) (result i32) (local $i i32) (local $n i64) {apply})
                (func (export "query") (param $ptr i32) (param $len i32) (result i32) (local $i i32) {query})
                (func (export "save") (result i32) (local $i i32) {save})
                (func (export "load") (result i32) (local $i i32) {load})
                {callbacks} {fired} {upgrade})
            (core instance $main (instantiate $Main (with "libc" (instance $libc)) {with_clauses}))
            {exports} {component_items})"#
        )
    }

    fn callbacks(&self) -> String {
        let body = &self.callback;
        let export = |name: &str, which: u32, parameters: &str, arguments: &str| {
            format!(
                r#"(func (export "{name}") {parameters} (call $callback (i32.const {which}) {arguments}))"#
            )
        };
        let zero_i64 = "(i64.const 0)";
        let a = "(local.get $a)";
        let count = "(local.get $count)";
        let zero_i32 = "(i32.const 0)";
        [
            format!(
                "(func $callback (param $which i32) (param $a i64) (param $b i64) (param $count i32) {body})"
            ),
            export("leader-start", 0, "(param $a i64)", &format!("{a} {zero_i64} {zero_i32}")),
            export("leader-stop", 1, "(param $a i64)", &format!("{a} {zero_i64} {zero_i32}")),
            export(
                "start-following",
                2,
                "(param $a i64) (param $b i64)",
                &format!("{a} (local.get $b) {zero_i32}"),
            ),
            export(
                "stop-following",
                3,
                "(param $a i64) (param $b i64)",
                &format!("{a} (local.get $b) {zero_i32}"),
            ),
            export(
                "configuration-committed",
                4,
                "(param $a i64) (param $voters i32) (param $count i32) (param i32) (param $learners i32)",
                &format!("{a} (i64.extend_i32_u (local.get $learners)) {count}"),
            ),
            export("error", 5, "(param i32) (param $count i32)", &format!("{zero_i64} {zero_i64} {count}")),
            export("shutdown", 6, "", &format!("{zero_i64} {zero_i64} {zero_i32}")),
        ]
        .join("\n")
    }

    fn exports(&self) -> String {
        let answer = "(result (result (list u8) (error (list u8))))";
        let lift = |name: &str, ty: &str| {
            format!(
                r#"(func ${name} {ty} (canon lift (core func $main "{name}") (memory $libc "memory")
                    (realloc (func $libc "realloc"))))"#
            )
        };
        let instance = |interface: &str, names: &[&str]| {
            let names: String =
                names.iter().map(|name| format!(r#"(export "{name}" (func ${name}))"#)).collect();
            format!(
                r#"(instance $i-{interface} {names})
                (export "quorate:machine/{interface}@0.1.0" (instance $i-{interface}))"#
            )
        };
        let command =
            r#"(param "index" u64) (param "ordinal" u32) (param "time-ms" u64) (param "command" (list u8))"#;
        let mut exports = lift("apply", &format!("{command} {answer}"))
            + &lift("query", &format!(r#"(param "request" (list u8)) {answer}"#))
            + &instance("machine", &["apply", "query"]);
        if self.snapshot {
            for name in ["save", "load"] {
                exports += &lift(name, "(result (result (error string)))");
            }
            exports += &instance("snapshot", &["save", "load"]);
        }
        if self.fired.is_some() {
            let position =
                r#"(param "index" u64) (param "ordinal" u32) (param "time-ms" u64) (param "id" u64)"#;
            exports += &lift("fired", &format!("{position} (result (result (error (list u8))))"));
            exports += &instance("timers", &["fired"]);
        }
        if self.answered.is_some() {
            exports += ANSWERS;
        }
        if self.resharding.is_some() {
            let request = r#"(param "time-ms" u64) (param "floor" (list u8)) (param "bytes" u32)"#;
            exports += &lift("release", &format!("{request} (result (result (list u8) (error string)))"));
            exports += &lift("adopt", r#"(param "time-ms" u64) (result (result (error string)))"#);
            exports += &instance("resharding", &["release", "adopt"]);
        }
        if self.upgrade.is_some() {
            exports += &lift("state-version", "(result u32)");
            exports += &lift("migrate", r#"(param "from-version" u32) (result (result (error string)))"#);
            exports += &instance("upgrade", &["state-version", "migrate"]);
        }
        if self.lifecycle {
            let follow = r#"(param "leader" u64) (param "term" u64)"#;
            let members = r#"(param "index" u64) (param "voters" (list u64)) (param "learners" (list u64))"#;
            let functions = [
                ("leader-start", r#"(param "term" u64)"#),
                ("leader-stop", r#"(param "term" u64)"#),
                ("start-following", follow),
                ("stop-following", follow),
                ("configuration-committed", members),
                ("error", r#"(param "message" string)"#),
                ("shutdown", ""),
            ];
            for (name, ty) in functions {
                exports += &lift(name, ty);
            }
            exports += &instance("lifecycle", &functions.map(|(name, _)| name));
        }
        exports
    }

    /// Returns the component in the binary format.
    pub fn bytes(&self) -> Vec<u8> {
        wat(&self.text())
    }
}

fn lower(interface: &str, names: &[&str]) -> String {
    names
        .iter()
        .map(|name| {
            format!(
                r#"(core func ${interface}-{name} (canon lower (func ${interface} "{name}") (memory $libc "memory")
                (realloc (func $libc "realloc"))))"#
            )
        })
        .collect()
}

fn with_clause(interface: &str, names: &[&str]) -> String {
    let names: String =
        names.iter().map(|name| format!(r#"(export "{name}" (func ${interface}-{name}))"#)).collect();
    format!(r#"(with "{interface}" (instance {names}))"#)
}
