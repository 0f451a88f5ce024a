//! Tracks the last heartbeat of each instance that is kept alive by heartbeats instead of a connection.
//!
//! Such instances are numerous and send heartbeats constantly, so 1,000 of them share a row of the store.
//! Each takes 16 bytes: the heartbeat ID's offset in the row (2), whether the instance is unhealthy (2), the
//! gateway that received the last heartbeat (4), the time of that heartbeat (4), and the two timeouts (2
//! each). Times are `Clock::served_ms` in seconds.

use crate::instances::HeartbeatTimeouts;
use crate::keys;
use crate::record::{HeartbeatTarget, read};
use crate::registry::Registry;
use std::collections::{BTreeMap, BTreeSet};

const IDS_PER_ROW: u64 = 1000;
const HEARTBEAT_BYTES: usize = 16;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Heartbeat {
    id: u64,
    is_unhealthy: bool,
    /// The ID of the gateway that received the last heartbeat.
    gateway_id: u32,
    last_heartbeat_s: u32,
    unhealthy_after_s: u16,
    gone_after_s: u16,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Health {
    Healthy,
    Unhealthy,
    Expired,
}

impl Heartbeat {
    fn decode(row: u64, bytes: &[u8; HEARTBEAT_BYTES]) -> Self {
        let read_u16 = |offset: usize| u16::from_le_bytes([bytes[offset], bytes[offset + 1]]);
        let read_u32 = |offset: usize| {
            u32::from_le_bytes([bytes[offset], bytes[offset + 1], bytes[offset + 2], bytes[offset + 3]])
        };
        Self {
            id: row * IDS_PER_ROW + u64::from(read_u16(0)),
            is_unhealthy: read_u16(2) != 0,
            gateway_id: read_u32(4),
            last_heartbeat_s: read_u32(8),
            unhealthy_after_s: read_u16(12),
            gone_after_s: read_u16(14),
        }
    }

    fn encode(&self, row: &mut Vec<u8>) {
        let offset = u16::try_from(self.id % IDS_PER_ROW).unwrap_or_default();
        row.extend(offset.to_le_bytes());
        row.extend(u16::from(self.is_unhealthy).to_le_bytes());
        row.extend(self.gateway_id.to_le_bytes());
        row.extend(self.last_heartbeat_s.to_le_bytes());
        row.extend(self.unhealthy_after_s.to_le_bytes());
        row.extend(self.gone_after_s.to_le_bytes());
    }

    /// Computes the instance's health. `gateways` maps gateway IDs to the times of their last keep-alives.
    /// The time without a heartbeat is measured only up to the last keep-alive of the instance's gateway,
    /// because the gateway may have received heartbeats since then that it has not reported yet.
    fn health(&self, gateways: &BTreeMap<u32, u32>) -> Health {
        let Some(reported_s) = gateways.get(&self.gateway_id) else { return Health::Expired };
        let silent_s = reported_s.saturating_sub(self.last_heartbeat_s);
        if silent_s >= u32::from(self.gone_after_s) {
            Health::Expired
        } else if silent_s >= u32::from(self.unhealthy_after_s) {
            Health::Unhealthy
        } else {
            Health::Healthy
        }
    }
}

fn decode_row(row: u64, bytes: &[u8]) -> Vec<Heartbeat> {
    bytes.as_chunks::<HEARTBEAT_BYTES>().0.iter().map(|bytes| Heartbeat::decode(row, bytes)).collect()
}

fn to_seconds(milliseconds: u64) -> u32 {
    u32::try_from(milliseconds / 1000).unwrap_or(u32::MAX)
}

impl Registry<'_> {
    /// Stores a row if it differs from `stored`, and deletes it if it is empty.
    fn store_row(&mut self, row: u64, stored: &[u8], heartbeats: &[Heartbeat]) {
        let mut bytes = Vec::with_capacity(heartbeats.len() * HEARTBEAT_BYTES);
        heartbeats.iter().for_each(|heartbeat| heartbeat.encode(&mut bytes));
        if bytes.is_empty() {
            self.store.delete(keys::heartbeat_row(row));
        } else if bytes != stored {
            self.store.put(keys::heartbeat_row(row), bytes);
        }
    }

    fn set_heartbeat(&mut self, id: u64, heartbeat: Option<Heartbeat>) {
        let row = id / IDS_PER_ROW;
        let stored = self.store.get(keys::heartbeat_row(row)).unwrap_or_default();
        let mut heartbeats = decode_row(row, &stored);
        heartbeats.retain(|other| other.id != id);
        heartbeats.extend(heartbeat);
        self.store_row(row, &stored, &heartbeats);
    }

    /// Starts tracking the heartbeats of a registered instance. The registration counts as a heartbeat at
    /// that gateway.
    pub(crate) fn track_heartbeats(&mut self, id: u64, gateway_id: u32, timeouts: HeartbeatTimeouts) {
        let HeartbeatTimeouts { unhealthy_after_s, gone_after_s } = timeouts;
        let last_heartbeat_s = to_seconds(self.clock.served_ms);
        let heartbeat = Heartbeat {
            id,
            is_unhealthy: false,
            gateway_id,
            last_heartbeat_s,
            unhealthy_after_s,
            gone_after_s,
        };
        self.set_heartbeat(id, Some(heartbeat));
    }

    pub(crate) fn untrack_heartbeats(&mut self, id: u64) {
        self.store.delete(keys::heartbeat_id(id));
        self.set_heartbeat(id, None);
    }

    /// Lets another gateway's keep-alives judge the instances of one that sends no more.
    pub(crate) fn move_heartbeats(&mut self, from_id: u32, to_id: u32) {
        for pair in self.store.prefix(keys::HEARTBEAT_ROWS).collect::<Vec<_>>() {
            let row = keys::read_number(&pair.key);
            let mut heartbeats = decode_row(row, &pair.value);
            for heartbeat in heartbeats.iter_mut().filter(|heartbeat| heartbeat.gateway_id == from_id) {
                heartbeat.gateway_id = to_id;
                // A live instance needs time to be heard again, but that must not revive an unhealthy one.
                if !heartbeat.is_unhealthy {
                    heartbeat.last_heartbeat_s = to_seconds(self.clock.served_ms);
                }
            }
            self.store_row(row, &pair.value, &heartbeats);
        }
    }

    /// Records the heartbeats that a gateway reports, and updates the health of every instance that has
    /// recovered or timed out. Returns the reported IDs that belong to no instance.
    pub(crate) fn record_heartbeats(
        &mut self,
        gateway_id: u32,
        reported_ids: &BTreeSet<u64>,
    ) -> BTreeSet<u64> {
        let gateways =
            self.leases().into_iter().map(|(_, lease)| (lease.number, to_seconds(lease.served_ms)));
        let gateways: BTreeMap<u32, u32> = gateways.collect();
        let now_s = to_seconds(self.clock.served_ms);
        let mut unknown = reported_ids.clone();
        for pair in self.store.prefix(keys::HEARTBEAT_ROWS).collect::<Vec<_>>() {
            let row = keys::read_number(&pair.key);
            let mut heartbeats = decode_row(row, &pair.value);
            heartbeats.retain_mut(|heartbeat| {
                if unknown.remove(&heartbeat.id) {
                    heartbeat.gateway_id = gateway_id;
                    heartbeat.last_heartbeat_s = now_s;
                }
                let health = heartbeat.health(&gateways);
                let previous_health =
                    if heartbeat.is_unhealthy { Health::Unhealthy } else { Health::Healthy };
                if health == previous_health || self.defers_cleanup() {
                    return true;
                }
                heartbeat.is_unhealthy = health == Health::Unhealthy;
                self.apply_health(heartbeat.id, health);
                health != Health::Expired
            });
            self.store_row(row, &pair.value, &heartbeats);
        }
        unknown
    }

    fn apply_health(&mut self, id: u64, health: Health) {
        let Some(target) = read::<HeartbeatTarget>(self.store, &keys::heartbeat_id(id)) else { return };
        match health {
            Health::Healthy | Health::Unhealthy => {
                self.set_heartbeat_health(&target, health == Health::Healthy);
            }
            Health::Expired => {
                self.remove_heartbeat_instance(&target);
                self.store.delete(keys::heartbeat_id(id));
            }
        }
    }
}
