//! The fragments of WebAssembly text from which every guest is assembled.

/// The start of a guest's core module: the host imports and a few helpers that build answers. Function bodies
/// may use the addresses below 1,024, of which the helpers use 16 to 40. The allocator starts at address
/// 2,048.
pub(crate) const PRELUDE: &str = r#"
    (import "libc" "memory" (memory 1))
    (import "libc" "realloc" (func $realloc (param i32 i32 i32 i32) (result i32)))
    (import "host" "group" (func $group (param i32)))
    (import "host" "log" (func $log (param i32 i32 i32)))
    (import "host" "emit" (func $emit (param i32 i32 i32 i32)))
    (import "host" "random" (func $random (result i64)))
    (import "host" "propose" (func $propose (param i32 i32)))
    (import "host" "set-timer" (func $set-timer (param i64 i64)))
    (import "host" "cancel-timer" (func $cancel-timer (param i64)))
    (func $answer (param $tag i32) (param $ptr i32) (param $len i32) (result i32)
        (i32.store8 (i32.const 16) (local.get $tag))
        (i32.store (i32.const 20) (local.get $ptr))
        (i32.store (i32.const 24) (local.get $len))
        (i32.const 16))
    (func $ok (param $ptr i32) (param $len i32) (result i32)
        (call $answer (i32.const 0) (local.get $ptr) (local.get $len)))
    (func $err (param $ptr i32) (param $len i32) (result i32)
        (call $answer (i32.const 1) (local.get $ptr) (local.get $len)))
    (func $ok_u64 (param $value i64) (result i32)
        (i64.store (i32.const 32) (local.get $value))
        (call $ok (i32.const 32) (i32.const 8)))
"#;

pub(crate) const HOST: &str = r#"
    (import "quorate:machine/host@0.1.0" (instance $host
        (type $level' (enum "trace" "debug" "info" "warn" "error"))
        (export "level" (type $level (eq $level')))
        (type $group-info' (record (field "id" u64) (field "name" string)))
        (export "group-info" (type $group-info (eq $group-info')))
        (export "group" (func (result $group-info)))
        (export "log" (func (param "level" $level) (param "message" string)))
        (export "emit" (func (param "topic" string) (param "payload" (list u8))))
        (export "random" (func (result u64)))
        (export "propose" (func (param "command" (list u8))))
        (export "set-timer" (func (param "id" u64) (param "at-ms" u64)))
        (export "cancel-timer" (func (param "id" u64)))))
"#;

pub(crate) const HOST_FUNCTIONS: [&str; 7] =
    ["group", "log", "emit", "random", "propose", "set-timer", "cancel-timer"];

pub(crate) const STORE: &str = r#"
    (import "quorate:machine/store@0.1.0" (instance $store
        (type $pair' (record (field "key" (list u8)) (field "value" (list u8))))
        (export "pair" (type $pair (eq $pair')))
        (export "get" (func (param "key" (list u8)) (result (option (list u8)))))
        (export "put" (func (param "key" (list u8)) (param "value" (list u8))))
        (export "delete" (func (param "key" (list u8))))
        (export "delete-range" (func (param "start" (list u8)) (param "end" (option (list u8)))))
        (export "scan" (func (param "start" (list u8)) (param "end" (option (list u8))) (param "limit" u32)
            (param "reverse" bool) (result (list $pair))))))
"#;

pub(crate) const STORE_TEXT: &str = r#"
    (import "quorate:machine/store-text@0.1.0" (instance $store-text
        (type $page' (record (field "rows" string) (field "next" (option (list u8)))))
        (export "page" (type $page (eq $page')))
        (export "get" (func (param "key" (list u8)) (result (option string))))
        (export "put" (func (param "key" (list u8)) (param "value" string)))
        (export "scan" (func (param "start" (list u8)) (param "end" (list u8)) (param "limit" u32)
            (param "reverse" bool) (param "prefix-bytes" u32) (param "shape" string) (result (option $page))))
        (export "encode" (func (param "text" string) (result (list u8))))
        (export "decode" (func (param "bytes" (list u8)) (result string)))))
"#;

pub(crate) const CALLER: &str = r#"
    (import "quorate:machine/caller@0.1.0" (instance $caller
        (type $identity' (record (field "tenant" (option string)) (field "name" string) (field "role" string)))
        (export "identity" (type $identity (eq $identity')))
        (export "get" (func (result (option $identity))))))
"#;

/// Defines `$with_caller`, which uses the addresses from 480 to 1024.
pub(crate) const WITH_CALLER: &str = r#"
    (func $append (param $end i32) (param $string i32) (result i32)
        (memory.copy (local.get $end) (i32.load (local.get $string)) (i32.load offset=4 (local.get $string)))
        (local.set $end (i32.add (local.get $end) (i32.load offset=4 (local.get $string))))
        (i32.store8 (local.get $end) (i32.const 47))
        (i32.add (local.get $end) (i32.const 1)))
    (func $with_caller (param $tag i32) (result i32) (local $end i32)
        (call $caller (i32.const 480))
        (if (i32.eqz (i32.load8_u (i32.const 480)))
            (then (return (call $answer (local.get $tag) (i32.const 0) (i32.const 0)))))
        (local.set $end (i32.const 512))
        (if (i32.load8_u (i32.const 484)) (then (local.set $end (call $append (local.get $end) (i32.const 488)))))
        (local.set $end (call $append (call $append (local.get $end) (i32.const 496)) (i32.const 504)))
        (call $answer (local.get $tag) (i32.const 512) (i32.sub (local.get $end) (i32.const 513))))
"#;

pub(crate) const USER: &str = r#"
    (import "quorate:machine/user@0.1.0" (instance $user (export "claims" (func (result (option string))))))
"#;

/// Defines `$with_user`, which uses the addresses from 468 to 2048.
pub(crate) const WITH_USER: &str = r#"
    (func $with_user (param $tag i32) (result i32) (local $result i32) (local $end i32)
        (local.set $result (call $with_caller (local.get $tag)))
        (call $claims (i32.const 468))
        (if (i32.eqz (i32.load8_u (i32.const 468))) (then (return (local.get $result))))
        (local.set $end (i32.add (i32.const 513) (i32.load offset=8 (local.get $result))))
        (local.set $end (call $append (local.get $end) (i32.const 472)))
        (call $answer (local.get $tag) (i32.const 512) (i32.sub (local.get $end) (i32.const 513))))
"#;

pub(crate) const RANGE: &str = r#"
    (import "quorate:machine/range@0.1.0" (instance $range
        (export "key" (func (result (option (list u8)))))
        (export "position" (func (param "key" (list u8)) (result (list u8))))
        (export "bounds" (func (result (tuple (list u8) (option (list u8))))))))
"#;

pub(crate) const OUTBOX: &str = r#"
    (import "quorate:machine/outbox@0.1.0" (instance $outbox
        (export "send" (func (param "origin" (list u8)) (param "to" string) (param "key" (list u8))
            (param "command" (list u8)) (param "tag" (list u8))))))
"#;

/// Exports the core function `answered`, together with the enum that its signature names.
pub(crate) const ANSWERS: &str = r#"
    (type $outcome (enum "unknown" "reply" "long-reply" "rejection" "trapped" "refused"))
    (func $answered (param "index" u64) (param "ordinal" u32) (param "time-ms" u64) (param "origin" (list u8))
        (param "tag" (list u8)) (param "outcome" $outcome) (param "payload" (list u8))
        (result (result (error (list u8))))
        (canon lift (core func $main "answered") (memory $libc "memory") (realloc (func $libc "realloc"))))
    (instance $i-answers (export "outcome" (type $outcome)) (export "answered" (func $answered)))
    (export "quorate:machine/answers@0.1.0" (instance $i-answers))
"#;

pub(crate) const STREAM: &str = r#"
    (import "quorate:machine/snapshot-stream@0.1.0" (instance $stream
        (export "write" (func (param "chunk" (list u8))))
        (export "read" (func (param "limit" u32) (result (list u8))))))
"#;

/// A bump allocator, which never frees and grows the memory as needed.
pub(crate) const LIBC: &str = r#"
    (core module $Libc
        (memory (export "memory") PAGES)
        (global $next (mut i32) (i32.const 2048))
        (func (export "realloc") (param $old i32) (param $old_size i32) (param $align i32) (param $size i32)
            (result i32) (local $ptr i32)
            (local.set $ptr (i32.and (i32.add (global.get $next) (i32.const 7)) (i32.const -8)))
            (global.set $next (i32.add (local.get $ptr) (local.get $size)))
            (block $enough (loop $grow
                (br_if $enough (i32.le_u (global.get $next) (i32.mul (memory.size) (i32.const 65536))))
                (if (i32.eq (memory.grow (i32.const 1)) (i32.const -1)) (then unreachable))
                (br $grow)))
            (local.get $ptr)))
    (core instance $libc (instantiate $Libc))
"#;
