//! Clients that behave like those of Nacos, and move between the gateways.

use super::faults::{READER_TOKENS, Running, reader_token};
use super::oracle::{Item, Wish};
use super::{GATEWAYS, World};
use crate::callers::Caller;
use crate::connections::Connection;
use crate::naming::Naming;
use crate::refusal::{Refusal, RefusalKind};
use crate::upstream::Identity;
use nacos_rules::config::{About, ConfigName};
use nacos_rules::naming::{Instance, ServiceName};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;

pub(super) const IP: &str = "10.0.0.1";
pub(super) const NAMESPACE: &str = "public";
pub(super) const HEARTBEAT_PORTS: Range<u16> = 1..9;
pub(super) const CONNECTION_PORTS: Range<u16> = 11..15;
/// A persistent instance's port is this plus the number of its item.
pub(super) const FIRST_CHECKED_PORT: u16 = 100;
/// The services of the ephemeral instances.
pub(super) const SERVICES: u16 = 2;
const TOKEN: Option<&str> = Some("quorate_application");
const TIMEOUT: Duration = Duration::from_secs(12);

pub(super) fn service(name: String) -> ServiceName {
    ServiceName { namespace: NAMESPACE.into(), group: "DEFAULT_GROUP".into(), name }
}

pub(super) fn service_of(port: u16) -> ServiceName {
    service(format!("s{}", port % SERVICES))
}

fn config(number: u16) -> ConfigName {
    ConfigName { namespace: NAMESPACE.into(), group: "DEFAULT_GROUP".into(), data_id: format!("c{number}") }
}

fn instance(port: u16, version: u32) -> Instance {
    Instance { metadata: [("version".to_owned(), version.to_string())].into(), ..Instance::new(IP, port) }
}

impl Running {
    pub(super) fn naming(&self) -> &Naming {
        self.gateway.naming.for_namespace(NAMESPACE)
    }
}

impl World {
    async fn any_gateway(&self) -> Running {
        loop {
            match self.running(self.below(GATEWAYS)) {
                Some(running) => return running,
                None => self.pause(100..500).await,
            }
        }
    }

    /// Sends a request, which fails if it takes too long or its gateway is killed.
    async fn call<T, F: Future<Output = Result<T, Refusal>>>(
        &self,
        to: &Running,
        token: Option<&str>,
        request: impl FnOnce(Arc<Identity>) -> F,
    ) -> Result<T, Refusal> {
        let lost = || RefusalKind::Unavailable.with_message("no response");
        if !self.is_running(to) {
            return Err(lost());
        }
        let handle = async { request(to.gateway.callers.authenticate(token).await?).await };
        let result = to.gateway.callers.environment.timeout(TIMEOUT, handle).await;
        result.filter(|_| self.is_running(to)).ok_or_else(lost)?
    }
}

pub(super) fn start(world: &Arc<World>) -> JoinSet<()> {
    let mut tasks = JoinSet::new();
    for port in HEARTBEAT_PORTS {
        tasks.spawn(provide_with_heartbeats(world.clone(), port));
    }
    for port in CONNECTION_PORTS {
        tasks.spawn(provide_and_subscribe(world.clone(), port));
    }
    tasks.spawn(operate(world.clone()));
    for _ in 0..3 {
        tasks.spawn(read(world.clone()));
    }
    tasks
}

/// An HTTP client, which registers, changes its metadata, deregisters and dies.
async fn provide_with_heartbeats(world: Arc<World>, port: u16) {
    let (service, mut to, mut version) = (&service_of(port), world.any_gateway().await, 0);
    let (mut wish, mut is_confirmed) = (Wish::Dead, true);
    loop {
        if !world.is_settling() && world.below(5) == 0 {
            version += 1;
            wish = [Wish::Registered(version), Wish::Registered(version), Wish::Deregistered, Wish::Dead]
                [world.below(4)];
            is_confirmed = false;
        }
        if !world.is_running(&to) || world.below(if is_confirmed { 12 } else { 2 }) == 0 {
            to = world.any_gateway().await;
        }
        world.lock().record_wish(world.now(), port, wish, &to, is_confirmed);
        let naming = to.naming();
        let confirmed = match wish {
            Wish::Registered(_) if is_confirmed => {
                let beat = |identity: Arc<_>| async move {
                    naming.record_heartbeat(&identity, service, IP, port).await
                };
                world.call(&to, TOKEN, beat).await != Ok(None)
            }
            Wish::Registered(version) => {
                let register = |identity: Arc<_>| async move {
                    naming.register(&identity, service, instance(port, version), false, (15, 30)).await
                };
                world.call(&to, TOKEN, register).await.is_ok()
            }
            Wish::Deregistered if !is_confirmed => {
                let deregister = |identity: Arc<_>| async move {
                    naming.deregister(&identity, service, IP, port, None).await
                };
                world.call(&to, TOKEN, deregister).await.is_ok()
            }
            Wish::Deregistered | Wish::Dead => true,
        };
        world.lock().record_response(world.now(), port);
        is_confirmed = confirmed;
        world.pause(if is_confirmed { 4900..5000 } else { 500..1500 }).await;
    }
}

/// A gRPC client, which repeats its registration and its subscription on every new connection.
async fn provide_and_subscribe(world: Arc<World>, port: u16) {
    let (service, mut wish, mut version) = (&service_of(port), Wish::Deregistered, 0);
    loop {
        let to = world.any_gateway().await;
        let (naming, (connection, _permit)) =
            (to.naming(), to.gateway.admit_connection(([10, 0, 0, 2], port).into()).expect("room"));
        let connection = &connection;
        let subscribe =
            |identity: Arc<_>| async move { naming.subscribe(&identity, connection, service, "").await };
        let (mut is_open, mut is_confirmed) = (world.call(&to, TOKEN, subscribe).await.is_ok(), false);
        // Timestamps are comparable only within one gateway.
        world.lock().oracle.pushed.remove(&port);
        while is_open && world.is_running(&to) && !connection.closed().is_cancelled() {
            if !world.is_settling() && world.below(25) == 0 {
                version += 1;
                (wish, is_confirmed) =
                    ([Wish::Registered(version), Wish::Deregistered][world.below(3) / 2], false);
            }
            if !is_confirmed {
                world.lock().record_wish(world.now(), port, wish, &to, false);
                let instances = Vec::from_iter(wish.version().map(|version| instance(port, version)));
                let publish = |identity: Arc<_>| async move {
                    naming.publish(&identity, connection, service, instances).await
                };
                is_confirmed = world.call(&to, TOKEN, publish).await.is_ok();
            }
            receive_push(&world, naming, connection, port);
            is_open = is_confirmed && (world.is_settling() || world.below(60) > 0);
            world.pause(500..1500).await;
        }
        connection.close();
        to.disconnects.send(connection.clone()).ok();
        world.pause(100..3000).await;
    }
}

/// Like a real client, this ignores a push whose timestamp has not increased.
fn receive_push(world: &World, naming: &Naming, connection: &Connection, port: u16) {
    let service = service_of(port);
    if connection.next_push_ms().is_none() {
        return;
    }
    // This clears the pending push, whose time is on the real clock.
    connection.unsubscribe(&service);
    connection.subscribe(&service, "");
    if let Some(pushed) = naming.cached_view_for(&service, IP) {
        let pushes = &mut world.lock().oracle.pushed;
        if pushes.get(&port).is_none_or(|last| last.changed_ms < pushed.view.changed_ms) {
            pushes.insert(port, pushed.view);
        }
    }
}

/// Creates configurations and persistent services, which are never deleted, and closes and opens their ports.
async fn operate(world: Arc<World>) {
    let mut number = 0;
    loop {
        world.pause(1000..9000).await;
        if world.is_settling() {
            continue;
        }
        let (running, item) =
            (world.any_gateway().await, [Item::Config, Item::Service][usize::from(number % 2)](number));
        let to = &running;
        let create = |identity: Arc<_>| async move {
            if let Item::Config(number) = item {
                let caller = Caller { identity, user: String::new(), ip: IP.into() };
                return to
                    .gateway
                    .configs
                    .for_namespace(NAMESPACE)
                    .publish(config(number), None, "a", None, About::default(), caller)
                    .await;
            }
            let instance = Instance::new(IP, FIRST_CHECKED_PORT + number);
            to.naming().register(&identity, &service(format!("p{number}")), instance, true, (15, 30)).await
        };
        if world.call(to, TOKEN, create).await.is_ok() {
            world.lock().record_creation(world.now(), item, to);
            number += 1;
        }
        let port =
            FIRST_CHECKED_PORT + u16::try_from(world.below(usize::from(number) / 2) * 2 + 1).expect("a port");
        let closed = &mut world.lock().oracle.closed_ports;
        if closed.remove(&port).is_none() {
            closed.insert(port, world.now());
        }
    }
}

/// Reads recent items, and those that are about to be created, with any token.
async fn read(world: Arc<World>) {
    loop {
        world.pause(200..2000).await;
        let (to, token) = (&world.any_gateway().await, reader_token(world.below(READER_TOKENS)));
        let count = world.lock().oracle.items.len();
        let number = u16::try_from((count + 2).saturating_sub(world.below(8))).expect("a number");
        let (item, lists) =
            ([Item::Config, Item::Service][usize::from(number % 2)](number), world.below(3) == 0);
        let find = |identity: Arc<_>| async move {
            let name = service(format!("p{number}"));
            Ok(match item {
                Item::Config(_) => to
                    .gateway
                    .configs
                    .for_namespace(NAMESPACE)
                    .get(&identity, &config(number))
                    .await?
                    .is_some(),
                Item::Service(_) if lists => {
                    to.naming().list_all(&identity, NAMESPACE).await?.contains(&name)
                }
                Item::Service(_) => !to.naming().view(&identity, &name).await?.instances.is_empty(),
            })
        };
        let (must_find, must_refuse) = world.lock().expectations(item, &token, to);
        let found = world.call(to, token.as_deref(), find).await;
        let mut state = world.lock();
        state.note(
            world.now(),
            format!("gateway {} found {item:?} for {token:?}, in a list: {lists}: {found:?}", to.slot),
        );
        state.require(world.now(), !must_find || found != Ok(false), || {
            format!("gateway {} denied {item:?}", to.slot)
        });
        state.require(world.now(), !must_refuse || found.is_err(), || {
            format!("gateway {} accepted {token:?}", to.slot)
        });
    }
}
