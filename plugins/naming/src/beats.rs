//! Tracks the last heartbeat of each instance that is kept alive by heartbeats instead of a connection.
//!
//! Such instances are numerous and send heartbeats constantly, so 1,000 of them share a row of the store.
//! Each takes 16 bytes: the heartbeat ID's offset in the row (2), whether the instance is unhealthy (2), the
//! gateway that received the last heartbeat (4), the time of that heartbeat (4), and the two timeouts (2
//! each). Times are `Clock::served_ms` in seconds.

use crate::instances::Patience;
use crate::keys;
use crate::record::{Heard, read};
use crate::registry::Registry;
use std::collections::{BTreeMap, BTreeSet};

const NUMBERS_PER_ROW: u64 = 1000;
const BYTES: usize = 16;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Beat {
    number: u64,
    is_unhealthy: bool,
    /// The ID of the gateway that received the last heartbeat.
    by: u32,
    heard_s: u32,
    unhealthy_after_s: u16,
    gone_after_s: u16,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Health {
    Healthy,
    Unhealthy,
    Gone,
}

impl Beat {
    fn read(row: u64, bytes: &[u8; BYTES]) -> Self {
        let short = |at: usize| u16::from_le_bytes([bytes[at], bytes[at + 1]]);
        let long = |at: usize| u32::from_le_bytes([bytes[at], bytes[at + 1], bytes[at + 2], bytes[at + 3]]);
        Self {
            number: row * NUMBERS_PER_ROW + u64::from(short(0)),
            is_unhealthy: short(2) != 0,
            by: long(4),
            heard_s: long(8),
            unhealthy_after_s: short(12),
            gone_after_s: short(14),
        }
    }

    fn write(&self, row: &mut Vec<u8>) {
        let place = u16::try_from(self.number % NUMBERS_PER_ROW).unwrap_or_default();
        row.extend(place.to_le_bytes());
        row.extend(u16::from(self.is_unhealthy).to_le_bytes());
        row.extend(self.by.to_le_bytes());
        row.extend(self.heard_s.to_le_bytes());
        row.extend(self.unhealthy_after_s.to_le_bytes());
        row.extend(self.gone_after_s.to_le_bytes());
    }

    /// Computes the instance's health. `gateways` maps gateway IDs to the times of their last keep-alives.
    /// Silence counts only up to the last keep-alive of the instance's gateway, which may have received
    /// heartbeats since.
    fn health(&self, gateways: &BTreeMap<u32, u32>) -> Health {
        let Some(reported_s) = gateways.get(&self.by) else { return Health::Gone };
        let silent_s = reported_s.saturating_sub(self.heard_s);
        if silent_s >= u32::from(self.gone_after_s) {
            Health::Gone
        } else if silent_s >= u32::from(self.unhealthy_after_s) {
            Health::Unhealthy
        } else {
            Health::Healthy
        }
    }
}

fn read_row(number: u64, bytes: &[u8]) -> Vec<Beat> {
    bytes.as_chunks::<BYTES>().0.iter().map(|bytes| Beat::read(number, bytes)).collect()
}

fn seconds(milliseconds: u64) -> u32 {
    u32::try_from(milliseconds / 1000).unwrap_or(u32::MAX)
}

impl Registry<'_> {
    /// Stores a row if it differs from `stored`, and deletes it if it is empty.
    fn change_row(&mut self, row: u64, before: &[u8], beats: &[Beat]) {
        let mut bytes = Vec::with_capacity(beats.len() * BYTES);
        beats.iter().for_each(|beat| beat.write(&mut bytes));
        if bytes.is_empty() {
            self.store.delete(keys::beats(row));
        } else if bytes != before {
            self.store.put(keys::beats(row), bytes);
        }
    }

    fn change_beat(&mut self, number: u64, beat: Option<Beat>) {
        let row = number / NUMBERS_PER_ROW;
        let before = self.store.get(keys::beats(row)).unwrap_or_default();
        let mut beats = read_row(row, &before);
        beats.retain(|other| other.number != number);
        beats.extend(beat);
        self.change_row(row, &before, &beats);
    }

    /// Starts tracking the heartbeats of a registered instance. The registration counts as a heartbeat at
    /// that gateway.
    pub(crate) fn begin_to_hear(&mut self, number: u64, by: u32, patience: Patience) {
        let Patience { unhealthy_after_s, gone_after_s } = patience;
        let heard_s = seconds(self.clock.served_ms);
        let beat = Beat { number, is_unhealthy: false, by, heard_s, unhealthy_after_s, gone_after_s };
        self.change_beat(number, Some(beat));
    }

    pub(crate) fn stop_hearing(&mut self, number: u64) {
        self.store.delete(keys::number(number));
        self.change_beat(number, None);
    }

    /// Records the heartbeats that a gateway reports, and updates the health of every instance that has
    /// recovered or timed out. Returns the reported IDs that belong to no instance.
    pub(crate) fn hear(&mut self, by: u32, heard: &BTreeSet<u64>) -> BTreeSet<u64> {
        let gateways = self.leases().into_iter().map(|(_, lease)| (lease.number, seconds(lease.served_ms)));
        let gateways: BTreeMap<u32, u32> = gateways.collect();
        let now_s = seconds(self.clock.served_ms);
        let mut unknown = heard.clone();
        for pair in self.store.prefix(keys::BEATS).collect::<Vec<_>>() {
            let row = keys::read_number(&pair.key);
            let mut beats = read_row(row, &pair.value);
            beats.retain_mut(|beat| {
                if unknown.remove(&beat.number) {
                    beat.by = by;
                    beat.heard_s = now_s;
                }
                let health = beat.health(&gateways);
                let before = if beat.is_unhealthy { Health::Unhealthy } else { Health::Healthy };
                if health == before || self.defers_cleanup() {
                    return true;
                }
                beat.is_unhealthy = health == Health::Unhealthy;
                self.change_health(beat.number, health);
                health != Health::Gone
            });
            self.change_row(row, &pair.value, &beats);
        }
        unknown
    }

    fn change_health(&mut self, number: u64, health: Health) {
        let Some(heard) = read::<Heard>(self.store, &keys::number(number)) else { return };
        match health {
            Health::Healthy | Health::Unhealthy => self.set_heard_health(&heard, health == Health::Healthy),
            Health::Gone => {
                self.remove_heard(&heard);
                self.store.delete(keys::number(number));
            }
        }
    }
}
