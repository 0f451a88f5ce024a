//! The corpus program in Rust. ../../README.md lists its commands.

use quorate_guest::{Context, Host, Rejection, Reply, Store, StoreMachine, StoreView};
use std::hint::black_box;

#[derive(Default)]
struct Corpus;

fn work(count: u32) -> String {
    let mut numbers: Vec<u32> = (0..count).map(|number| number.wrapping_mul(7919) % 1009).collect();
    numbers.sort_unstable();
    let roots: f64 = numbers.iter().map(|number| f64::from(*number).sqrt()).sum();
    format!("{roots:.3}")
}

fn recurse(depth: u32, store: Option<&Store>) -> u32 {
    match depth {
        0 => store.map_or(0, |store| u32::from(store.get("missing").is_some())),
        // Through a pointer, so that the compiler cannot turn the recursion into a loop.
        _ => RECURSE[depth as usize % 2](depth - 1, store) ^ depth,
    }
}

fn recurse_odd(depth: u32, store: Option<&Store>) -> u32 {
    recurse(depth, store).rotate_left(1)
}

static RECURSE: [fn(u32, Option<&Store>) -> u32; 2] = [recurse, recurse_odd];

impl StoreMachine for Corpus {
    fn apply(&self, context: &Context, store: &mut Store, command: &[u8]) -> Result<Reply, Rejection> {
        let (verb, number) =
            str::from_utf8(command).ok().and_then(|text| text.split_once(' ')).ok_or("no number")?;
        let number: u32 = number.parse().map_err(|_| "no number")?;
        let reply = match verb {
            "work" => work(number),
            "recurse" => recurse(number, None).to_string(),
            "recurse-host" => recurse(number, Some(store)).to_string(),
            "allocate" => black_box(vec![1_u8; number as usize]).len().to_string(),
            "trap" => panic!("as asked"),
            _ => return Err("unknown command".into()),
        };
        store.put(verb, &reply);
        context.emit("done", &reply);
        Ok(reply.into())
    }

    fn query(&self, _host: &Host, store: &StoreView, request: &[u8]) -> Result<Reply, Rejection> {
        Ok(store.get(request).unwrap_or_default().into())
    }
}

quorate_guest::export_store_machine!(Corpus);
