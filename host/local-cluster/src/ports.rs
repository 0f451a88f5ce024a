//! Reserves blocks of ports on 127.0.0.1, so that concurrent local clusters do not collide.

use std::{
    io,
    net::{Ipv4Addr, TcpListener},
    process,
    sync::atomic::{AtomicU32, Ordering},
};

/// The first port of the first block. All blocks are below the ephemeral range, so that an outgoing
/// connection cannot take the port of a stopped node.
const FIRST: u16 = 20_000;
/// The size of a block: one port that serves as its lock, and one for each of up to nine nodes.
const BLOCK_PORTS: u16 = 10;
const BLOCKS: u16 = 500;

/// The block of ports of one cluster. The first port stays bound while this value lives, which locks the
/// block.
#[derive(Debug)]
pub struct Ports {
    first: u16,
    _held: TcpListener,
}

impl Ports {
    /// Claims a block in which no port is in use.
    ///
    /// # Errors
    /// If there is no free block.
    pub fn claim() -> io::Result<Self> {
        // Start after the previous cluster's block, so that late messages to that cluster do not reach the
        // new one.
        static CLAIMS: AtomicU32 = AtomicU32::new(0);
        let begin = process::id().wrapping_add(CLAIMS.fetch_add(1, Ordering::Relaxed)) % u32::from(BLOCKS);
        let begin = u16::try_from(begin).expect("the index is less than the number of blocks");
        let mut last = io::Error::from(io::ErrorKind::AddrInUse);
        for number in (begin..BLOCKS).chain(0..begin) {
            match Self::claim_block(number) {
                Ok(ports) => return Ok(ports),
                Err(error) => last = error,
            }
        }
        Err(last)
    }

    fn claim_block(number: u16) -> io::Result<Self> {
        let first = FIRST + number * BLOCK_PORTS;
        let bind = |port| TcpListener::bind((Ipv4Addr::LOCALHOST, port));
        let held = bind(first)?;
        (first + 1..first + BLOCK_PORTS).try_for_each(|port| bind(port).map(|_| ()))?;
        Ok(Self { first, _held: held })
    }

    /// Returns the listen address for a node ID.
    ///
    /// # Panics
    /// If `node` is not between 1 and 9.
    #[must_use]
    pub fn address(&self, node: u64) -> String {
        assert!((1..u64::from(BLOCK_PORTS)).contains(&node), "a local cluster has at most nine nodes");
        format!("{}:{}", Ipv4Addr::LOCALHOST, u64::from(self.first) + node)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_clusters_at_a_time_share_no_port() {
        let (one, other) = (Ports::claim().expect("a free block"), Ports::claim().expect("a second free block"));
        assert!(one.first.abs_diff(other.first) >= BLOCK_PORTS, "{one:?} {other:?}");
    }

    #[test]
    fn a_block_with_a_port_in_use_is_passed_over() {
        let ports = Ports::claim().expect("a free block");
        let (number, address) = ((ports.first - FIRST) / BLOCK_PORTS, ports.address(9));
        drop(ports);
        // If this fails, another cluster has claimed the block, so the assertion still holds.
        let _taken = TcpListener::bind(address);
        assert!(Ports::claim_block(number).is_err());
    }
}
