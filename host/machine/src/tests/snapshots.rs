//! Tests of saving and loading the state of memory machines.

use super::kit::{
    Guest, GuestExt as _, SharedBuffer, apply, data_segment, expect_reply, expect_trap, group, position_at,
    query,
};
use quorate_replica::ports::{CallFailure, GroupLimits, Instance, LogLevel, LogLine, Plugin, TrapKind};
use std::io::{self, Read, Write};

/// A memory machine whose command fills the given number of KiB, starting at 16 MiB, beyond the range of its
/// allocator. It saves that data with a length prefix in 1 MiB chunks, loads it back, and answers queries
/// with its checksum.
fn large_state_guest() -> Guest {
    const MEMORY: &str = "(global $kept (mut i32) (i32.const 0))";
    Guest::memory()
        .pages(410)
        .module(MEMORY)
        .apply(
            "(global.set $kept (i32.mul (i32.load16_u (local.get $ptr)) (i32.const 1024)))
            (loop $fill
                (i32.store (i32.add (i32.const 16777216) (local.get $i)) (i32.mul (local.get $i) (i32.const 2654435761)))
                (br_if $fill (i32.lt_u (local.tee $i (i32.add (local.get $i) (i32.const 4))) (global.get $kept))))
            (call $ok (i32.const 0) (i32.const 0))",
        )
        .query(
            "(local.set $i (i32.const 0))
            (i64.store (i32.const 64) (i64.const 0))
            (loop $sum
                (i64.store (i32.const 64) (i64.add (i64.mul (i64.load (i32.const 64)) (i64.const 31))
                    (i64.load32_u (i32.add (i32.const 16777216) (local.get $i)))))
                (br_if $sum (i32.lt_u (local.tee $i (i32.add (local.get $i) (i32.const 4))) (global.get $kept))))
            (call $ok (i32.const 64) (i32.const 8))",
        )
        .save(
            "(i32.store (i32.const 64) (global.get $kept))
            (call $write (i32.const 64) (i32.const 4))
            (loop $next
                (call $write (i32.add (i32.const 16777216) (local.get $i))
                    (select (i32.const 1048576) (i32.sub (global.get $kept) (local.get $i))
                        (i32.gt_u (i32.sub (global.get $kept) (local.get $i)) (i32.const 1048576))))
                (br_if $next (i32.lt_u (local.tee $i (i32.add (local.get $i) (i32.const 1048576))) (global.get $kept))))
            (call $answer (i32.const 0) (i32.const 0) (i32.const 0))",
        )
        .load(
            "(call $read (i32.const 4) (i32.const 64))
            (global.set $kept (i32.load (i32.load (i32.const 64))))
            (block $end (loop $next
                (call $read (i32.const -1) (i32.const 64))
                (br_if $end (i32.eqz (i32.load (i32.const 68))))
                (memory.copy (i32.add (i32.const 16777216) (local.get $i)) (i32.load (i32.const 64)) (i32.load (i32.const 68)))
                (local.set $i (i32.add (local.get $i) (i32.load (i32.const 68))))
                (br $next)))
            (if (i32.ne (local.get $i) (global.get $kept)) (then unreachable))
            (call $answer (i32.const 0) (i32.const 0) (i32.const 0))",
        )
}

fn save_to_vec(instance: &mut dyn Instance) -> Vec<u8> {
    let sink = SharedBuffer::default();
    instance.save(position_at(20), Box::new(sink.clone())).expect("no fault").expect("it saves");
    sink.0.lock().expect("not poisoned").clone()
}

/// A reader that returns at most the given number of bytes per read, as a network file system may.
struct ShortReader(io::Cursor<Vec<u8>>, usize);

impl Read for ShortReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = buffer.len().min(self.1);
        self.0.read(&mut buffer[..length])
    }
}

#[test]
fn multi_chunk_state_round_trips() {
    let plugin = large_state_guest().compile();
    let start = || plugin.start(&group(), &GroupLimits::default()).expect("starts");
    let mut first = start();
    // Fill 9,000 KiB. The command is a little-endian `u16`.
    apply(first.as_mut(), b"\x28\x23");
    let sum = expect_reply(query(first.as_mut(), b""));
    let state = save_to_vec(first.as_mut());
    assert_eq!(state.len(), 4 + 9_000 * 1024);
    let mut second = start();
    second
        .load(position_at(20), Box::new(io::Cursor::new(state.clone())))
        .expect("no fault")
        .expect("it loads");
    assert_eq!(expect_reply(query(second.as_mut(), b"")), sum);
    assert_eq!(save_to_vec(second.as_mut()), state, "saving again must produce the same bytes");
}

#[test]
fn short_reads_do_not_affect_loading() {
    let plugin = large_state_guest().compile();
    let mut first = plugin.start(&group(), &GroupLimits::default()).expect("starts");
    apply(first.as_mut(), b"\xd0\x07");
    let state = save_to_vec(first.as_mut());
    let fuel_after = |step: usize| {
        let mut instance = plugin.start(&group(), &GroupLimits::default()).expect("starts");
        let source = ShortReader(io::Cursor::new(state.clone()), step);
        instance.load(position_at(20), Box::new(source)).expect("no fault").expect("it loads");
        (query(instance.as_mut(), b"").fuel, save_to_vec(instance.as_mut()) == state)
    };
    assert_eq!(fuel_after(usize::MAX), fuel_after(1_000));
    assert!(fuel_after(777).1);
}

#[test]
fn rejected_save_or_load_returns_reason() {
    let text = "no such format";
    let refuse = "(call $answer (i32.const 1) (i32.const 512) (i32.const 14))";
    let guest = Guest::memory().module(&data_segment(512, text)).save(refuse).load(refuse);
    let refused = Err(CallFailure::Refused(text.into()));
    assert_eq!(
        guest.start().save(position_at(20), Box::new(SharedBuffer::default())).expect("no fault"),
        refused
    );
    assert_eq!(guest.start().load(position_at(20), Box::new(io::empty())).expect("no fault"), refused);
}

#[test]
fn trap_in_save_or_load_quotes_plugin_log() {
    let log_and_trap = "(call $log (i32.const 4) (i32.const 512) (i32.const 14)) unreachable";
    let guest =
        Guest::memory().module(&data_segment(512, "about to break")).save(log_and_trap).load(log_and_trap);
    let assert_trap_with_log = |result: Result<(), CallFailure>| {
        let CallFailure::Trapped(trap) = result.expect_err("the call should trap") else {
            panic!("expected a trap, got a rejection")
        };
        assert_eq!(trap.kind, TrapKind::Instruction);
        assert!(trap.message.ends_with("the plugin logged: about to break"), "{trap:?}");
    };
    let mut instance = guest.start();
    assert_trap_with_log(
        instance.save(position_at(20), Box::new(SharedBuffer::default())).expect("no fault"),
    );
    assert_eq!(instance.take_logs()[0].message, "about to break", "the log is kept, as for commands");
    assert!(
        instance.save(position_at(20), Box::new(SharedBuffer::default())).is_err(),
        "the instance is poisoned"
    );
    assert_trap_with_log(guest.start().load(position_at(20), Box::new(io::empty())).expect("no fault"));
}

#[test]
fn take_logs_returns_log_lines_of_save_and_load_only_once() {
    let logs = "(call $log (i32.const 2) (i32.const 512) (i32.const 4))
        (call $answer (i32.const 0) (i32.const 0) (i32.const 0))";
    let guest = Guest::memory().module(&data_segment(512, "here")).save(logs).load(logs);
    let expected_logs = [LogLine { level: LogLevel::Info, message: "here".into() }];
    let mut instance = guest.start();
    instance.load(position_at(20), Box::new(io::empty())).expect("no fault").expect("it loads");
    assert_eq!(instance.take_logs(), expected_logs);
    instance.save(position_at(20), Box::new(SharedBuffer::default())).expect("no fault").expect("it saves");
    assert_eq!(instance.take_logs(), expected_logs);
    assert!(instance.take_logs().is_empty());
    apply(instance.as_mut(), b"");
    assert!(instance.take_logs().is_empty(), "a command's log lines are returned with the call");
}

#[test]
fn chunk_over_one_mebibyte_traps() {
    let guest = Guest::memory().pages(32).save(
        "(call $write (i32.const 0) (i32.const 1048577)) (call $answer (i32.const 0) (i32.const 0) (i32.const 0))",
    );
    let failure = guest
        .start()
        .save(position_at(20), Box::new(SharedBuffer::default()))
        .expect("no fault")
        .expect_err("too long");
    let CallFailure::Trapped(trap) = failure else { panic!("{failure}") };
    assert_eq!(trap.message, "a snapshot chunk is 1048577 bytes, but the group's limit is 1048576");
}

#[test]
fn save_has_its_own_fuel_budget() {
    let limits = GroupLimits { fuel_per_snapshot: 1_000_000, ..GroupLimits::default() };
    let mut instance = large_state_guest().start_with(&limits);
    apply(instance.as_mut(), b"\xd0\x07");
    let failure = instance
        .save(position_at(20), Box::new(SharedBuffer::default()))
        .expect("no fault")
        .expect_err("2 MB");
    assert!(matches!(failure, CallFailure::Trapped(trap) if trap.kind == TrapKind::OutOfFuel));
}

struct FailingDisk;

impl Write for FailingDisk {
    fn write(&mut self, _bytes: &[u8]) -> io::Result<usize> {
        Err(io::Error::other("no space left"))
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Read for FailingDisk {
    fn read(&mut self, _buffer: &mut [u8]) -> io::Result<usize> {
        Err(io::Error::other("bad sector"))
    }
}

/// A writer that fails only when it is flushed, like a buffered file on a full disk.
struct FailsOnFlush;

impl Write for FailsOnFlush {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Err(io::Error::other("no space left"))
    }
}

#[test]
fn snapshot_io_errors_are_host_faults() {
    for sink in [Box::new(FailingDisk) as Box<dyn Write + Send>, Box::new(FailsOnFlush)] {
        let fault = large_state_guest().start().save(position_at(20), sink).expect_err("the disk is full");
        assert_eq!(fault.to_string(), "writing a snapshot: no space left");
    }
    let fault =
        large_state_guest().start().load(position_at(20), Box::new(FailingDisk)).expect_err("a bad sector");
    assert_eq!(fault.to_string(), "reading a snapshot: bad sector");
}

#[test]
fn snapshot_write_outside_save_or_read_outside_load_traps() {
    let write = "(call $write (i32.const 0) (i32.const 1)) (call $ok (i32.const 0) (i32.const 0))";
    let read = "(call $read (i32.const 1) (i32.const 64)) (call $ok (i32.const 0) (i32.const 0))";
    let guest = Guest::memory().apply(write).query(read).save(read).load(write);
    assert_eq!(expect_trap(&apply(guest.start().as_mut(), b"")).0, TrapKind::NotAllowed);
    assert_eq!(expect_trap(&query(guest.start().as_mut(), b"")).0, TrapKind::NotAllowed);
    let not_allowed =
        |failure| matches!(failure, CallFailure::Trapped(trap) if trap.kind == TrapKind::NotAllowed);
    let failure = guest.start().save(position_at(20), Box::new(SharedBuffer::default())).expect("no fault");
    assert!(not_allowed(failure.expect_err("reads while saving")));
    let failure = guest.start().load(position_at(20), Box::new(io::empty())).expect("no fault");
    assert!(not_allowed(failure.expect_err("writes while loading")));
}

#[test]
fn snapshot_writer_is_dropped_before_save_returns() {
    let sink = SharedBuffer::default();
    let mut instance = Guest::memory().start();
    instance.save(position_at(20), Box::new(sink.clone())).expect("no fault").expect("saves nothing");
    assert_eq!(std::sync::Arc::strong_count(&sink.0), 1);
}

#[test]
fn saving_store_machine_is_a_host_fault() {
    let fault =
        Guest::store().start().save(position_at(20), Box::new(SharedBuffer::default())).expect_err("none");
    assert!(fault.to_string().contains("memory machines"), "{fault}");
}
