//! Cases that violate the ABI between a component and its host.

use super::{ENDLESS_LOOP, OK};
use crate::{
    Case,
    case::{command, contained_bytes, query, replies, small_limits, traps},
};
use quorate_guests::{Guest, wat};
use quorate_replica::ports::TrapKind::{self, Instruction, OutOfFuel};

/// The text that ends each `canon lift` in a guest.
const LIFT_END: &str = r#"(realloc (func $libc "realloc"))))"#;

/// Returns a guest whose allocator runs `body` before it allocates.
fn with_allocator_prefix(body: &str) -> Vec<u8> {
    let text = Guest::store().text();
    let signature = "(result i32) (local $ptr i32)";
    assert!(text.contains(signature), "the allocator of `Guest` has changed");
    wat(&text.replacen(signature, &format!("{signature} {body}"), 1))
}

/// Returns a guest whose `apply` has a post-return function with this body, which runs after the host has
/// read the answer.
fn with_post_return(body: &str) -> Vec<u8> {
    let guest = Guest::store().module(&format!(r#"(func (export "clean-up") (param i32) {body})"#));
    let text = guest.text();
    let lift_offset = text.find(r#"(canon lift (core func $main "apply")"#).expect("`Guest` lifts `apply`");
    let (before, after) = text.split_at(lift_offset);
    let post_return = r#"(realloc (func $libc "realloc")) (post-return (func $main "clean-up"))))"#;
    wat(&format!("{before}{}", after.replacen(LIFT_END, post_return, 1)))
}

fn trapping_case(name: &'static str, component: Vec<u8>, kind: TrapKind) -> Case {
    contained_bytes(name, component, small_limits(), vec![command("abc", traps(kind))])
}

fn invalid_apply_case(name: &'static str, body: &str) -> Case {
    let component = Guest::store().apply(body).bytes();
    let steps = vec![command("abc", traps(Instruction)), query("still", replies(b"still"))];
    contained_bytes(name, component, small_limits(), steps)
}

pub(super) fn cases() -> Vec<Case> {
    vec![
        invalid_apply_case("a result beyond the end of memory", "(i32.const -4)"),
        invalid_apply_case("a misaligned result", "(i32.const 17)"),
        invalid_apply_case(
            "a result that is neither a reply nor a rejection",
            "(call $answer (i32.const 2) (i32.const 0) (i32.const 0))",
        ),
        invalid_apply_case(
            "a reply that extends beyond the end of memory",
            "(call $ok (i32.const 65535) (i32.const 2))",
        ),
        invalid_apply_case(
            "a reply that wraps around the address space",
            "(call $ok (i32.const -8) (i32.const 16))",
        ),
        invalid_apply_case(
            "an invalid log level",
            &format!("(call $log (i32.const 5) (i32.const 0) (i32.const 0)) {OK}"),
        ),
        invalid_apply_case(
            "a return pointer beyond the end of memory",
            &format!("(call $group (i32.const -16)) {OK}"),
        ),
        invalid_apply_case("a misaligned return pointer", &format!("(call $group (i32.const 65)) {OK}")),
        trapping_case("an allocator that traps", with_allocator_prefix("unreachable"), Instruction),
        trapping_case("an allocator that never returns", with_allocator_prefix(ENDLESS_LOOP), OutOfFuel),
        trapping_case(
            "an allocation beyond the end of memory",
            with_allocator_prefix("(return (i32.const -16))"),
            Instruction,
        ),
        trapping_case(
            "an allocation that crosses the end of memory",
            with_allocator_prefix("(return (i32.const 65534))"),
            Instruction,
        ),
        trapping_case("a post-return function that traps", with_post_return("unreachable"), Instruction),
        trapping_case(
            "a post-return function that never returns",
            with_post_return("(loop $l (br $l))"),
            OutOfFuel,
        ),
        trapping_case(
            "a post-return function that calls the host",
            with_post_return("(call $log (i32.const 2) (i32.const 0) (i32.const 1))"),
            Instruction,
        ),
        contained_bytes(
            "a post-return function that modifies memory",
            with_post_return("(i32.store (i32.const 512) (i32.const 1))"),
            small_limits(),
            vec![command("abc", replies(b"abc"))],
        ),
        contained_bytes(
            "a component that re-enters itself",
            reentrant_guest(),
            small_limits(),
            vec![command("abc", traps(Instruction)), query("still", replies(b"still"))],
        ),
    ]
}

/// Returns a guest whose allocator calls back into the host while the host is using it to return a result.
fn reentrant_guest() -> Vec<u8> {
    let text = Guest::store()
        .apply(&format!("(i32.store (i32.const 900) (i32.const 1)) (call $group (i32.const 64)) {OK}"))
        .text();
    // The allocator's module is instantiated first, so it reaches the host through a table that the main
    // module fills.
    let signature = "(result i32) (local $ptr i32)";
    let host_call = format!(
        "{signature} (if (i32.load (i32.const 900)) (then (call_indirect $host (type $log)
            (i32.const 2) (i32.const 0) (i32.const 1) (i32.const 0))))"
    );
    let table = r#"(type $log (func (param i32 i32 i32))) (table $host (export "host") 1 funcref) (memory (export "memory")"#;
    let realloc_import = r#"(import "libc" "realloc" (func $realloc"#;
    let import =
        format!(r#"(import "libc" "host" (table 1 funcref)) (elem (i32.const 0) $log) {realloc_import}"#);
    wat(&text.replacen(signature, &host_call, 1).replacen(r#"(memory (export "memory")"#, table, 1).replacen(
        realloc_import,
        &import,
        1,
    ))
}
