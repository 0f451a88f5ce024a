//! A test plugin with accounts that supports resharding.
//!
//! | Request | Reply and effect |
//! | --- | --- |
//! | command `add KEY N` | The new total. Emits `added` with `KEY TOTAL`. |
//! | command `pad KEY BYTES` | The total. Enlarges the account in snapshots and slices. |
//! | command `expire KEY DELAY_MS` | The total. A timer deletes the account, and emits `expired` with the key. |
//! | queries `get KEY`, `count`, `sum` | An account's total or 0, and the number and sum of the range's accounts |
//!
//! Resharding is deliberately wrong for the keys `!lost`, `!twice`, `!kept`, `!high`, `!low`, `!outside`,
//! `!untimed`, `!trap`, `!refused` and `!stuck`.

use quorate_guest::{
    Context, Host, MemoryMachine, MemoryResharding, MemoryTimers, Rejection, Release, Reply, SnapshotReader,
    SnapshotWriter,
};
use std::collections::BTreeMap;
use std::io::{self, BufRead, Read, Write};

const EXPIRY_TIMER_ID: u64 = 0;
const NEVER: u64 = u64::MAX;

#[derive(Clone)]
struct Account {
    total: u64,
    deadline_ms: u64,
    padding: u64,
}

impl Account {
    const NEW: Self = Self { total: 0, deadline_ms: NEVER, padding: 0 };

    /// Writes the account, and returns the number of bytes written.
    fn write(&self, position: &[u8], writer: &mut impl Write) -> io::Result<u64> {
        let header =
            [self.total, self.deadline_ms, self.padding, position.len() as u64].map(u64::to_be_bytes);
        io::copy(&mut header.as_flattened().chain(position).chain(io::repeat(0).take(self.padding)), writer)
    }

    fn read(reader: &mut impl BufRead) -> io::Result<Option<(Vec<u8>, Self)>> {
        if reader.fill_buf()?.is_empty() {
            return Ok(None);
        }
        let (mut header, mut position) = ([[0; 8]; 4], Vec::new());
        reader.read_exact(header.as_flattened_mut())?;
        let [total, deadline_ms, padding, length] = header.map(u64::from_be_bytes);
        reader.by_ref().take(length).read_to_end(&mut position)?;
        io::copy(&mut reader.take(padding), &mut io::sink())?;
        Ok(Some((position, Self { total, deadline_ms, padding })))
    }
}

/// The accounts of one range, indexed by their position in the key space.
pub struct Ledger(BTreeMap<Vec<u8>, Account>);

impl Ledger {
    /// Writes all accounts.
    pub fn write(&self, writer: &mut impl Write) -> io::Result<()> {
        self.0.iter().try_for_each(|(position, account)| account.write(position, writer).map(drop))
    }

    /// Reads accounts until the input ends.
    pub fn read(reader: &mut impl BufRead) -> io::Result<Self> {
        std::iter::from_fn(|| Account::read(reader).transpose()).collect::<Result<_, _>>().map(Self)
    }

    fn set_timer(&self, context: &Context) {
        match self.0.values().map(|account| account.deadline_ms).min() {
            None | Some(NEVER) => context.cancel_timer(EXPIRY_TIMER_ID),
            Some(deadline_ms) => context.set_timer(EXPIRY_TIMER_ID, deadline_ms),
        }
    }
}

fn key_at<'a>(host: &Host, position: &'a [u8]) -> &'a [u8] {
    &position[host.position_of(b"").len()..]
}

impl MemoryMachine for Ledger {
    fn new() -> Self {
        Self(BTreeMap::new())
    }

    fn apply(&mut self, context: &Context, command: &[u8]) -> Result<Reply, Rejection> {
        let words: Vec<_> = str::from_utf8(command).unwrap_or_default().split(' ').collect();
        let [verb @ ("add" | "pad" | "expire"), key, number] = words[..] else {
            return Err("unknown command".into());
        };
        let number = u64::from(number.parse::<u32>().map_err(|_| "invalid number")?);
        let position = context.position_of(key.as_bytes());
        if !context.owns(&position) {
            return Err("the key belongs to another range".into());
        }
        let account = self.0.entry(position.into()).or_insert(Account::NEW);
        match verb {
            "add" => {
                account.total += number;
                context.emit("added", format!("{key} {}", account.total));
            }
            "pad" => account.padding = number,
            _ => account.deadline_ms = context.time_ms() + number,
        }
        let reply = account.total.to_string();
        if verb == "expire" {
            self.set_timer(context);
        }
        Ok(reply.into())
    }

    fn query(&self, host: &Host, request: &[u8]) -> Result<Reply, Rejection> {
        let number = match request {
            b"count" => self.0.len() as u64,
            b"sum" => self.0.values().map(|account| account.total).sum(),
            _ => {
                let key = request.strip_prefix(b"get ").ok_or("unknown query")?;
                self.0.get(&*host.position_of(key)).map_or(0, |account| account.total)
            }
        };
        Ok(number.to_string().into())
    }

    fn save(&self, snapshot: &mut SnapshotWriter) -> io::Result<()> {
        self.write(snapshot)
    }

    fn load(snapshot: &mut SnapshotReader) -> io::Result<Self> {
        Self::read(snapshot)
    }
}

impl MemoryTimers for Ledger {
    fn fired(&mut self, context: &Context, _: u64) -> Result<(), Rejection> {
        for (position, _) in self.0.extract_if(.., |_, account| account.deadline_ms <= context.time_ms()) {
            context.emit("expired", key_at(context, &position));
        }
        self.set_timer(context);
        Ok(())
    }
}

impl MemoryResharding for Ledger {
    fn release(&mut self, context: &Context, release: &mut Release) -> io::Result<Vec<u8>> {
        let (mut bytes, mut border) = (0, Vec::new());
        while let Some(highest) = self.0.last_entry().filter(|highest| *highest.key() >= release.floor) {
            if bytes >= release.bytes.max(1) as u64 {
                return Ok(border);
            }
            let (position, account) = highest.remove_entry();
            let key = key_at(context, &position);
            let copies = match key {
                b"!lost" => 0,
                b"!twice" => 2,
                _ => 1,
            };
            for _ in 0..copies {
                bytes += account.write(&position, &mut release.slice)?;
            }
            match key {
                b"!kept" => {
                    self.0.insert(position.clone(), account);
                    return Ok(position);
                }
                b"!high" => return Ok([&position[..], b"\0"].concat()),
                b"!low" => break,
                b"!outside" => return Ok(context.bounds().end.unwrap_or(position)),
                b"!trap" => panic!("release crashed"),
                _ => border = position,
            }
        }
        Ok(release.floor.clone())
    }

    fn adopt(&mut self, context: &Context, slice: &mut SnapshotReader) -> io::Result<()> {
        let mut has_deadline = false;
        while let Some((position, mut account)) = Account::read(slice)? {
            let key = key_at(context, &position);
            // Only the first range adopts this account, so that it can still take back a slice that it has
            // released.
            if key == b"!refused" && !context.bounds().start.is_empty() {
                return Err(io::Error::other("this account stays in the first range"));
            }
            // A test patches this string in the component to get a fixed version, so it must remain
            // contiguous in the binary.
            if key == std::hint::black_box(b"!stuck") {
                return Err(io::Error::other("no range adopts this account"));
            }
            has_deadline |= account.deadline_ms != NEVER && key != b"!untimed";
            // Add to an existing total, so that tests can detect a slice that is adopted twice.
            account.total += self.0.get(&position).map_or(0, |existing| existing.total);
            self.0.insert(position, account);
        }
        if has_deadline {
            self.set_timer(context);
        }
        Ok(())
    }
}
