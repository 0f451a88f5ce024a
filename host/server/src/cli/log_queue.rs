//! Queues a node's log lines for a dedicated thread that writes them to standard error. A slow reader
//! therefore never blocks the threads that log, and a closed output does not affect the node.

use std::{
    io::{self, ErrorKind, Write},
    mem,
    sync::{Condvar, Mutex, MutexGuard, PoisonError},
    thread,
    time::Duration,
};

/// The maximum number of queued bytes. Lines that do not fit are dropped.
const WAITING_BYTES_MAX: usize = 1 << 20;
/// The delay before retrying a write to a non-blocking output that is full.
const FULL_PAUSE: Duration = Duration::from_millis(20);

/// A bounded queue of log lines.
pub(super) struct LogQueue {
    waiting: Mutex<Waiting>,
    changed: Condvar,
}

struct Waiting {
    lines: Vec<u8>,
    /// The number of lines dropped since the last report.
    dropped: u64,
    is_writing: bool,
}

impl LogQueue {
    pub(super) const fn new() -> Self {
        let waiting = Waiting { lines: Vec::new(), dropped: 0, is_writing: false };
        Self { waiting: Mutex::new(waiting), changed: Condvar::new() }
    }

    fn lock(&self) -> MutexGuard<'_, Waiting> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Queues a line, or drops it if the queue is full.
    pub(super) fn push(&self, line: &[u8]) {
        let mut waiting = self.lock();
        if waiting.lines.len() + line.len() <= WAITING_BYTES_MAX {
            waiting.lines.extend_from_slice(line);
        } else {
            waiting.dropped += 1;
        }
        drop(waiting);
        self.changed.notify_all();
    }

    /// Blocks until lines are queued, and writes them. After a successful write, calls `on_dropped` with the
    /// number of lines lost since the last report, if any.
    pub(super) fn write_next(&self, output: &mut impl Write, tell: impl FnOnce(u64)) {
        let waiting = self.lock();
        let waiting = self.changed.wait_while(waiting, |waiting| waiting.lines.is_empty());
        let mut waiting = waiting.unwrap_or_else(PoisonError::into_inner);
        let lines = mem::take(&mut waiting.lines);
        waiting.is_writing = true;
        drop(waiting);
        let written = write_all(output, &lines);
        let mut waiting = self.lock();
        let dropped = match written {
            Ok(()) => mem::take(&mut waiting.dropped),
            // Count the lines as dropped and continue: disk space may be freed, or a reader may reconnect.
            Err(_) => {
                let lost = lines.iter().filter(|byte| **byte == b'\n').count();
                waiting.dropped = waiting.dropped.saturating_add(u64::try_from(lost).unwrap_or(u64::MAX));
                0
            }
        };
        drop(waiting);
        if dropped > 0 {
            tell(dropped);
        }
        self.lock().is_writing = false;
        self.changed.notify_all();
    }

    /// Waits until all queued lines are written, or until `timeout` expires.
    pub(super) fn flush(&self, patience: Duration) {
        let is_busy = |waiting: &mut Waiting| waiting.is_writing || !waiting.lines.is_empty();
        drop(self.changed.wait_timeout_while(self.lock(), patience, is_busy));
    }
}

fn write_all(output: &mut impl Write, mut bytes: &[u8]) -> io::Result<()> {
    while !bytes.is_empty() {
        match output.write(bytes) {
            Ok(0) => return Err(ErrorKind::WriteZero.into()),
            Ok(written) => bytes = bytes.get(written..).unwrap_or_default(),
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            Err(error) if error.kind() == ErrorKind::WouldBlock => thread::sleep(FULL_PAUSE),
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

/// A writer for the log formatter, which queues each write as one line.
pub(super) struct LogLine(pub(super) &'static LogQueue);

impl Write for LogLine {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        self.0.push(line);
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{
        io::{BufRead, BufReader},
        sync::Arc,
    };

    const PATIENCE: Duration = Duration::from_secs(60);

    /// Spawns the writer thread, and returns the counts of dropped lines that it reports.
    fn writer(queue: &Arc<LogQueue>, mut output: impl Write + Send + 'static) -> Arc<Mutex<Vec<u64>>> {
        let told = Arc::<Mutex<Vec<u64>>>::default();
        let (queue, tell) = (queue.clone(), told.clone());
        thread::spawn(move || {
            loop {
                queue.write_next(&mut output, |lost| tell.lock().expect("no panic").push(lost));
            }
        });
        told
    }

    #[test]
    fn nobody_who_logs_waits_for_a_reader_who_does_not_read() {
        const LINES: u64 = 5_000;
        let (reader, pipe) = io::pipe().expect("a pipe");
        let queue = Arc::new(LogQueue::new());
        let told = writer(&queue, pipe);
        let line = [&[b'x'; 999][..], b"\n"].concat();
        // Push more than the pipe and the queue can hold. This must finish although the pipe is not read.
        (0..LINES).for_each(|_| queue.push(&line));
        queue.flush(Duration::ZERO);
        let read = thread::spawn(move || {
            let lines = BufReader::new(reader).lines().map(|line| line.expect("text"));
            lines.take_while(|line| line != "end").count()
        });
        queue.flush(PATIENCE);
        queue.push(b"end\n");
        let read = u64::try_from(read.join().expect("no panic")).expect("the count fits in u64");
        // Dropped lines are reported after each write, and there may be several writes before the pipe is
        // full.
        let lost: u64 = told.lock().expect("no panic").iter().sum();
        assert!(lost > 0, "no line was dropped");
        assert_eq!(read + lost, LINES);
    }

    #[test]
    fn a_reader_who_is_gone_is_none_that_one_waits_for() {
        let (reader, pipe) = io::pipe().expect("a pipe");
        drop(reader);
        let queue = Arc::new(LogQueue::new());
        let told = writer(&queue, pipe);
        queue.push(b"one\ntwo\n");
        queue.flush(PATIENCE);
        assert_eq!((queue.lock().dropped, told.lock().expect("no panic").len()), (2, 0));
    }
}
