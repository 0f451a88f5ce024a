//! Tests of bootstrapping and joining a cluster, including a randomized simulation with wiped disks.

use super::*;

fn nodes(ids: &[u64]) -> BTreeSet<NodeId> {
    ids.iter().copied().map(NodeId).collect()
}

fn directory(node: u64) -> DirectoryId {
    DirectoryId(node + 100)
}

/// Returns the bootstrap state of a node whose configuration lists nodes 1, 2 and 3.
fn bootstrap(node: u64) -> Bootstrap {
    Bootstrap::new("blue".to_owned(), NodeId(node), directory(node), nodes(&[1, 2, 3]))
}

/// Returns the response of a node that belongs to no cluster.
fn non_member(node: u64) -> DiscoveryReply {
    let (is_member, cluster, caller_status) = (false, None, RegistrationStatus::Unknown);
    DiscoveryReply {
        directory: directory(node),
        configured_nodes: nodes(&[1, 2, 3]),
        is_member,
        cluster,
        caller_status,
    }
}

fn cluster(initial_nodes: &[u64]) -> ClusterIdentity {
    let initial_nodes = initial_nodes.iter().map(|node| (NodeId(*node), directory(*node))).collect();
    ClusterIdentity { id: ClusterId::derive("blue", &initial_nodes), initial_nodes }
}

/// Returns the response of a node that belongs to `cluster`.
fn member(node: u64, cluster: Option<ClusterIdentity>) -> DiscoveryReply {
    DiscoveryReply { is_member: true, cluster, ..non_member(node) }
}

fn responses<const N: usize>(responses: [(u64, Result<DiscoveryReply, ProbeError>); N]) -> ProbeResponses {
    responses.into_iter().map(|(node, response)| (NodeId(node), response)).collect()
}

fn unreachable_response() -> Result<DiscoveryReply, ProbeError> {
    Err(ProbeError::Unreachable("it is down".to_owned()))
}

#[test]
fn all_listed_nodes_bootstrap_the_same_cluster() {
    let mut ids = BTreeSet::new();
    for node in 1..=3 {
        let mut bootstrap = bootstrap(node);
        let others = (1..=3)
            .filter(|other| *other != node)
            .map(|other| (NodeId(other), Ok(non_member(other))))
            .collect();
        assert_eq!(bootstrap.on_responses(&others), BootstrapStep::ProbeAgain);
        let BootstrapStep::Join(Some(cluster)) = bootstrap.on_responses(&others) else {
            panic!("two identical rounds must complete the bootstrap")
        };
        ids.insert(cluster.id);
    }
    assert_eq!(ids, [cluster(&[1, 2, 3]).id].into());
}

#[test]
fn single_node_bootstraps_its_own_cluster() {
    let mut bootstrap = Bootstrap::new("blue".to_owned(), NodeId(1), directory(1), nodes(&[1]));
    assert_eq!(bootstrap.on_responses(&ProbeResponses::new()), BootstrapStep::ProbeAgain);
    assert_eq!(bootstrap.on_responses(&ProbeResponses::new()), BootstrapStep::Join(Some(cluster(&[1]))));
}

#[test]
fn bootstrap_waits_for_unreachable_outdated_or_misconfigured_nodes() {
    let mut bootstrap = bootstrap(1);
    let expect_wait = |bootstrap: &mut Bootstrap, third| {
        let responses = responses([(2, Ok(non_member(2))), (3, third)]);
        let BootstrapStep::Wait(wait) = bootstrap.on_responses(&responses) else {
            panic!("expected the node to wait")
        };
        wait
    };
    assert_eq!(
        bootstrap.on_responses(&responses([(2, Ok(non_member(2))), (3, Ok(non_member(3)))])),
        BootstrapStep::ProbeAgain
    );
    let wait = expect_wait(&mut bootstrap, unreachable_response());
    assert!(wait.to_string().ends_with("are reachable: it is down"), "{wait}");
    assert_eq!(
        expect_wait(&mut bootstrap, Err(ProbeError::Outdated)),
        BootstrapWait::Outdated(vec![NodeId(3)])
    );
    let other = DiscoveryReply { configured_nodes: nodes(&[1, 3]), ..non_member(3) };
    let wait = expect_wait(&mut bootstrap, Ok(other));
    assert!(wait.to_string().contains("lists 1, 3 on node 3, but 1, 2, 3 on this node"), "{wait}");
    // Each `Wait` step has discarded the earlier round of responses.
    assert_eq!(
        bootstrap.on_responses(&responses([(2, Ok(non_member(2))), (3, Ok(non_member(3)))])),
        BootstrapStep::ProbeAgain
    );
}

#[test]
fn late_initial_node_joins_the_bootstrapped_cluster() {
    let bootstrapped = cluster(&[1, 2, 3]);
    let step = bootstrap(3).on_responses(&responses([
        (1, Ok(member(1, Some(bootstrapped.clone())))),
        (2, unreachable_response()),
    ]));
    assert_eq!(step, BootstrapStep::Join(Some(bootstrapped.clone())));
    let mut wiped = bootstrap(3);
    wiped.directory = DirectoryId(7);
    let step =
        wiped.on_responses(&responses([(1, unreachable_response()), (2, Ok(member(2, Some(bootstrapped))))]));
    assert_eq!(step, BootstrapStep::DirectoryLost { reporter: NodeId(2) });
}

#[test]
fn new_node_joins_the_cluster_of_a_listed_node() {
    let older = cluster(&[1]);
    let step = bootstrap(2)
        .on_responses(&responses([(1, Ok(member(1, Some(older.clone())))), (3, Ok(non_member(3)))]));
    assert_eq!(step, BootstrapStep::Join(Some(older)));
    let step = bootstrap(2).on_responses(&responses([(1, Ok(member(1, None))), (3, unreachable_response())]));
    assert_eq!(step, BootstrapStep::Join(None), "the cluster has no ID yet");
    let lost = DiscoveryReply { caller_status: RegistrationStatus::OtherDirectory, ..member(1, None) };
    let step = bootstrap(2).on_responses(&responses([(1, Ok(lost)), (3, unreachable_response())]));
    assert_eq!(step, BootstrapStep::DirectoryLost { reporter: NodeId(1) });
}

#[test]
fn node_listing_two_clusters_joins_neither() {
    let (one, other) = (cluster(&[1]), cluster(&[3]));
    let step = bootstrap(2).on_responses(&responses([
        (1, Ok(member(1, Some(one.clone())))),
        (3, Ok(member(3, Some(other.clone())))),
    ]));
    let wait = BootstrapWait::TwoClusters([(NodeId(1), one.id), (NodeId(3), other.id)]);
    assert_eq!(step, BootstrapStep::Wait(wait));
}

#[test]
fn unlisted_node_never_bootstraps() {
    let mut joining = Bootstrap::new("blue".to_owned(), NodeId(4), directory(4), nodes(&[1, 2]));
    for _ in 0..3 {
        let step = joining.on_responses(&responses([(1, Ok(non_member(1))), (2, Ok(non_member(2)))]));
        assert_eq!(step, BootstrapStep::Wait(BootstrapWait::NotBootstrapped(vec![NodeId(1), NodeId(2)])));
    }
}

/// A simulated node in a bootstrap, whose disk may be wiped at any time.
struct SimulatedNode {
    bootstrap: Bootstrap,
    cluster: Option<ClusterIdentity>,
    /// The responses received since the last step.
    responses: ProbeResponses,
}

impl SimulatedNode {
    fn new(node: u64, directory: u64) -> Self {
        let bootstrap = Bootstrap { directory: DirectoryId(directory), ..bootstrap(node) };
        Self { bootstrap, cluster: None, responses: ProbeResponses::new() }
    }

    fn respond(&self, to: &Bootstrap) -> DiscoveryReply {
        let caller_status =
            match self.cluster.as_ref().and_then(|cluster| cluster.initial_nodes.get(&to.node)) {
                None => RegistrationStatus::Unknown,
                Some(directory) if *directory == to.directory => RegistrationStatus::Registered,
                Some(_) => RegistrationStatus::OtherDirectory,
            };
        let (directory, cluster) = (self.bootstrap.directory, self.cluster.clone());
        DiscoveryReply {
            directory,
            is_member: cluster.is_some(),
            cluster,
            caller_status,
            ..non_member(self.bootstrap.node.0)
        }
    }
}

/// Returns the clusters to which a majority of their initial nodes belong, with their original data
/// directories.
fn clusters_with_majority(all: &[SimulatedNode]) -> Vec<ClusterId> {
    let has_majority = |cluster: &&ClusterIdentity| {
        let is_member = |node: &&SimulatedNode| {
            let is_initial_node =
                cluster.initial_nodes.get(&node.bootstrap.node) == Some(&node.bootstrap.directory);
            is_initial_node && node.cluster.as_ref() == Some(*cluster)
        };
        all.iter().filter(is_member).count() >= 2
    };
    let clusters = all.iter().filter_map(|node| node.cluster.as_ref());
    clusters.filter(has_majority).map(|cluster| cluster.id).collect()
}

/// Bootstraps three nodes in an order that the seed determines, and wipes up to `wipes_max` disks meanwhile.
/// Returns the clusters that ever had a majority of their initial nodes. `skips_second_round` injects a bug:
/// nodes reuse the first round of responses as the second.
fn simulate_bootstrap(seed: u64, wipes_max: u64, skips_second_round: bool) -> BTreeSet<ClusterId> {
    let mut state = seed;
    let mut below = |end: u64| {
        // The xorshift64* algorithm.
        state ^= state >> 12;
        state ^= state << 25;
        state ^= state >> 27;
        (state.wrapping_mul(0x2545_f491_4f6c_dd1d) >> 33) % end
    };
    let mut all: Vec<SimulatedNode> = (1..=3).map(|node| SimulatedNode::new(node, node + 100)).collect();
    let (mut wiped, mut viable) = (0, BTreeSet::new());
    for step in 0..400 {
        if wiped == wipes_max && all.iter().all(|node| node.cluster.is_some()) {
            // Every node belongs to a cluster and no wipes are left, so nothing can change any more.
            break;
        }
        let (one, other) = (below(3), below(3));
        let (one, other) = (usize::try_from(one).expect("small"), usize::try_from(other).expect("small"));
        if wiped < wipes_max && below(20) == 0 {
            wiped += 1;
            all[one] = SimulatedNode::new(all[one].bootstrap.node.0, 1_000 + step);
        } else if one != other && all[one].cluster.is_none() {
            let response = if below(4) == 0 {
                unreachable_response()
            } else {
                Ok(all[other].respond(&all[one].bootstrap))
            };
            let from = all[other].bootstrap.node;
            let node = &mut all[one];
            node.responses.entry(from).or_insert(response);
            if node.responses.len() == 2 {
                let responses = std::mem::take(&mut node.responses);
                let mut step = node.bootstrap.on_responses(&responses);
                if skips_second_round && step == BootstrapStep::ProbeAgain {
                    step = node.bootstrap.on_responses(&responses);
                }
                if let BootstrapStep::Join(cluster) = step {
                    node.cluster = cluster;
                    // A cluster can gain a majority only at this point.
                    viable.extend(clusters_with_majority(&all));
                }
            }
        }
    }
    viable
}

#[test]
fn wiped_disk_never_leads_to_two_viable_clusters() {
    for seed in 1..3_000 {
        assert_eq!(simulate_bootstrap(seed, 0, false).len(), 1, "seed {seed}");
        let clusters = simulate_bootstrap(seed, 1, false);
        assert!(clusters.len() <= 1, "seed {seed}: {clusters:?}");
    }
    let is_caught = (1..3_000).any(|seed| simulate_bootstrap(seed, 1, true).len() > 1);
    assert!(
        is_caught,
        "the simulation must detect the two clusters that result from skipping the second round"
    );
}
