//! Scans and deletes intervals of keys. Each operation continues at the key in the last reply, never at a
//! boundary of the cached map, so a concurrent split or merge cannot make it skip or repeat a key.

use super::{Error, Kv, Result, query, words};
use bytes::Bytes;
use futures::{Stream, StreamExt, TryStreamExt, stream};

const DEFAULT_PAGE_PAIRS: u32 = 500;

/// The keys and the direction of a scan. Hashed groups cannot be scanned.
#[derive(Clone, Debug)]
#[must_use]
pub struct Scan {
    start: Bytes,
    /// The exclusive upper bound. Empty if unbounded.
    end: Bytes,
    is_reversed: bool,
    has_values: bool,
    page_pairs: u32,
}

impl Scan {
    /// Selects all keys.
    pub fn all() -> Self {
        Self::between("", "")
    }

    /// Selects the keys from `start` up to, but not including, `end`. An empty `end` is unbounded.
    pub fn between(start: impl AsRef<[u8]>, end: impl AsRef<[u8]>) -> Self {
        let (start, end) = (Bytes::copy_from_slice(start.as_ref()), Bytes::copy_from_slice(end.as_ref()));
        Self { start, end, is_reversed: false, has_values: true, page_pairs: DEFAULT_PAGE_PAIRS }
    }

    /// Selects the keys that start with `prefix`.
    pub fn prefix(prefix: impl AsRef<[u8]>) -> Self {
        let prefix = prefix.as_ref();
        let last = prefix.iter().rposition(|byte| *byte != u8::MAX);
        Self::between(
            prefix,
            last.map_or_else(Vec::new, |last| [&prefix[..last], &[prefix[last] + 1]].concat()),
        )
    }

    /// Returns the same keys in descending order.
    pub fn reversed(self) -> Self {
        Self { is_reversed: true, ..self }
    }

    /// Returns every key with an empty value.
    pub fn keys_only(self) -> Self {
        Self { has_values: false, ..self }
    }

    /// Sets the number of pairs per request, from 1 to 1,000. The default is 500.
    pub fn page_size(self, pairs: u32) -> Self {
        Self { page_pairs: pairs, ..self }
    }
}

impl Kv {
    /// Collects all pairs of [`iter`](Self::iter) in memory.
    pub async fn scan(&self, scan: Scan) -> Result<Vec<(Bytes, Bytes)>> {
        self.iter(scan).try_collect().await
    }

    /// Returns keys and values in order, and fetches a page when it is needed. The stream ends after an error.
    ///
    /// Each page is a snapshot, but the scan is not. A key that exists throughout the scan is returned exactly once.
    pub fn iter(&self, scan: Scan) -> impl Stream<Item = Result<(Bytes, Bytes)>> + Send + Unpin + use<> {
        let pages = stream::try_unfold((self.clone(), Some(scan)), |(kv, scan)| async move {
            let Some(scan) = scan else { return Ok::<_, Error>(None) };
            let (pairs, rest) = kv.page(scan).await?;
            Ok(Some((stream::iter(pairs).map(Ok), (kv, rest))))
        });
        pages.try_flatten().boxed().fuse()
    }

    /// Deletes the keys from `start` up to, but not including, `end`. An empty `end` is unbounded.
    ///
    /// # Errors
    /// The ranges delete their keys in ascending order, each atomically. [`Error::PartialRange`] reports the progress.
    pub async fn delete_range(&self, start: impl AsRef<[u8]>, end: impl AsRef<[u8]>) -> Result<()> {
        let mut next = Some(Bytes::copy_from_slice(start.as_ref()));
        while let Some(resume_at) = next {
            let reply = self.write("local-delete-range", &[&resume_at, end.as_ref()]).await;
            next = words::parse_continuation(
                &reply.map_err(|cause| Error::PartialRange { resume_at, cause: cause.into() })?,
            )?;
        }
        Ok(())
    }

    /// Returns the first page, and the scan of the remaining keys.
    async fn page(&self, scan: Scan) -> Result<(Vec<(Bytes, Bytes)>, Option<Scan>)> {
        let (verb, range) = if scan.is_reversed {
            ("reverse-range", self.group.before_key(scan.end.clone()))
        } else {
            ("range", self.group.for_key(scan.start.clone()))
        };
        let mut request =
            words::line(verb, &[&scan.start, &scan.end, scan.page_pairs.to_string().as_bytes()]);
        if !scan.has_values {
            request.extend(b" keys");
        }
        let reply = query(&range, request, self.consistency).await?;
        let mut pairs = Vec::new();
        for line in words::lines(&reply).filter(|line| !line.is_empty()) {
            match words::parse_continuation(&line)? {
                Some(end) if scan.is_reversed => return Ok((pairs, Some(Scan { end, ..scan }))),
                Some(start) => return Ok((pairs, Some(Scan { start, ..scan }))),
                None if scan.has_values => pairs.push(words::parse_exact::<2>(&line)?.into()),
                None => pairs.push(words::parse_exact(&line).map(|[key]| (key, Bytes::new()))?),
            }
        }
        Ok((pairs, None))
    }
}
