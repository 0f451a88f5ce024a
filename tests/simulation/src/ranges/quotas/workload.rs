//! Creates the tenant and its group, and changes their blobs and quotas at random.

use super::{BLOBS, GROUP, SPLIT_BYTES, TENANT, blob_key};
use crate::{
    actions::plugins,
    cluster::Simulation,
    machine::reference,
    ranges::{messages::group_name, route},
};
use quorate_catalog::{AccessChange, Change, NewRange, NewSharded, Quotas, RangeChange, RangePolicy};
use quorate_replica::Command;
use quorate_types::{Bounds, Level, MachineKind, Partitioning, Rates};

/// The most that one command or message appends. A timer appends a tenth of it.
const APPEND_BYTES_MAX: u64 = 3_000;
/// Enough for one blob to fill a reserve, or to reach a throttle.
const BLOB_BYTES_MAX: u64 = 16 << 20;

pub(super) fn quotas(stored_bytes_max: Option<u64>, commands_per_second: Option<u64>) -> Quotas {
    Quotas {
        stored_bytes_max,
        rates_max: Rates { commands: commands_per_second, fuel: None },
        ..Quotas::default()
    }
}

impl Simulation {
    /// Returns whether the tenant, its group and the driver's settings exist, and otherwise requests the next.
    pub(super) fn set_up_tenant(&mut self) -> bool {
        let catalog = self.ranges.catalog.clone();
        if catalog.level() < Level::RELEASE_0_5 || !self.configure_placement(&catalog) {
            return false;
        }
        let first = reference(MachineKind::Store, 1);
        let change = if self.ranges.sharded().is_some() {
            return true;
        } else if catalog.access().tenant(TENANT).is_none() {
            Some(Change::Access(AccessChange::CreateTenant { name: TENANT.parse().expect("a name") }))
        } else if catalog.plugin(&first).is_none() {
            plugins().find(|plugin| plugin.reference == first).map(Change::PublishPlugin)
        } else {
            self.blob_group()
        };
        change.into_iter().for_each(|change| self.change_catalog(change));
        false
    }

    fn blob_group(&mut self) -> Option<Change> {
        let mut group = self.random_new_group(group_name(GROUP))?;
        group.plugin = reference(MachineKind::Store, 1);
        group.limits.value_bytes_max = BLOB_BYTES_MAX;
        Some(Change::Ranges(RangeChange::Create(NewSharded {
            partitioning: self.ranges.random.pick(&[Partitioning::Ordered, Partitioning::Hashed])?,
            policy: RangePolicy { split_bytes: SPLIT_BYTES, merge_after_ms: 1, ..RangePolicy::default() },
            ranges: vec![NewRange { group, bounds: Some(Bounds::all()), generation: 1, is_manual: false }],
        })))
    }

    pub(super) fn run_tenant_action(&mut self) {
        let random = &mut self.ranges.random;
        let (key, bytes) = (blob_key(random.below(BLOBS)), random.below(APPEND_BYTES_MAX));
        let command = match random.below(100) {
            0..8 => format!("append {bytes}"),
            8..16 => format!("send {bytes} {GROUP}/{}", blob_key(random.below(BLOBS))),
            16..20 => format!("grow {}", bytes / 10),
            20..30 => "resize 0".to_owned(),
            30..32 => {
                let commands_per_second = random.chance(400).then(|| random.between(3, 30));
                let stored_bytes_max = random.between(SPLIT_BYTES / 2, 2 * SPLIT_BYTES);
                return self.request_quotas(quotas(Some(stored_bytes_max), commands_per_second));
            }
            _ => return,
        };
        self.submit_to_blob(&key, command);
    }

    pub(super) fn request_quotas(&mut self, quotas: Quotas) {
        let name = TENANT.parse().expect("a name");
        self.change_catalog(Change::Access(AccessChange::ChangeTenant {
            name,
            shares_plugins: None,
            paused: None,
            quotas: Some(quotas),
        }));
    }

    /// Submits a command once, without waiting for its outcome.
    pub(super) fn submit_to_blob(&mut self, key: &str, command: String) -> Option<()> {
        let range = self.owner_of(GROUP, key)?;
        let command = Command::new(command).with_route(Some(route(key)));
        self.propose_within_limits(self.leader_of(range)?, range, command).ok().map(drop)
    }
}
