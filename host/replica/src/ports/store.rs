use super::{AppliedPoint, HostFault, SnapshotInfo, TableRows};
use bytes::Bytes;
use std::{collections::BTreeMap, sync::Arc};

/// The most bytes of keys and values one scan gives, as the plugin contract says; the first pair always
/// comes.
pub const SCAN_BYTES_MAX: u64 = 1 << 20;

/// Keys from `start` (included) to `end` (excluded; none: to the last key). Empty when `end` is not behind
/// `start`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct KeyRange {
    pub start: Bytes,
    /// The key behind the last one.
    pub end: Option<Bytes>,
}

impl KeyRange {
    /// Every key there is.
    #[must_use]
    pub fn all() -> Self {
        Self { start: Bytes::new(), end: None }
    }

    /// Whether no key can be in it.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.end.as_ref().is_some_and(|end| *end <= self.start)
    }

    /// Whether the key is in it.
    #[must_use]
    pub fn contains(&self, key: &[u8]) -> bool {
        self.start.as_ref() <= key && self.end.as_ref().is_none_or(|end| key < end.as_ref())
    }
}

/// What a scan asks for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ScanRange {
    pub keys: KeyRange,
    /// The most pairs to give.
    pub limit: usize,
    /// No further pair when the bytes of keys and values would pass this; the first pair always comes.
    pub bytes_max: u64,
    /// From the last key to the first.
    pub reverse: bool,
}

impl ScanRange {
    /// The whole store in one go: for small ones, and tests.
    #[must_use]
    pub fn everything() -> Self {
        Self { keys: KeyRange::all(), limit: usize::MAX, bytes_max: u64::MAX, reverse: false }
    }
}

/// The keys and values of one group as they were at one moment: later commits do not show.
pub trait StoreView: Send + Sync {
    /// The value of a key.
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, HostFault>;

    /// The pairs in a range, in the order of the keys' bytes, or from the other end when `reverse`.
    fn scan(&self, range: &ScanRange) -> Result<Vec<(Bytes, Bytes)>, HostFault>;

    /// Scans for somebody who reads all there is once, as a snapshot does: what is read is not worth
    /// remembering, and is shown pair by pair without being copied.
    fn visit_once(&self, range: &ScanRange, visit: &mut dyn FnMut(&[u8], &[u8])) -> Result<(), HostFault> {
        self.scan(range)?.iter().for_each(|(key, value)| visit(key, value));
        Ok(())
    }
}

/// A view of nothing: what a memory machine is handed.
#[derive(Clone, Copy, Debug, Default)]
pub struct EmptyView;

impl StoreView for EmptyView {
    fn get(&self, _key: &[u8]) -> Result<Option<Bytes>, HostFault> {
        Ok(None)
    }

    fn scan(&self, _range: &ScanRange) -> Result<Vec<(Bytes, Bytes)>, HostFault> {
        Ok(Vec::new())
    }
}

/// What an entry changed in the store. The ranges go first, then the keys.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StoreChanges {
    /// Ranges of keys to remove: sorted, not empty, neither overlapping nor touching.
    pub removed: Vec<KeyRange>,
    /// Keys to set (or, with none, to remove), whether in a removed range or not. They may share their memory with much
    /// else of their entry: whoever keeps them copies them.
    pub keys: BTreeMap<Bytes, Option<Bytes>>,
    /// The changed rows of the host's tables, which the plugin cannot see.
    pub rows: TableRows,
}

impl StoreChanges {
    /// Whether nothing changes.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.removed.is_empty() && self.keys.is_empty() && self.rows.is_empty()
    }
}

/// The size that a snapshot of a state has, or would have.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StateSize {
    /// The applied index at which the state was measured.
    pub index: u64,
    pub bytes: u64,
    /// The part of `bytes` that holds the host's tables. It is not stored, so it is unknown after a restart.
    pub table_bytes: Option<u64>,
}

impl From<&SnapshotInfo> for StateSize {
    fn from(info: &SnapshotInfo) -> Self {
        Self { index: info.header.point.index, bytes: info.bytes, table_bytes: Some(info.table_bytes) }
    }
}

/// The ordered store that holds the state of one replica of a store machine. One owner writes to it.
pub trait StateStore: Send + Sync {
    /// The state now, all of it up to the last commit.
    fn view(&self) -> Result<Arc<dyn StoreView>, HostFault>;

    /// The same for the owner, who writes nothing as long as it reads this: so it need not hold on to a
    /// moment, and costs next to nothing.
    fn view_of_writer(&self) -> Result<Arc<dyn StoreView>, HostFault> {
        self.view()
    }

    /// The point of the last commit that survived, with its sessions; none when there was none, or a load was
    /// begun and not finished.
    ///
    /// After a crash it may be older than what was committed last, never newer than the state beside it.
    fn applied(&self) -> Result<Option<AppliedPoint>, HostFault>;

    /// Writes the changes and the point, both or neither. Of the point's sessions only the rows are written
    /// that the changes name. It need not be durable at once: what is lost is applied again from the log,
    /// which must not be cut further than what is durable here.
    fn commit(&self, changes: StoreChanges, point: &AppliedPoint) -> Result<(), HostFault>;

    /// Makes all earlier commits and the recorded size durable. Blocks, and may be called from any thread.
    fn sync(&self) -> Result<(), HostFault>;

    /// The last size that was recorded since the state was loaded.
    fn recorded_size(&self) -> Result<Option<StateSize>, HostFault>;

    /// Stores the state's size, so that a restart need not measure it again. Durable after the next sync.
    fn record_size(&self, size: StateSize) -> Result<(), HostFault>;

    /// Takes in the state of this point as it was prepared while it came from a peer, durably and in place of
    /// what is there: the same as a load of its snapshot, without reading that. False when there is none, and
    /// nothing has changed.
    fn take_in(&self, _point: &AppliedPoint) -> Result<bool, HostFault> {
        Ok(false)
    }

    /// Forgets everything, the applied point first, and takes a new state. Also called to start from nothing.
    fn begin_load(&self) -> Result<Box<dyn StateLoader>, HostFault>;
}

/// A new state on its way into a [`StateStore`]. Dropped unfinished it leaves a store without an applied
/// point.
pub trait StateLoader: Send {
    /// Adds pairs; their keys ascend over all calls.
    fn put(&mut self, pairs: Vec<(Bytes, Bytes)>) -> Result<(), HostFault>;

    /// Makes the new state durable, with its point and all of its sessions.
    fn finish(self: Box<Self>, point: &AppliedPoint) -> Result<(), HostFault>;
}
