//! Defines the stored records of holders and waiters. Each is encoded as two big-endian `u64`s, followed by
//! the owner's name.

/// The current holder of a lock.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Holder {
    /// The fencing token. It exceeds all earlier tokens of every lock in the group.
    pub(crate) token: u64,
    /// The log time at which the lease expires.
    pub(crate) until_ms: u64,
    pub(crate) owner: Vec<u8>,
}

/// An owner that is queued for a lock.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Waiter {
    /// The duration of the lease that the waiter gets with the lock.
    pub(crate) lease_ms: u64,
    /// The log time at which the wait times out.
    pub(crate) until_ms: u64,
    pub(crate) owner: Vec<u8>,
}

impl Holder {
    pub(crate) fn encode(&self) -> Vec<u8> {
        encode(self.token, self.until_ms, &self.owner)
    }

    pub(crate) fn decode(bytes: &[u8]) -> Option<Self> {
        let (token, until_ms, owner) = decode(bytes)?;
        Some(Self { token, until_ms, owner })
    }
}

impl Waiter {
    pub(crate) fn encode(&self) -> Vec<u8> {
        encode(self.lease_ms, self.until_ms, &self.owner)
    }

    pub(crate) fn decode(bytes: &[u8]) -> Option<Self> {
        let (lease_ms, until_ms, owner) = decode(bytes)?;
        Some(Self { lease_ms, until_ms, owner })
    }
}

fn encode(first: u64, second: u64, owner: &[u8]) -> Vec<u8> {
    [&first.to_be_bytes()[..], &second.to_be_bytes(), owner].concat()
}

fn decode(bytes: &[u8]) -> Option<(u64, u64, Vec<u8>)> {
    let (first, rest) = bytes.split_first_chunk()?;
    let (second, owner) = rest.split_first_chunk()?;
    Some((u64::from_be_bytes(*first), u64::from_be_bytes(*second), owner.to_vec()))
}
