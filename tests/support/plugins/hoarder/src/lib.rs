//! A store machine whose small commands, timers and messages each store a block of 100 kB.
//!
//! Each command names a round, and those of earlier rounds are ignored. A client thus needs no idempotency keys, which
//! would count as stored bytes. Any query returns the size of all blocks.
//!
//! | Command | Effect |
//! | --- | --- |
//! | `clear ROUND` | Begins a round: deletes all blocks, and ends the loops. |
//! | `store ROUND` | Stores a block. |
//! | `timers ROUND`, `messages ROUND` | Unless there are blocks, starts an endless loop that stores them. |
//! | `send ROUND` | Sends 60 kB to an endpoint that nobody serves. |

use quorate_guest::{Context, Host, Message, Rejection, Reply, Store, StoreMachine, StoreTimers, StoreView};

const BLOCK_BYTES: usize = 100_000;
const MESSAGE_BYTES: usize = 60_000;
const TIMER_ID: u64 = 0;
const TIMER_INTERVAL_MS: u64 = 100;

#[derive(Default)]
struct Hoarder;

fn read(store: &StoreView, key: &str) -> u64 {
    store.get(key).and_then(|value| value.try_into().ok()).map_or(0, u64::from_be_bytes)
}

fn store_block(store: &mut Store) {
    let blocks = read(store, "blocks");
    store.put(format!("block/{blocks}"), vec![b'x'; BLOCK_BYTES]);
    store.put("blocks", (blocks + 1).to_be_bytes());
}

fn send(context: &Context, to: &str, command: String) {
    context.send(&Message { to: to.to_owned(), command: command.into(), ..Message::default() });
}

impl StoreMachine for Hoarder {
    fn apply(&self, context: &Context, store: &mut Store, command: &[u8]) -> Result<Reply, Rejection> {
        let command = String::from_utf8_lossy(command);
        let (verb, round) = command.split_once(' ').ok_or("the round is missing")?;
        let round: u64 = round.parse().map_err(|_| "invalid round")?;
        let (current_round, blocks) = (read(store, "round"), read(store, "blocks"));
        match verb {
            "clear" if round > current_round => {
                (0..blocks).for_each(|block| store.delete(format!("block/{block}")));
                store.delete("blocks");
                store.put("round", round.to_be_bytes());
                context.cancel_timer(TIMER_ID);
            }
            _ if verb == "clear" || round != current_round => {}
            "timers" | "messages" if blocks > 0 => {}
            "store" => store_block(store),
            "timers" => self.fired(context, store, TIMER_ID)?,
            "messages" | "continue" => {
                store_block(store);
                let group = context.group().name;
                send(context, group.rsplit('/').next().unwrap_or_default(), format!("continue {round}"));
            }
            "send" => send(context, "endpoint:nowhere", "x".repeat(MESSAGE_BYTES)),
            _ => return Err("unknown command".into()),
        }
        Ok("ok".into())
    }

    fn query(&self, _: &Host, store: &StoreView, _: &[u8]) -> Result<Reply, Rejection> {
        Ok((read(store, "blocks") * BLOCK_BYTES as u64).to_string().into())
    }
}

impl StoreTimers for Hoarder {
    fn fired(&self, context: &Context, store: &mut Store, id: u64) -> Result<(), Rejection> {
        store_block(store);
        context.set_timer(id, context.time_ms() + TIMER_INTERVAL_MS);
        Ok(())
    }
}

quorate_guest::export_store_machine!(Hoarder, timers);
