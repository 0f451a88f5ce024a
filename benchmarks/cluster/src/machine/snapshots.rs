//! Measures how fast a plugin that keeps its state in memory saves and loads a large state.

use super::{Subjects, driver::group};
use crate::table::Table;
use bytes::Bytes;
use quorate_replica::{
    Overlay,
    ports::{GroupLimits, Instance, Plugin},
};
use quorate_types::Position;
use std::{
    io::{self, Cursor, Write},
    sync::{Arc, Mutex},
    time::{Duration, Instant},
};

const MEBIBYTE: usize = 1 << 20;
/// Limits the rounds, because large states are slow to measure and their results vary little.
const ROUNDS_MAX: u32 = 5;

pub(super) fn measure(subjects: &Subjects, mebibytes: usize, rounds: u32) -> Table {
    let mut table = Table::new(
        "Snapshots of a memory machine",
        &["state", "save, native", "save, component", "load, native", "load, component"],
    );
    for value_bytes in [1_000, 96] {
        let native = best_times(subjects.memory.native.as_ref(), mebibytes, value_bytes, rounds);
        let component = best_times(subjects.memory.component.as_ref(), mebibytes, value_bytes, rounds);
        let speed = |elapsed: Duration| {
            let bytes = u32::try_from(mebibytes * MEBIBYTE).expect("up to 4 GiB");
            format!("{:.0} MB/s", f64::from(bytes) / elapsed.as_secs_f64() / 1e6)
        };
        let label = format!("{mebibytes} MiB in values of {value_bytes} B");
        table.row([label, speed(native.0), speed(component.0), speed(native.1), speed(component.1)]);
    }
    table
}

/// Returns the best save time and the best load time.
fn best_times(
    plugin: &dyn Plugin,
    mebibytes: usize,
    value_bytes: usize,
    rounds: u32,
) -> (Duration, Duration) {
    let limits = GroupLimits { memory_bytes_max: 1 << 30, ..GroupLimits::default() };
    let checkpoint = Position { index: 10, ..Position::default() };
    let new_instance = || plugin.start(&group(), &limits).expect("the instance starts");
    let mut instance = new_instance();
    let mut value = tally::KEEP.to_vec();
    value.resize(value_bytes, b'x');
    let value = Bytes::from(value);
    let mut position = checkpoint;
    for _ in 0..mebibytes * MEBIBYTE / value_bytes {
        position.index += 1;
        instance.apply(position, &value, Overlay::empty()).expect("no host fault");
    }
    let (mut saved, mut loaded) = (Duration::MAX, Duration::MAX);
    for _ in 0..rounds.min(ROUNDS_MAX) {
        let sink = Sink::default();
        let start = Instant::now();
        instance
            .save(checkpoint, Box::new(sink.clone()))
            .expect("no host fault")
            .expect("the state is saved");
        saved = saved.min(start.elapsed());
        let content = std::mem::take(&mut *sink.0.lock().expect("not poisoned"));
        loaded = loaded.min(time_load(new_instance(), checkpoint, content));
    }
    (saved, loaded)
}

fn time_load(mut instance: Box<dyn Instance>, position: Position, content: Vec<u8>) -> Duration {
    let start = Instant::now();
    instance
        .load(position, Box::new(Cursor::new(content)))
        .expect("no host fault")
        .expect("the state is loaded");
    start.elapsed()
}

#[derive(Clone, Default)]
struct Sink(Arc<Mutex<Vec<u8>>>);

impl Write for Sink {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.lock().expect("not poisoned").write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
