//! The commands `burn`, `store`, `stop` and `pay` of `careless`, in a memory machine.
//!
//! `storeLater` is like `store`, but a timer adds each row. Every query returns the number of rows.

#[path = "../../careless/src/work.rs"]
mod work;

use quorate_guest::{
    Context, Host, MemoryMachine, MemoryTimers, Message, Rejection, Reply, SnapshotReader, SnapshotWriter,
};
use serde_json::Value;
use std::io::{self, Read, Write};

#[derive(Default)]
struct Careless {
    rows: Vec<Vec<u8>>,
}

impl Careless {
    fn add_row(&mut self) {
        self.rows.push(vec![b'x'; work::ROW_BYTES]);
    }
}

impl MemoryMachine for Careless {
    fn new() -> Self {
        Self::default()
    }

    fn apply(&mut self, context: &Context, command: &[u8]) -> Result<Reply, Rejection> {
        let request: Value = serde_json::from_slice(command).map_err(|error| error.to_string())?;
        let number = |name: &str| request["args"][name].as_u64().ok_or(format!("{name} is missing"));
        match request["method"].as_str() {
            Some("burn") => work::burn(number("steps")?.cast_signed()),
            Some("store") => (0..number("rows")?).for_each(|_| self.add_row()),
            Some("stop") => self.rows.clear(),
            Some("storeLater") => {
                (0..number("rows")?).for_each(|id| context.set_timer(id, context.time_ms()));
            }
            Some("pay") => {
                let call = Message {
                    origin: Vec::new(),
                    to: "endpoint:pay".into(),
                    key: Vec::new(),
                    command: request["args"].to_string().into(),
                    tag: Vec::new(),
                };
                (0..number("count")?).for_each(|_| context.send(&call));
            }
            _ => return Err("unknown method".into()),
        }
        Ok(Reply::empty())
    }

    fn query(&self, _: &Host, _: &[u8]) -> Result<Reply, Rejection> {
        Ok(self.rows.len().to_string().into())
    }

    fn save(&self, snapshot: &mut SnapshotWriter) -> io::Result<()> {
        self.rows.iter().try_for_each(|row| snapshot.write_all(row))
    }

    fn load(snapshot: &mut SnapshotReader) -> io::Result<Self> {
        // Like many real plugins, this leaves a buffer of the snapshot's size as free memory.
        let mut saved = Vec::new();
        snapshot.read_to_end(&mut saved)?;
        Ok(Self { rows: saved.chunks(work::ROW_BYTES).map(<[u8]>::to_vec).collect() })
    }
}

impl MemoryTimers for Careless {
    fn fired(&mut self, _: &Context, _: u64) -> Result<(), Rejection> {
        self.add_row();
        Ok(())
    }
}

quorate_guest::export_memory_machine!(Careless, timers);
