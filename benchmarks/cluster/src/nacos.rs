//! Measures the time from registering an instance to its push to subscribers, over the Nacos protocol. It can
//! also measure a real Nacos server.

use crate::figures::{log_progress, milliseconds, percentile, print_line};
use clap::Args;
use futures::{StreamExt, stream};
use quorate_nacos_clients::{Client, Deployment, ports};
use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex},
    time::{Duration, Instant},
};
use tokio::time::{MissedTickBehavior, interval, sleep};

/// Measured instances use ports from this one up. Preloaded instances use lower ports.
const FIRST_MEASURED_PORT: u16 = 20_000;
/// The number of concurrent registrations while preloading.
const IN_FLIGHT: usize = 64;
/// How long to wait for pushes after the last registration.
const FINAL_PUSH_WAIT: Duration = Duration::from_secs(10);

#[derive(Args)]
pub(crate) struct Arguments {
    /// HTTP address of an existing server, such as Nacos; by default, three nodes and a gateway are started
    #[arg(long, value_name = "HOST:PORT", value_parser = parse_address)]
    server: Option<(String, u16)>,
    /// Number of services
    #[arg(long, default_value_t = 1000)]
    services: usize,
    /// Number of instances per service before the measurement
    #[arg(long, default_value_t = 10)]
    instances: u16,
    /// Number of subscribing clients
    #[arg(long, default_value_t = 1000)]
    subscribers: usize,
    /// Number of services that each client subscribes to
    #[arg(long, default_value_t = 10)]
    subscriptions: usize,
    /// Instances to register per second
    #[arg(long, default_value_t = 100)]
    rate: u32,
    /// Duration of the measurement, in seconds
    #[arg(long, default_value_t = 60)]
    seconds: u32,
}

fn parse_address(text: &str) -> Result<(String, u16), String> {
    let parts = text.rsplit_once(':').and_then(|(host, port)| Some((host.to_owned(), port.parse().ok()?)));
    parts
        .filter(|(_, port)| *port < u16::MAX - 1000)
        .ok_or_else(|| format!("invalid address {text:?}: expected a value such as 127.0.0.1:8848"))
}

/// The registration time of each measured instance, and the latency of each push to a subscriber.
#[derive(Default)]
struct PushTimes {
    registered_at: Mutex<Vec<Instant>>,
    latencies: Mutex<Vec<Duration>>,
}

fn service(number: usize) -> String {
    format!("service-{number}")
}

impl PushTimes {
    /// Records the start of a registration, and returns the new instance's port.
    fn next_port(&self) -> u16 {
        let mut registered = self.registered_at.lock().expect("not poisoned");
        registered.push(Instant::now());
        FIRST_MEASURED_PORT + u16::try_from(registered.len() - 1).expect("the count fits in a port number")
    }

    fn record_push(&self, port: u16) {
        let registered =
            self.registered_at.lock().expect("not poisoned")[usize::from(port - FIRST_MEASURED_PORT)];
        self.latencies.lock().expect("not poisoned").push(registered.elapsed());
    }
}

/// Receives pushes forever, and records the latency of the first push that contains each measured instance.
async fn listen(mut client: Client, push_times: Arc<PushTimes>) {
    let mut seen = BTreeSet::new();
    loop {
        let (name, push) = client.next_push().await;
        if name != "NotifySubscriberRequest" {
            continue;
        }
        let all = ports(&push["serviceInfo"]).into_iter().filter_map(|port| u16::try_from(port).ok());
        for port in all.filter(|port| *port >= FIRST_MEASURED_PORT) {
            if seen.insert(port) {
                push_times.record_push(port);
            }
        }
    }
}

pub(crate) async fn run(arguments: &Arguments) {
    let Arguments { services, instances, subscribers, subscriptions, rate, seconds, .. } = *arguments;
    let running = if arguments.server.is_none() { Some(Deployment::start(1).await) } else { None };
    let local = running.as_ref().map(|running| ("127.0.0.1".to_owned(), running.port(0)));
    let (host, port) = arguments.server.clone().or(local).expect("an external or a local server");
    let connect = async || Client::connect_to(&host, port).await;

    log_progress(&format!("registering {} instances", services * usize::from(instances)));
    let start = Instant::now();
    // A client can register only one instance per service, so each port needs its own client.
    let mut owners = Vec::new();
    for port in 1..=instances {
        let owner = connect().await;
        stream::iter(0..services)
            .for_each_concurrent(IN_FLIGHT, |number| {
                let owner = &owner;
                async move { owner.register(&service(number), port).await }
            })
            .await;
        owners.push(owner);
    }
    print_line(&format!(
        "{} instances were registered in {:.1} s",
        services * usize::from(instances),
        start.elapsed().as_secs_f64()
    ));

    log_progress(&format!("{subscribers} clients subscribe to {subscriptions} services each"));
    let push_times = Arc::new(PushTimes::default());
    let mut listeners = Vec::new();
    for subscriber in 0..subscribers {
        let client = connect().await;
        for subscription in 0..subscriptions {
            client.subscribe(&service((subscriber * subscriptions + subscription) % services)).await;
        }
        listeners.push(tokio::spawn(listen(client, push_times.clone())));
    }

    let registrations = rate * seconds;
    log_progress(&format!("registering {rate} instances per second for {seconds} s"));
    let registrar = Arc::new(connect().await);
    let mut ticks = interval(Duration::from_secs(1) / rate);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Burst);
    for number in 0..registrations {
        ticks.tick().await;
        let (registrar, push_times) = (registrar.clone(), push_times.clone());
        let service = service(usize::try_from(number).expect("fits in usize") % services);
        tokio::spawn(async move { registrar.register(&service, push_times.next_port()).await });
    }
    sleep(FINAL_PUSH_WAIT).await;
    listeners.iter().for_each(tokio::task::JoinHandle::abort);
    let latencies = std::mem::take(&mut *push_times.latencies.lock().expect("not poisoned"));
    let [p50, p99, worst] = [50, 99, 100].map(|percent| milliseconds(percentile(&latencies, percent)));
    print_line(&format!(
        "{registrations} registrations were pushed {} times to {} subscribers each; from registration to push p50 {p50:.0} ms, p99 {p99:.0} ms, worst {worst:.0} ms",
        latencies.len(),
        subscribers * subscriptions / services,
    ));
}
