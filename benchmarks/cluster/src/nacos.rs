//! Measures the Nacos gateway: the latency from a registration to its push, its memory, and the move of all its
//! clients to another gateway. The latency can also be measured on a Nacos server.

use crate::figures::{log_progress, milliseconds, percentile, print_line};
use crate::process::cpu_time;
use clap::Args;
use futures::future::join_all;
use quorate_end_to_end::{Node, memory::resident_bytes};
use quorate_nacos_clients::{Client, Deployment, ports};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use serde_json::Value;
use std::{
    collections::BTreeSet,
    sync::Mutex,
    time::{Duration, Instant},
};
use tokio::task::JoinSet;
use tokio::time::{sleep, sleep_until, timeout};

/// Measured instances use ports from this one up. The clients' own instances use lower ports.
const FIRST_MEASURED_PORT: u16 = 20_000;
/// How long to wait for pushes after the last request of a phase.
const FINAL_PUSH_WAIT: Duration = Duration::from_secs(10);
/// Longer than a killed gateway's lease, whose expiry must not remove the instances that have moved.
const LEASE_EXPIRY_WAIT: Duration = Duration::from_secs(90);
/// The connections that together subscribe to every service during a failover.
const OBSERVERS: usize = 50;

#[derive(Args)]
pub(crate) struct Arguments {
    /// HTTP address of an existing server, such as Nacos; by default, three nodes and two gateways are started
    #[arg(long, value_name = "HOST:PORT", value_parser = parse_address)]
    server: Option<(String, u16)>,
    #[command(flatten)]
    load: Load,
}

#[derive(Args, Clone, Copy)]
struct Load {
    /// Number of services
    #[arg(long, default_value_t = 10_000)]
    services: usize,
    /// Number of instances per service before the measurement
    #[arg(long, default_value_t = 10)]
    instances: u16,
    /// Number of clients, each of which also registers its share of the instances
    #[arg(long, default_value_t = 2000)]
    subscribers: usize,
    /// Number of services that each client subscribes to
    #[arg(long, default_value_t = 10)]
    subscriptions: usize,
    /// Instances to register per second
    #[arg(long, default_value_t = 100)]
    rate: u16,
    /// Duration of the measurement, in seconds
    #[arg(long, default_value_t = 60)]
    seconds: u16,
}

fn parse_address(text: &str) -> Result<(String, u16), String> {
    let parts = text.rsplit_once(':').and_then(|(host, port)| Some((host.to_owned(), port.parse().ok()?)));
    parts
        .filter(|(_, port)| *port < u16::MAX - 1000)
        .ok_or_else(|| format!("invalid address {text:?}: expected a value such as 127.0.0.1:8848"))
}

fn service(number: usize) -> String {
    format!("service-{number}")
}

/// Returns the CPU time of the nodes, of the second gateway, and of this process.
fn cpu_times(deployment: &Deployment) -> [Duration; 3] {
    let nodes = deployment.cluster.nodes().iter().filter_map(Node::process).map(cpu_time).sum();
    [nodes, cpu_time(deployment.process_id(1)), cpu_time(std::process::id())]
}

/// Passes each pushed `serviceInfo` to `receive`, until `duration` has passed.
async fn listen(client: &mut Client, duration: Duration, mut receive: impl FnMut(&Value)) {
    let pushes = async {
        loop {
            let (name, push) = client.next_push().await;
            if name == "NotifySubscriberRequest" {
                receive(&push["serviceInfo"]);
            }
        }
    };
    timeout(duration, pushes).await.ok();
}

impl Load {
    /// Connects all clients at once. Each registers its instances one at a time and then subscribes, as the
    /// Java client does after it reconnects.
    async fn connect_clients(self, host: &str, port: u16) -> Vec<Client> {
        let instances = usize::from(self.instances);
        let start = |number: usize| {
            let host = host.to_owned();
            async move {
                let client = Client::connect_to(&host, port).await;
                for instance in (number..self.services * instances).step_by(self.subscribers) {
                    let port = u16::try_from(instance % instances + 1).expect("at most --instances");
                    client.register(&service(instance / instances), port).await;
                }
                for subscription in number * self.subscriptions..(number + 1) * self.subscriptions {
                    client.subscribe(&service(subscription % self.services)).await;
                }
                client
            }
        };
        (0..self.subscribers).map(start).collect::<JoinSet<_>>().join_all().await
    }

    /// Prints the latency from the scheduled time of a registration to the first push that contains it. Returns
    /// the connected clients.
    async fn measure_pushes(self, host: &str, port: u16) -> Vec<Client> {
        let start = Instant::now();
        let mut clients = self.connect_clients(host, port).await;
        print_line(&format!(
            "{} clients registered {} instances in {} services and subscribed in {:.1} s",
            self.subscribers,
            self.services * usize::from(self.instances),
            self.services,
            start.elapsed().as_secs_f64()
        ));
        join_all(clients.iter_mut().map(|client| listen(client, FINAL_PUSH_WAIT, |_| ()))).await;

        log_progress(&format!("registering {} instances per second for {} s", self.rate, self.seconds));
        let registrar = Client::connect_to(host, port).await;
        let (start, latencies) = (Instant::now(), &Mutex::new(Vec::new()));
        let due = |number: u64| start + Duration::from_micros(number * 1_000_000 / u64::from(self.rate));
        let count = self.rate * self.seconds;
        let registrations = (0..count).map(async |number| {
            sleep_until(due(number.into()).into()).await;
            registrar
                .register(&service(usize::from(number) % self.services), FIRST_MEASURED_PORT + number)
                .await;
        });
        let listeners = clients.iter_mut().map(|client| {
            let mut seen = BTreeSet::new();
            listen(client, Duration::from_secs(self.seconds.into()) + FINAL_PUSH_WAIT, move |info| {
                let numbers =
                    ports(info).into_iter().filter_map(|port| port.checked_sub(FIRST_MEASURED_PORT.into()));
                let new = numbers.filter(|number| seen.insert(*number));
                latencies.lock().expect("not poisoned").extend(new.map(|number| due(number).elapsed()));
            })
        });
        tokio::join!(join_all(registrations), join_all(listeners));
        let latencies = latencies.lock().expect("not poisoned");
        let [p50, p99, worst] = [50, 99, 100].map(|percent| milliseconds(percentile(&latencies, percent)));
        print_line(&format!(
            "{} of {} pushes arrived; from registration to push p50 {p50:.0} ms, p99 {p99:.0} ms, worst {worst:.0} ms",
            latencies.len(),
            usize::from(count) * self.subscribers * self.subscriptions / self.services,
        ));
        clients.push(registrar);
        clients
    }

    /// Kills the first gateway and moves its clients to the second, where observers count the instance lists
    /// that lack a live instance.
    async fn measure_failover(self, deployment: &mut Deployment, clients: Vec<Client>) {
        let port = deployment.port(1);
        let share = move |observer: usize| (observer..self.services).step_by(OBSERVERS).map(service);
        let subscribe = async |number| {
            let observer = Client::connect(port).await;
            for service in share(number) {
                assert!(!ports(&observer.subscribe(&service).await).is_empty());
            }
            observer
        };
        let observers = join_all((0..OBSERVERS).map(subscribe)).await;
        sleep(FINAL_PUSH_WAIT).await;
        let mut observing = JoinSet::new();
        for (number, mut observer) in observers.into_iter().enumerate() {
            observing.spawn(async move {
                let mut incomplete = 0;
                let mut check = |ports: Vec<u64>| {
                    incomplete += usize::from(!(1..=self.instances).all(|port| ports.contains(&port.into())));
                };
                listen(&mut observer, LEASE_EXPIRY_WAIT, |info| check(ports(info))).await;
                for service in share(number) {
                    check(observer.query_ports(&service).await);
                }
                incomplete
            });
        }
        let (start, before) = (Instant::now(), cpu_times(deployment));
        deployment.kill_gateway(0);
        drop(clients);
        let _clients = self.connect_clients("127.0.0.1", port).await;
        let seconds = start.elapsed().as_secs_f64();
        print_line(&format!("all clients had moved {seconds:.1} s after their gateway was killed"));
        let after = cpu_times(deployment);
        let [nodes, gateway, clients] =
            [0, 1, 2].map(|index| after[index].saturating_sub(before[index]).as_secs_f64());
        print_line(&format!(
            "CPU time of the move: nodes {nodes:.1} s, gateway {gateway:.1} s, clients {clients:.1} s"
        ));
        let incomplete: usize = observing.join_all().await.iter().sum();
        print_line(&format!("{incomplete} instance lists lacked a live instance"));
    }
}

pub(crate) async fn run(arguments: &Arguments) {
    let load = arguments.load;
    assert!(
        load.subscribers >= usize::from(load.instances),
        "a client can register only one instance per service"
    );
    assert!(
        load.rate.checked_mul(load.seconds).is_some_and(|count| count <= u16::MAX - FIRST_MEASURED_PORT),
        "each registration needs its own port; lower --rate or --seconds"
    );
    let maximum = getrlimit(Resource::Nofile).maximum;
    setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum }).expect("the soft limit can be raised");
    if let Some((host, port)) = &arguments.server {
        load.measure_pushes(host, *port).await;
        return;
    }
    let mut deployment = Deployment::start_nodes().await;
    let [first, second] =
        ["cache-1", "cache-2"].map(|name| deployment.cluster.directory().join(name).display().to_string());
    deployment.add_gateways(&[&["--cache-dir", &first], &["--cache-dir", &second]]).await;
    let clients = load.measure_pushes("127.0.0.1", deployment.port(0)).await;
    print_line(&format!("the gateway uses {} MiB", resident_bytes(deployment.process_id(0)) >> 20));
    load.measure_failover(&mut deployment, clients).await;
    // Registrations that a gateway accepted without the cluster would make the figures look better.
    log_progress(&deployment.logs());
}
