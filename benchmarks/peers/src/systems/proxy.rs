//! A TCP proxy that adds a fixed delay in both directions.
//!
//! It uses threads because Tokio's timers round up to a millisecond. Reading and writing are separate, so
//! that a delayed chunk does not block later ones.

use anyhow::{Context, Result};
use std::{
    io::{self, Read, Write},
    net::{Shutdown, SocketAddr, TcpListener, TcpStream},
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
        mpsc,
    },
    thread,
    time::{Duration, Instant},
};

const CHUNK_BYTES_MAX: usize = 64 << 10;
/// Chunks in flight in one direction of a connection before the sender is blocked.
const CHUNKS_MAX: usize = 4_096;

/// Accepts connections until it is dropped. A connection lasts until its endpoints close it.
pub(super) struct Proxy {
    address: SocketAddr,
    link: Arc<Link>,
}

struct Link {
    target: SocketAddr,
    one_way: Duration,
    forwarded_bytes: AtomicU64,
    closed: AtomicBool,
}

impl Proxy {
    pub(super) fn start(listen: &str, target: &str, round_trip: Duration) -> Result<Self> {
        let listener = TcpListener::bind(listen).with_context(|| format!("cannot listen on {listen}"))?;
        let link = Arc::new(Link {
            target: target.parse()?,
            one_way: round_trip / 2,
            forwarded_bytes: 0.into(),
            closed: false.into(),
        });
        let proxy = Self { address: listener.local_addr()?, link: link.clone() };
        thread::spawn(move || {
            for client in listener.incoming().take_while(|_| !link.closed.load(Ordering::SeqCst)) {
                // If the target is not listening yet, the client sees a closed connection and retries.
                let _ = client.and_then(|client| link.connect(client));
            }
        });
        Ok(proxy)
    }

    pub(super) fn address(&self) -> SocketAddr {
        self.address
    }

    /// Returns the bytes forwarded in both directions together.
    pub(super) fn forwarded_bytes(&self) -> u64 {
        self.link.forwarded_bytes.load(Ordering::SeqCst)
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        self.link.closed.store(true, Ordering::SeqCst);
        // Wakes the accepting thread.
        let _ = TcpStream::connect(self.address);
    }
}

impl Link {
    fn connect(self: &Arc<Self>, client: TcpStream) -> io::Result<()> {
        let server = TcpStream::connect(self.target)?;
        self.clone().forward(client.try_clone()?, server.try_clone()?)?;
        self.clone().forward(server, client)
    }

    fn forward(self: Arc<Self>, mut from: TcpStream, mut to: TcpStream) -> io::Result<()> {
        to.set_nodelay(true)?;
        let (queue, chunks) = mpsc::sync_channel(CHUNKS_MAX);
        thread::spawn(move || {
            let mut buffer = vec![0; CHUNK_BYTES_MAX];
            while let Ok(length @ 1..) = from.read(&mut buffer) {
                if queue.send((Instant::now(), buffer[..length].to_vec())).is_err() {
                    break;
                }
            }
        });
        thread::spawn(move || {
            for (received, chunk) in chunks {
                thread::sleep(self.one_way.saturating_sub(received.elapsed()));
                self.forwarded_bytes.fetch_add(chunk.len() as u64, Ordering::SeqCst);
                to.write_all(&chunk)?;
            }
            to.shutdown(Shutdown::Write)
        });
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ROUND_TRIP: Duration = Duration::from_millis(200);

    /// Sends data through a proxy to an echo server, checks the echo, and returns the elapsed time.
    fn echo(data: &[u8]) -> Result<Duration> {
        let server = TcpListener::bind("127.0.0.1:0")?;
        let proxy = Proxy::start("127.0.0.1:0", &server.local_addr()?.to_string(), ROUND_TRIP)?;
        thread::spawn(move || server.accept().and_then(|(stream, _)| io::copy(&mut &stream, &mut &stream)));
        let (mut client, mut echoed) = (TcpStream::connect(proxy.address())?, Vec::new());
        let start = Instant::now();
        client.write_all(data)?;
        client.shutdown(Shutdown::Write)?;
        client.read_to_end(&mut echoed)?;
        assert!(echoed == data);
        assert_eq!(proxy.forwarded_bytes(), 2 * data.len() as u64);
        Ok(start.elapsed())
    }

    #[test]
    fn both_directions_are_delayed() {
        assert!(echo(b"ping").expect("an echo") >= ROUND_TRIP);
    }

    #[test]
    fn chunks_stay_in_order_and_their_delays_overlap() {
        let mut data = vec![0; 200 * CHUNK_BYTES_MAX];
        fastrand::Rng::with_seed(1).fill(&mut data);
        assert!(echo(&data).expect("an echo") < ROUND_TRIP / 2 * 200);
    }
}
