//! Builds the components of a node, in dependency order.

use super::shared::SharedHandles;
use crate::{
    NodeHandle,
    applying::{ApplyHandles, ReplicaOpener},
    authorization::{AuditLog, Authorizer, Tenants},
    backups::{Backups, Holds, TransferPool},
    catalog::Catalog,
    clock,
    control::{ControlTask, PluginManager, ReplicaManager},
    groups::{ExecutionSelector, Groups, NodeSelector},
    history::History,
    imports::Imports,
    leadership::Leadership,
    members::Members,
    metrics::NodeMetrics,
    monitor::Monitor,
    node::Node,
    nodes::{CatchUp, ClusterJoiner, Nodes},
    outboxes::Outboxes,
    peers::PeerReceiver,
    placement::{Placement, PlacementHandles, SurveyResponder},
    plugins::{PluginCache, PluginExchange, PluginLoader, PublishedPlugins, StoredPlugins, UploadValidator},
    quotas::{QuotaHandles, TenantQuotas},
    range_leaders::RangeLeaders,
    ranges::Ranges,
    reload::{ReloadTargets, Reloader},
    replicas::ReplicaViews,
    requests::{Requests, Router},
    resharding::Resharders,
    routing::Routing,
    storage_admission::StorageAdmission,
    versions::{VerificationQueue, Versions},
    watches::Watches,
};
use std::sync::{Arc, atomic::AtomicBool};

/// The top-level components, which are called from outside or run as tasks.
pub(super) struct Parts {
    pub(super) node: NodeHandle,
    pub(super) joiner: Arc<ClusterJoiner>,
    pub(super) control: ControlTask,
    pub(super) receiver: Arc<PeerReceiver>,
}

impl SharedHandles {
    /// Builds all components. Plugins are loaded by `loader`, or by the engine if that is `None`.
    pub(super) fn build_parts(&self, loader: Option<Arc<dyn PluginLoader>>) -> Parts {
        let Self { config, directory, engine, cluster, registry, stopping, tasks, .. } = self;
        let (store, control, health) = (directory.raft(), &self.control, &self.health);
        let router = Arc::new(Router {
            cluster: cluster.clone(),
            registry: registry.clone(),
            health: health.clone(),
            control: control.clone(),
            stopping: stopping.clone(),
        });
        let requests = Arc::new(Requests::new(
            config,
            router.clone(),
            self.inbox.clone(),
            self.waiters.clone(),
            self.metrics.clone(),
            self.traces.clone(),
            stopping.clone(),
        ));
        let catalog =
            Arc::new(Catalog::new(cluster.clone(), requests.clone(), registry.clone(), stopping.clone()));
        let loader = loader.unwrap_or_else(|| Arc::new(engine.clone()));
        let plugins = Arc::new(PluginCache::new(loader, store.clone()));
        let plugin_exchange = Arc::new(PluginExchange {
            cluster: cluster.clone(),
            stored: Arc::new(StoredPlugins::new(store.clone(), config.develops_plugin)),
            stopping: stopping.clone(),
        });
        let opener = Arc::new(ReplicaOpener {
            config: config.clone(),
            directory: directory.clone(),
            live_config: self.live_config.clone(),
            meters: self.meters.clone(),
            handles: Arc::new(ApplyHandles {
                directory: directory.clone(),
                inbox: self.inbox.clone(),
                waiters: self.waiters.clone(),
                attestations: self.attesting.clone(),
                elected: self.elected.clone(),
                new_senders: self.new_senders.clone(),
                control: self.control.clone(),
                health: self.health.clone(),
                metrics: self.metrics.clone(),
                traces: self.traces.clone(),
                workers: self.workers.clone(),
                runtime: self.runtime.clone(),
            }),
            registry: registry.clone(),
        });
        let held_plugins = PluginManager::new(
            plugin_exchange.clone(),
            plugins.clone(),
            registry.clone(),
            self.control.clone(),
        );
        let quotas = Arc::new(TenantQuotas::new(QuotaHandles {
            cluster: cluster.clone(),
            catalog: catalog.clone(),
            registry: registry.clone(),
            live_config: self.live_config.clone(),
            inbox: self.inbox.clone(),
            meters: self.meters.clone(),
            workers: self.workers.clone(),
            background: self.background.clone(),
        }));
        let node = self.build_node(&router, &requests, &catalog, &plugins, &plugin_exchange, &quotas);
        let receiver = Arc::new(PeerReceiver {
            watches: node.watches.clone(),
            range_leaders: node.ranges.range_leaders.clone(),
            reports: node.placement.reports.clone(),
            cluster: cluster.clone(),
            catalog: catalog.clone(),
            quotas: quotas.clone(),
            plugins: plugin_exchange.clone(),
            engine: engine.clone(),
            registry: registry.clone(),
            control: self.control.clone(),
            health: self.health.clone(),
            inbox: self.inbox.clone(),
            runtime: self.runtime.clone(),
            background: self.background.clone(),
        });
        let joiner = Arc::new(ClusterJoiner {
            cluster: cluster.clone(),
            opener: opener.clone(),
            receiver: receiver.clone(),
            renumbered: Default::default(),
            health: health.clone(),
            stopping: stopping.clone(),
        });
        let control = ControlTask {
            cluster: cluster.clone(),
            joining: joiner.clone(),
            catalog: catalog.clone(),
            requests: requests.clone(),
            store,
            registry: registry.clone(),
            control: self.control.clone(),
            health: self.health.clone(),
            inbox: self.inbox.clone(),
            waiters: self.waiters.clone(),
            replica_manager: Arc::new(ReplicaManager::new(
                opener,
                plugins.clone(),
                self.control.clone(),
                self.inbox.clone(),
                stopping.clone(),
            )),
            plugins: Arc::new(held_plugins),
            stopping: stopping.clone(),
            tasks: tasks.clone(),
        };
        Parts { node: Arc::new(node), joiner, control, receiver }
    }

    /// Builds the components that serve API calls.
    fn build_node(
        &self,
        router: &Arc<Router>,
        requests: &Arc<Requests>,
        catalog: &Arc<Catalog>,
        plugins: &Arc<PluginCache>,
        plugin_exchange: &Arc<PluginExchange>,
        quotas: &Arc<TenantQuotas>,
    ) -> Node {
        let Self { config, directory, engine, cluster, registry, stopping, tasks, .. } = self;
        let (control, health) = (&self.control, &self.health);
        let views = Arc::new(ReplicaViews {
            cluster: cluster.clone(),
            registry: registry.clone(),
            control: control.clone(),
            directory: directory.clone(),
            health: health.clone(),
        });
        let audit_log = Arc::new(AuditLog::new(directory.clone(), self.metrics.clone()));
        let authorizer = Authorizer::new(
            cluster.clone(),
            catalog.clone(),
            requests.clone(),
            registry.clone(),
            directory.clone(),
            audit_log,
            self.security,
        );
        let groups = Arc::new(Groups {
            cluster: cluster.clone(),
            catalog: catalog.clone(),
            requests: requests.clone(),
            router: router.clone(),
            views: views.clone(),
            node_selector: NodeSelector {
                cluster: cluster.clone(),
                started: clock::monotonic(),
                reservations: Default::default(),
            },
            execution_selector: ExecutionSelector {
                cluster: cluster.clone(),
                plugins: plugins.clone(),
                bytes: plugin_exchange.clone(),
            },
            quotas: quotas.clone(),
            has_caught_up: AtomicBool::new(false),
        });
        let leadership = Leadership {
            config: config.clone(),
            cluster: cluster.clone(),
            catalog: catalog.clone(),
            requests: requests.clone(),
            router: router.clone(),
            registry: registry.clone(),
            inbox: self.inbox.clone(),
            waiters: self.waiters.clone(),
            is_yielding: Arc::default(),
        };
        let range_leaders = Arc::new(RangeLeaders::new(
            cluster.clone(),
            requests.clone(),
            router.clone(),
            registry.clone(),
            self.live_config.clone(),
        ));
        let resharders = Arc::new(Resharders::new(
            cluster.clone(),
            catalog.clone(),
            requests.clone(),
            registry.clone(),
            range_leaders.clone(),
        ));
        let storage_admission = Arc::new(StorageAdmission {
            cluster: cluster.clone(),
            catalog: catalog.clone(),
            registry: registry.clone(),
            range_leaders: range_leaders.clone(),
        });
        let reports =
            Arc::new(SurveyResponder::new(leadership.clone(), self.background.clone(), tasks.clone()));
        let placement = Arc::new(Placement::new(PlacementHandles {
            reports,
            cluster: cluster.clone(),
            catalog: catalog.clone(),
            requests: requests.clone(),
            router: router.clone(),
            registry: registry.clone(),
            health: health.clone(),
            stopping: stopping.clone(),
            background: self.background.clone(),
        }));
        let watches = Watches { requests: requests.clone(), background: self.background.clone() };
        let monitor = Monitor {
            catalog: catalog.clone(),
            views: views.clone(),
            certificates: self.certificates.clone(),
        };
        Node {
            config: self.live_config.clone(),
            log: std::sync::OnceLock::new(),
            reloader: Reloader::new(ReloadTargets {
                config: self.live_config.clone(),
                inbox: self.inbox.clone(),
                control: self.control.clone(),
                quotas: quotas.clone(),
                directory: directory.clone(),
                peers: cluster.peers.clone(),
                peer_server: self.peer_server.clone(),
            }),
            authorizer: Arc::new(authorizer),
            tenants: Tenants {
                cluster: cluster.clone(),
                catalog: catalog.clone(),
                requests: requests.clone(),
            },
            certificates: self.certificates.clone(),
            traces: self.traces.clone(),
            quotas: quotas.clone(),
            requests: requests.clone(),
            routing: Routing {
                cluster: cluster.clone(),
                catalog: catalog.clone(),
                requests: requests.clone(),
                registry: registry.clone(),
                watches: watches.clone(),
            },
            watches,
            monitor: monitor.clone(),
            history: Arc::new(History::new(
                self.live_config.clone(),
                cluster.clone(),
                self.metrics.clone(),
                monitor,
                quotas.clone(),
            )),
            resharders: resharders.clone(),
            ranges: Ranges {
                cluster: cluster.clone(),
                catalog: catalog.clone(),
                requests: requests.clone(),
                groups: groups.clone(),
                range_leaders: range_leaders.clone(),
            },
            endpoints: Arc::default(),
            outboxes: Outboxes {
                catalog: catalog.clone(),
                requests: requests.clone(),
                range_leaders: range_leaders.clone(),
            },
            imports: Imports {
                engine: engine.clone(),
                cluster: cluster.clone(),
                catalog: catalog.clone(),
                requests: requests.clone(),
                groups: groups.clone(),
                quotas: quotas.clone(),
                control: control.clone(),
                directory: directory.clone(),
                background: self.background.clone(),
                active_uploads: Default::default(),
                storage_admission: storage_admission.clone(),
            },
            storage_admission,
            groups,
            backups: Backups {
                transfers: Arc::new(TransferPool::new(self.live_config.clone(), self.background.clone())),
                holds: Arc::new(Holds::new(self.inbox.clone())),
                cluster: cluster.clone(),
                catalog: catalog.clone(),
                requests: requests.clone(),
                router: router.clone(),
                store: directory.raft(),
                plugins: plugin_exchange.clone(),
                engine_fingerprint: engine.fingerprint().as_str().to_owned(),
                audit: Default::default(),
            },
            members: Members {
                cluster: cluster.clone(),
                catalog: catalog.clone(),
                requests: requests.clone(),
                router: router.clone(),
                registry: registry.clone(),
                control: control.clone(),
            },
            leadership,
            placement: placement.clone(),
            versions: Versions {
                cluster: cluster.clone(),
                catalog: catalog.clone(),
                router: router.clone(),
                requests: requests.clone(),
                plugin_bytes: plugin_exchange.clone(),
                plugins: plugins.clone(),
                checkpoints: config.checkpoint_policy(),
                verifications: Arc::new(VerificationQueue::new()),
                background: self.background.clone(),
                stopping: stopping.clone(),
                tasks: tasks.clone(),
            },
            plugins: PublishedPlugins {
                cluster: cluster.clone(),
                catalog: catalog.clone(),
                exchange: plugin_exchange.clone(),
                validator: UploadValidator::new(engine, self.meters.clone()),
                health: health.clone(),
                tasks: tasks.clone(),
            },
            nodes: Nodes {
                config: config.clone(),
                engine_fingerprint: engine.fingerprint().as_str().to_owned(),
                cluster: cluster.clone(),
                catalog: catalog.clone(),
                requests: requests.clone(),
                views: views.clone(),
                control: control.clone(),
                health: health.clone(),
                quotas: quotas.clone(),
                certificates: self.certificates.clone(),
                connections_max: self.connections_max,
                catch_up: Arc::new(CatchUp::new(
                    cluster.clone(),
                    requests.clone(),
                    registry.clone(),
                    control.clone(),
                    stopping.clone(),
                    tasks.clone(),
                )),
            },
            metrics: Arc::new(NodeMetrics {
                resharders: resharders.clone(),
                engine: engine.clone(),
                cluster: cluster.clone(),
                registry: registry.clone(),
                config: self.live_config.clone(),
                metrics: self.metrics.clone(),
                inbox: self.inbox.clone(),
                waiters: self.waiters.clone(),
                traces: self.traces.clone(),
                workers: self.workers.clone(),
                health: self.health.clone(),
                meters: self.meters.clone(),
                quotas: quotas.clone(),
                background: self.background.clone(),
                certificates: self.certificates.clone(),
                views,
                placement,
            }),
        }
    }
}
