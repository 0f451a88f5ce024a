//! Typed clients for the included `kv` and `lock` plugins, in sharded and unsharded groups.
//!
//! ```no_run
//! # async fn example(client: quorate_client::Client) -> quorate_client::kv::Result<()> {
//! use quorate_client::kv::{Kv, Scan};
//!
//! let kv = Kv::new(client.group("acme/kv"));
//! kv.put("user/ada", "admin").await?;
//! for (key, value) in kv.scan(Scan::prefix("user/")).await? {
//!     println!("{key:?} = {value:?}");
//! }
//! # Ok(())
//! # }
//! ```

mod batch;
mod error;
mod lease;
mod lists;
mod lock;
mod scan;
mod words;

pub use batch::Batch;
pub use error::{Error, Result};
pub use lease::LockGuard;
pub use lists::CompareAndPut;
pub use lock::{Holder, Lock};
pub use scan::Scan;

use crate::{Consistency, GroupHandle};
use bytes::Bytes;
use std::{ops::RangeInclusive, time::Duration};
use words::{line, milliseconds};

/// A client for a group that runs the `kv` plugin. Cloning is cheap.
///
/// Keys have 1 to 1,024 bytes. Operations on one key are atomic and linearizable, and each write is applied exactly
/// once, also during splits and merges. Every method can fail with an [`Error`].
#[derive(Clone, Debug)]
pub struct Kv {
    group: GroupHandle,
    consistency: Consistency,
}

impl Kv {
    /// Creates a client with linearizable reads, without contacting the cluster.
    #[must_use]
    pub fn new(group: GroupHandle) -> Self {
        Self { group, consistency: Consistency::Linearizable }
    }

    /// Returns a clone whose reads have another consistency level.
    #[must_use]
    pub fn with_consistency(&self, consistency: Consistency) -> Self {
        Self { group: self.group.clone(), consistency }
    }

    /// Returns the value, or `None` if the key is missing.
    pub async fn get(&self, key: impl AsRef<[u8]>) -> Result<Option<Bytes>> {
        match self.read("get", key.as_ref()).await {
            Err(Error::Rejected(message)) if message.ends_with(" has no value") => Ok(None),
            result => result.map(Some),
        }
    }

    /// Returns whether the key exists, without transferring its value.
    pub async fn contains_key(&self, key: impl AsRef<[u8]>) -> Result<bool> {
        words::parse(&self.read("contains", key.as_ref()).await?)
    }

    /// Sets the value, and removes the key's expiry.
    pub async fn put(&self, key: impl AsRef<[u8]>, value: impl AsRef<[u8]>) -> Result<()> {
        self.write("put", &[key.as_ref(), value.as_ref()]).await.map(drop)
    }

    /// Sets the value. The key is deleted after `ttl`, which is between one millisecond and ten years.
    pub async fn put_expiring(
        &self,
        key: impl AsRef<[u8]>,
        value: impl AsRef<[u8]>,
        ttl: Duration,
    ) -> Result<()> {
        self.write("put-expiring", &[key.as_ref(), value.as_ref(), &milliseconds(ttl)]).await.map(drop)
    }

    /// Sets the key's time to live. Returns `false` if the key is missing.
    pub async fn expire(&self, key: impl AsRef<[u8]>, ttl: Duration) -> Result<bool> {
        words::parse(&self.write("expire", &[key.as_ref(), &milliseconds(ttl)]).await?)
    }

    /// Removes the key's expiry. Returns `false` if the key is missing.
    pub async fn persist(&self, key: impl AsRef<[u8]>) -> Result<bool> {
        words::parse(&self.write("persist", &[key.as_ref()]).await?)
    }

    /// Returns when the key expires, in milliseconds since the Unix epoch, or `None` if it is missing or permanent.
    pub async fn expires_at_ms(&self, key: impl AsRef<[u8]>) -> Result<Option<u64>> {
        let reply = self.read("deadline", key.as_ref()).await?;
        words::parse_optional(&reply)?.map(|time| words::parse(&time)).transpose()
    }

    /// Sets the value, and returns the previous one.
    pub async fn get_and_put(&self, key: impl AsRef<[u8]>, value: impl AsRef<[u8]>) -> Result<Option<Bytes>> {
        words::parse_optional(&self.write("swap", &[key.as_ref(), value.as_ref()]).await?)
    }

    /// Sets the value if the key is missing. Otherwise, returns the existing value.
    pub async fn put_if_absent(
        &self,
        key: impl AsRef<[u8]>,
        value: impl AsRef<[u8]>,
    ) -> Result<Option<Bytes>> {
        words::parse_optional(&self.write("put-if-absent", &[key.as_ref(), value.as_ref()]).await?)
    }

    /// Replaces `expected` with `update`, and returns whether it did. `None` stands for a missing key in both.
    pub async fn compare_and_put(
        &self,
        key: impl AsRef<[u8]>,
        expected: Option<&[u8]>,
        update: Option<&[u8]>,
    ) -> Result<bool> {
        self.batch(CompareAndPut { key: key.as_ref(), expected, update }.to_batch()).await
    }

    /// Appends a comma and `value` to the current value, or sets the value of a missing key. Keeps the key's expiry.
    pub async fn merge(&self, key: impl AsRef<[u8]>, value: impl AsRef<[u8]>) -> Result<()> {
        self.write("merge", &[key.as_ref(), value.as_ref(), b","]).await.map(drop)
    }

    /// Deletes the key if it exists.
    pub async fn delete(&self, key: impl AsRef<[u8]>) -> Result<()> {
        self.write("delete", &[key.as_ref()]).await.map(drop)
    }

    /// Reserves the next `count` numbers of a sequence, at least one. Sequences start at 1, and are separate from keys.
    pub async fn allocate(&self, sequence: impl AsRef<[u8]>, count: u64) -> Result<RangeInclusive<u64>> {
        let reply = self.write("allocate", &[sequence.as_ref(), count.to_string().as_bytes()]).await?;
        let [first, last] = words::parse_exact(&reply)?;
        Ok(words::parse(&first)?..=words::parse(&last)?)
    }

    /// Returns the last allocated number of a sequence, or 0.
    pub async fn last_allocated(&self, sequence: impl AsRef<[u8]>) -> Result<u64> {
        words::parse(&self.read("sequence", sequence.as_ref()).await?)
    }

    /// Restarts a sequence at 1.
    pub async fn reset_sequence(&self, sequence: impl AsRef<[u8]>) -> Result<()> {
        self.write("reset", &[sequence.as_ref()]).await.map(drop)
    }

    fn group_for_key(&self, key: &[u8]) -> GroupHandle {
        self.group.for_key(Bytes::copy_from_slice(key))
    }

    async fn read(&self, verb: &str, key: &[u8]) -> Result<Bytes> {
        query(&self.group_for_key(key), line(verb, &[key]), self.consistency).await
    }

    /// Submits a command whose first argument is the routing key.
    async fn write(&self, verb: &str, arguments: &[&[u8]]) -> Result<Bytes> {
        submit(&self.group_for_key(arguments[0]), line(verb, arguments)).await
    }
}

async fn submit(group: &GroupHandle, command: Vec<u8>) -> Result<Bytes> {
    error::reply(group.submit(command).await?.outcome)
}

async fn query(group: &GroupHandle, request: Vec<u8>, consistency: Consistency) -> Result<Bytes> {
    error::reply(group.query(request, consistency).await?.outcome)
}
