//! Knows what the clients want and what each gateway could know, and checks the gateways against that.
//!
//! | Rule | Checked by |
//! | --- | --- |
//! | No answer denies what the gateway could know of, and a revocation that it could have learned is final | [`State::expectations`] |
//! | No dead instance becomes healthy, and no earlier wish undoes a later one | [`check_registry`], [`check_shown`] |
//! | A closed port is noticed soon, a gateway that refuses everyone is not ready, and one that serves its cache is | [`monitor`] |
//! | After recovery, all gateways and subscribers agree with the last wishes | [`check_agreement`] |

use super::clients::{
    CONNECTION_PORTS, FIRST_CHECKED_PORT, HEARTBEAT_PORTS, IP, SERVICES, service, service_of,
};
use super::cluster::Health;
use super::faults::Running;
use super::{GATEWAYS, State, World};
use crate::upstream::{into_reply, parse_reply};
use nacos_rules::naming::{Instance, Query, ServiceName, ServiceView, Services};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

const TICK: Duration = Duration::from_millis(250);
/// A gateway that reaches a quorum for this long has probed the groups and revalidated the tokens.
const LEARNING: Duration = Duration::from_secs(3);
/// What it learns is in its cache file this much later.
const SAVING: Duration = Duration::from_secs(6);
/// A sign of life can take this long to arrive: an overlay submits it until it is 15 s old, with a deadline of 10 s.
const LATE_SIGN: Duration = Duration::from_secs(26);
/// The time to notice that another gateway is dead, and to check its instances.
const TAKEOVER: Duration = Duration::from_secs(17);
/// The time in which a gateway declares an outage.
const OUTAGE: Duration = Duration::from_secs(13);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Wish {
    /// With the version of its metadata.
    Registered(u32),
    Deregistered,
    Dead,
}

impl Wish {
    pub(super) fn version(self) -> Option<u32> {
        if let Self::Registered(version) = self { Some(version) } else { None }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Item {
    Config(u16),
    Service(u16),
}

struct Provider {
    wish: Wish,
    /// The slot and the life of the gateway that received the wish.
    receiver: (usize, u64),
    /// When its latest registration or heartbeat ended, or `Duration::MAX` during one.
    last_sign: Duration,
    /// Its version and health in the registry.
    stored: Option<(u32, bool)>,
}

#[derive(Default)]
pub(super) struct Oracle {
    providers: BTreeMap<u16, Provider>,
    /// When each was acknowledged, and the slot and the life of that gateway.
    pub(super) items: BTreeMap<Item, (Duration, (usize, u64))>,
    /// Since when each is closed.
    pub(super) closed_ports: BTreeMap<u16, Duration>,
    /// The latest push that each subscriber has accepted.
    pub(super) pushed: BTreeMap<u16, Arc<ServiceView>>,
    pub(super) violation: Option<String>,
}

/// What the gateway of one slot could know.
#[derive(Default)]
pub(super) struct Knowledge {
    started: Duration,
    /// Whether it started with a cache, and has not reached a quorum since.
    has_only_cache: bool,
    connected_since: Option<Duration>,
    /// It must not contradict what happened before this time. `Duration::MAX` if it has nothing to go on at all.
    informed: Duration,
    /// Earlier values of `informed`, with their times.
    history: Vec<(Duration, Duration)>,
    /// For each instance that it has shown as healthy: since when it no longer does.
    shown: BTreeMap<u16, Option<Duration>>,
}

impl Knowledge {
    pub(super) fn restart(&mut self, has_cache: bool, now: Duration) {
        let end = self.history.last().map_or_default(|(time, _)| *time);
        let saved =
            self.history.iter().filter(|(time, _)| *time + SAVING >= end).map(|(_, informed)| *informed);
        // A cache that has never been written again may be older still.
        let informed = if has_cache { saved.min().unwrap_or_default() } else { Duration::MAX };
        let mut shown = std::mem::take(&mut self.shown);
        shown.retain(|_, since| has_cache && since.is_some_and(|since| since + SAVING < end));
        *self = Self {
            started: now,
            informed,
            history: vec![(now, informed)],
            shown,
            connected_since: None,
            has_only_cache: has_cache,
        };
    }

    fn tick(&mut self, is_connected: bool, now: Duration) {
        self.connected_since = is_connected.then(|| self.connected_since.unwrap_or(now));
        match self.connected_since {
            Some(since) if now >= since + LEARNING => self.informed = now.saturating_sub(LEARNING),
            Some(since) => self.informed = self.informed.min(since.saturating_sub(TICK)),
            None => {}
        }
        self.history.push((now, self.informed));
    }
}

fn find(view: &ServiceView, port: u16) -> Option<&Instance> {
    view.instances.iter().find(|instance| instance.port == port)
}

fn version_and_health(instance: &Instance) -> (u32, bool) {
    (instance.metadata["version"].parse().expect("a number"), instance.healthy)
}

impl State {
    /// Call it after every change of a gateway's connection, because a quorum can last less than a tick.
    pub(super) fn record_contacts(&mut self) {
        for slot in &mut self.slots {
            slot.knowledge.has_only_cache &= slot.is_cut_off || self.cluster.health != Health::Quorum;
        }
    }

    pub(super) fn require(&mut self, now: Duration, holds: bool, violation: impl FnOnce() -> String) {
        if !holds && self.oracle.violation.is_none() {
            let violation = format!("at {:.3} s, {}", now.as_secs_f64(), violation());
            self.note(now, format!("VIOLATION {violation}"));
            self.oracle.violation = Some(violation);
        }
    }

    /// Records that a provider is about to send its wish to a gateway, or only a heartbeat if that `is_confirmed`.
    pub(super) fn record_wish(
        &mut self,
        now: Duration,
        port: u16,
        wish: Wish,
        to: &Running,
        is_confirmed: bool,
    ) {
        let new = Provider { wish, receiver: (0, 0), last_sign: Duration::ZERO, stored: None };
        let provider = self.oracle.providers.entry(port).or_insert(new);
        provider.wish = wish;
        if wish.version().is_some() {
            provider.last_sign = Duration::MAX;
        }
        if !is_confirmed {
            provider.receiver = (to.slot, to.life);
        }
        if !is_confirmed || wish.version().is_some() {
            self.note(
                now,
                format!("port {port} tells gateway {} {wish:?}, as a heartbeat: {is_confirmed}", to.slot),
            );
        }
    }

    pub(super) fn record_response(&mut self, now: Duration, port: u16) {
        self.oracle
            .providers
            .entry(port)
            .and_modify(|provider| provider.last_sign = provider.last_sign.min(now));
    }

    pub(super) fn record_creation(&mut self, now: Duration, item: Item, by: &Running) {
        self.note(now, format!("gateway {} created {item:?}", by.slot));
        self.oracle.items.insert(item, (now, (by.slot, by.life)));
    }

    /// Returns whether a read that starts now must not deny the item, and whether it must refuse the token.
    pub(super) fn expectations(&self, item: Item, token: &Option<String>, at: &Running) -> (bool, bool) {
        let informed = self.slots[at.slot].knowledge.informed;
        let is_known = |(created, by): &(Duration, _)| *created < informed || *by == (at.slot, at.life);
        (
            self.oracle.items.get(&item).is_some_and(is_known),
            self.cluster.revoked.get(token).is_some_and(|at| *at < informed),
        )
    }

    fn stored(&mut self, names: Vec<ServiceName>) -> Vec<ServiceView> {
        let request = serde_json::to_vec(&Query::Services { names }).expect("JSON").into();
        let reply = into_reply(self.cluster.query("naming", &request, true).outcome);
        reply.and_then(|reply| parse_reply::<Services>(&reply)).expect("services").services
    }
}

/// Checks how a command has changed the instances with heartbeats.
pub(super) fn check_registry(state: &mut State, now: Duration, has_deregistration: bool) {
    let views = state.stored((0..SERVICES).map(service_of).collect());
    for port in HEARTBEAT_PORTS {
        let Some(provider) = state.oracle.providers.get_mut(&port) else { continue };
        let after = find(&views[usize::from(port % SERVICES)], port).map(version_and_health);
        let before = std::mem::replace(&mut provider.stored, after);
        let is_revived = !matches!(before, Some((_, true))) && matches!(after, Some((_, true)));
        let is_dead = now > provider.last_sign.saturating_add(LATE_SIGN);
        let is_undone = match (before, after) {
            (Some((version, true)), None) => has_deregistration && provider.wish == Wish::Registered(version),
            (Some((newer, _)), Some((older, _))) => older < newer,
            _ => false,
        };
        state.require(now, !(is_revived && is_dead), || {
            format!("the registry made the dead port {port} healthy")
        });
        state.require(now, !is_undone, || {
            format!("an earlier wish of port {port} changed {before:?} to {after:?}")
        });
    }
}

/// Checks that a gateway does not take back its verdict on an instance without a sign of life.
fn check_shown(world: &World, running: &Running) {
    for port in HEARTBEAT_PORTS {
        let Some(shown) = running.naming().cached_view_for(&service_of(port), IP) else { continue };
        let (mut state, now) = (world.lock(), world.now());
        let last_sign = state.oracle.providers.get(&port).map_or_default(|provider| provider.last_sign);
        let verdicts = &mut state.slots[running.slot].knowledge.shown;
        if find(&shown.view, port).is_some_and(|instance| instance.healthy) {
            let is_revived = verdicts.insert(port, None).flatten().is_some_and(|since| since > last_sign);
            let is_dead = now > last_sign.saturating_add(LATE_SIGN);
            state.require(now, !(is_revived && is_dead), || {
                format!("gateway {} made the dead port {port} healthy", running.slot)
            });
        } else if let Some(since) = verdicts.get_mut(&port) {
            since.get_or_insert(now);
        }
    }
}

fn check_closed_ports(state: &mut State, now: Duration) {
    let connected = state
        .slots
        .iter()
        .filter(|slot| slot.running.is_some())
        .filter_map(|slot| slot.knowledge.connected_since);
    let Some(watched_since) = connected.min() else { return };
    for (port, closed) in state.oracle.closed_ports.clone() {
        let number = port - FIRST_CHECKED_PORT;
        let Some(&(created, _)) = state.oracle.items.get(&Item::Service(number)) else { continue };
        let due = closed.max(created).max(watched_since) + TAKEOVER;
        if (due..due + TICK).contains(&now) {
            let is_healthy = state.stored(vec![service(format!("p{number}"))])[0].instances[0].healthy;
            state.require(now, !is_healthy, || format!("the closed port {port} is still healthy"));
        }
    }
}

pub(super) async fn monitor(world: Arc<World>) {
    loop {
        for running in (0..GATEWAYS).filter_map(|slot| world.running(slot)) {
            check_shown(&world, &running);
            let (is_ready, mut state, now) = (running.gateway.readiness().is_ok(), world.lock(), world.now());
            let State { slots, cluster, .. } = &mut *state;
            let slot = &mut slots[running.slot];
            slot.knowledge.tick(!slot.is_cut_off && cluster.health == Health::Quorum, now);
            let Knowledge { informed, started, has_only_cache, .. } = slot.knowledge;
            let refuses_everyone =
                informed == Duration::MAX && now > started + OUTAGE && cluster.revoked.contains_key(&None);
            let serves_cache =
                has_only_cache && now > started + LEARNING && !running.gateway.callers.admits_nobody();
            state.require(now, is_ready || !serves_cache, || {
                format!("gateway {} serves its cache, but is not ready", running.slot)
            });
            state.require(now, !(is_ready && refuses_everyone), || {
                format!("gateway {} is ready, but knows no token", running.slot)
            });
        }
        check_closed_ports(&mut world.lock(), world.now());
        world.clock.sleep(TICK).await;
    }
}

pub(super) async fn check_agreement(world: &World) {
    let mut views = Vec::new();
    for slot in 0..GATEWAYS {
        let running = world.running(slot).expect("every gateway runs");
        world.lock().require(world.now(), running.gateway.readiness().is_ok(), || {
            format!("gateway {slot} is not ready")
        });
        for number in 0..SERVICES {
            let view =
                running.naming().view(running.gateway.callers.gateway_identity(), &service_of(number)).await;
            views.push((format!("gateway {slot}"), view.expect("the cluster is available")));
        }
    }
    let (mut state, now) = (world.lock(), world.now());
    views.extend(
        CONNECTION_PORTS.map(|port| (format!("subscriber {port}"), state.oracle.pushed[&port].clone())),
    );
    for (viewer, view) in views {
        for port in HEARTBEAT_PORTS.chain(CONNECTION_PORTS).filter(|port| service_of(*port) == view.service) {
            let Provider { wish, receiver: (slot, life), .. } = state.oracle.providers[&port];
            let (shown, wanted) =
                (find(&view, port).map(version_and_health), wish.version().map(|version| (version, true)));
            // A killed gateway forgets its overlay, and heartbeats keep the earlier metadata alive.
            let may_be_outdated = HEARTBEAT_PORTS.contains(&port) && state.slots[slot].life != life;
            let agrees =
                shown == wanted || (may_be_outdated && wanted.is_some() && matches!(shown, Some((_, true))));
            state.require(now, agrees, || {
                format!("{viewer} has {shown:?} for port {port}, which wants {wish:?}")
            });
        }
    }
}
