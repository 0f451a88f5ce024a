//! A shared counter, as a memory machine. See ../../README.md for its commands and queries.

// The standard library's print macros produce no output in a component.
use quorate_guest::print::{eprintln, println};
use quorate_guest::{
    Callback, Context, Host, Level, Lifecycle, MemoryMachine, MemoryTimers, MemoryUpgrade, Rejection, Reply,
    SnapshotReader, SnapshotWriter,
};
use std::collections::VecDeque;
use std::io::{self, Read as _, Write as _};

/// The number of recent leader changes to keep.
const LEADERS_MAX: usize = 100;
/// The ID of the only timer.
const RESET_TIMER: u64 = 0;

struct LeaderChange {
    term: u64,
    index: u64,
}

/// The state machine. A memory machine keeps its state in its fields.
#[derive(Default)]
struct Balance {
    value: u64,
    leaders: VecDeque<LeaderChange>,
}

impl MemoryMachine for Balance {
    fn new() -> Self {
        Self::default()
    }

    fn apply(&mut self, context: &Context, command: &[u8]) -> Result<Reply, Rejection> {
        let text = parse_text(command)?;
        if let Some((level, line)) = text.strip_prefix("say ").and_then(|rest| rest.split_once(' ')) {
            context.log(parse_level(level)?, line);
            return Ok("ok".into());
        }
        if let Some(line) = text.strip_prefix("print ") {
            println!("{line}");
            return Ok("ok".into());
        }
        if let Some(line) = text.strip_prefix("warn ") {
            eprintln!("{line}");
            return Ok("ok".into());
        }
        let words: Vec<&str> = text.split_ascii_whitespace().collect();
        match words.as_slice() {
            ["add", word] => {
                let amount = parse_number(word)?;
                self.update_value(context, self.value.checked_add(amount), "add", amount)
            }
            ["subtract", word] => {
                let amount = parse_number(word)?;
                self.update_value(context, self.value.checked_sub(amount), "subtract", amount)
            }
            ["note-leader", word] => {
                self.record_leader(LeaderChange {
                    term: parse_number(word)?,
                    index: context.position().index,
                });
                Ok("ok".into())
            }
            ["reset-at", word] => {
                context.set_timer(RESET_TIMER, parse_number(word)?);
                Ok("ok".into())
            }
            ["keep"] => {
                context.cancel_timer(RESET_TIMER);
                Ok("ok".into())
            }
            // Without WASI, Rust has no clock or entropy source, so call the host.
            ["now"] => Ok(context.time_ms().to_string().into()),
            ["draw" | "entropy"] => Ok(context.random().to_string().into()),
            ["where"] => {
                let position = context.position();
                Ok(format!("{} {} {}", position.index, position.ordinal, context.time_ms()).into())
            }
            ["trap"] => panic!("the `trap` command always traps"),
            _ => Err(format!("unknown command `{text}`").into()),
        }
    }

    fn query(&self, host: &Host, request: &[u8]) -> Result<Reply, Rejection> {
        match parse_text(request)? {
            "get" => Ok(self.value.to_string().into()),
            "leaders" => {
                let lines = self
                    .leaders
                    .iter()
                    .map(|LeaderChange { term, index }| format!("term {term} at index {index}"));
                Ok(lines.collect::<Vec<_>>().join("\n").into())
            }
            "group" => {
                let group = host.group();
                Ok(format!("{} {}", group.id, group.name).into())
            }
            text => Err(format!("unknown query `{text}`").into()),
        }
    }

    fn save(&self, snapshot: &mut SnapshotWriter) -> io::Result<()> {
        write!(snapshot, "balance 1\nvalue {}\n", self.value)?;
        self.leaders
            .iter()
            .try_for_each(|LeaderChange { term, index }| writeln!(snapshot, "leader {term} {index}"))
    }

    fn load(snapshot: &mut SnapshotReader) -> io::Result<Self> {
        let mut text = String::new();
        snapshot.read_to_string(&mut text)?;
        Self::parse(&text).map_err(io::Error::other)
    }
}

impl Balance {
    fn update_value(
        &mut self,
        context: &Context,
        new_value: Option<u64>,
        verb: &str,
        amount: u64,
    ) -> Result<Reply, Rejection> {
        self.value = new_value.ok_or_else(|| {
            format!(
                "cannot {verb} {amount}: the value is {} and must stay from 0 to {}",
                self.value,
                u64::MAX
            )
        })?;
        let text = self.value.to_string();
        context.emit("changed", &text);
        Ok(text.into())
    }

    /// Records a leader change. A term has only one leader, so duplicates are ignored.
    fn record_leader(&mut self, leader: LeaderChange) {
        if self.leaders.iter().any(|known| known.term == leader.term) {
            return;
        }
        if self.leaders.len() == LEADERS_MAX {
            self.leaders.pop_front();
        }
        self.leaders.push_back(leader);
    }

    fn parse(text: &str) -> Result<Self, &'static str> {
        let mut lines = text.lines();
        let value = match (lines.next(), lines.next().and_then(|line| line.strip_prefix("value "))) {
            (Some("balance 1"), Some(value)) => {
                value.parse().map_err(|_| "not a balance snapshot in format 1")?
            }
            _ => return Err("not a balance snapshot in format 1"),
        };
        let leader = |line: &str| {
            let (term, index) = line.strip_prefix("leader ")?.split_once(' ')?;
            Some(LeaderChange { term: term.parse().ok()?, index: index.parse().ok()? })
        };
        let leaders =
            lines.map(|line| leader(line).ok_or("invalid leader record")).collect::<Result<_, _>>()?;
        Ok(Self { value, leaders })
    }
}

impl MemoryTimers for Balance {
    fn fired(&mut self, context: &Context, _timer: u64) -> Result<(), Rejection> {
        context.emit("reset", self.value.to_string());
        self.value = 0;
        Ok(())
    }
}

impl MemoryUpgrade for Balance {
    const STATE_VERSION: u32 = 1;

    /// State version 0 contained only the value.
    fn migrate(snapshot: &mut SnapshotReader, from: u32) -> io::Result<Self> {
        if from != 0 {
            return Err(io::Error::other(format!("unknown state version {from}")));
        }
        let mut text = String::new();
        snapshot.read_to_string(&mut text)?;
        let value = parse_number(&text).map_err(|_| io::Error::other("invalid state for version 0"))?;
        Ok(Self { value, ..Self::default() })
    }
}

impl Lifecycle for Balance {
    /// Only this replica gets the callback, so it proposes a command to record the change on all replicas.
    fn leader_start(&self, callback: &Callback<Self>, term: u64) {
        callback.info(format_args!("became leader in term {term}"));
        callback.propose(format!("note-leader {term}"));
    }
}

fn parse_text(bytes: &[u8]) -> Result<&str, Rejection> {
    str::from_utf8(bytes).map_err(|_| "commands and queries are UTF-8 text".into())
}

fn parse_number(word: &str) -> Result<u64, Rejection> {
    // `parse` alone would also accept a leading plus sign.
    let is_all_digits = word.bytes().all(|byte| byte.is_ascii_digit());
    let number = if is_all_digits { word.parse().ok() } else { None };
    number.ok_or_else(|| format!("not a whole number from 0 to {}: {word}", u64::MAX).into())
}

fn parse_level(word: &str) -> Result<Level, Rejection> {
    Ok(match word {
        "trace" => Level::Trace,
        "debug" => Level::Debug,
        "info" => Level::Info,
        "warn" => Level::Warn,
        "error" => Level::Error,
        _ => return Err(format!("unknown level `{word}`").into()),
    })
}

quorate_guest::export_memory_machine!(Balance, lifecycle, timers, upgrade);
