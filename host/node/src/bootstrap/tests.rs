//! Tests of bootstrapping and joining a cluster, including a randomized simulation with wiped disks.

use super::*;

fn nodes(numbers: &[u64]) -> BTreeSet<NodeId> {
    numbers.iter().copied().map(NodeId).collect()
}

fn folder(node: u64) -> FolderId {
    FolderId(node + 100)
}

/// Returns the bootstrap state of a node whose configuration lists nodes 1, 2 and 3.
fn bootstrap(node: u64) -> Bootstrap {
    Bootstrap::new("blue".to_owned(), NodeId(node), folder(node), nodes(&[1, 2, 3]))
}

/// Returns the response of a node that belongs to no cluster.
fn new(node: u64) -> Met {
    let (is_member, cluster, knows) = (false, None, Acquaintance::None);
    Met { folder: folder(node), listed: nodes(&[1, 2, 3]), is_member, cluster, knows }
}

fn cluster(founders: &[u64]) -> ClusterIdentity {
    let founders = founders.iter().map(|node| (NodeId(*node), folder(*node))).collect();
    ClusterIdentity { id: ClusterId::of("blue", &founders), founders }
}

/// Returns the response of a node that belongs to `cluster`.
fn member(node: u64, cluster: Option<ClusterIdentity>) -> Met {
    Met { is_member: true, cluster, ..new(node) }
}

fn answers<const N: usize>(answers: [(u64, Result<Met, NotMet>); N]) -> Answers {
    answers.into_iter().map(|(node, answer)| (NodeId(node), answer)).collect()
}

fn silent() -> Result<Met, NotMet> {
    Err(NotMet::Silent("it is down".to_owned()))
}

#[test]
fn all_that_are_listed_found_the_same_cluster() {
    let mut ids = BTreeSet::new();
    for node in 1..=3 {
        let mut bootstrap = bootstrap(node);
        let others =
            (1..=3).filter(|other| *other != node).map(|other| (NodeId(other), Ok(new(other)))).collect();
        assert_eq!(bootstrap.hear(&others), BootstrapStep::AskAgain);
        let BootstrapStep::Belong(Some(cluster)) = bootstrap.hear(&others) else {
            panic!("two identical rounds must complete the bootstrap")
        };
        ids.insert(cluster.id);
    }
    assert_eq!(ids, [cluster(&[1, 2, 3]).id].into());
}

#[test]
fn a_node_that_is_alone_founds_a_cluster_of_its_own() {
    let mut bootstrap = Bootstrap::new("blue".to_owned(), NodeId(1), folder(1), nodes(&[1]));
    assert_eq!(bootstrap.hear(&Answers::new()), BootstrapStep::AskAgain);
    assert_eq!(bootstrap.hear(&Answers::new()), BootstrapStep::Belong(Some(cluster(&[1]))));
}

#[test]
fn nobody_founds_while_one_is_missing_older_or_lists_others() {
    let mut bootstrap = bootstrap(1);
    let waits = |bootstrap: &mut Bootstrap, third| {
        let answers = answers([(2, Ok(new(2))), (3, third)]);
        let BootstrapStep::Wait(wait) = bootstrap.hear(&answers) else { panic!("expected the node to wait") };
        wait
    };
    assert_eq!(bootstrap.hear(&answers([(2, Ok(new(2))), (3, Ok(new(3)))])), BootstrapStep::AskAgain);
    let wait = waits(&mut bootstrap, silent());
    assert!(wait.to_string().ends_with("are reachable: it is down"), "{wait}");
    assert_eq!(waits(&mut bootstrap, Err(NotMet::Older)), BootstrapWait::Older(vec![NodeId(3)]));
    let other = Met { listed: nodes(&[1, 3]), ..new(3) };
    let wait = waits(&mut bootstrap, Ok(other));
    assert!(wait.to_string().contains("lists 1, 3 on node 3, but 1, 2, 3 on this node"), "{wait}");
    // The waits have invalidated the earlier round.
    assert_eq!(bootstrap.hear(&answers([(2, Ok(new(2))), (3, Ok(new(3)))])), BootstrapStep::AskAgain);
}

#[test]
fn a_founder_that_comes_late_takes_over_what_the_others_have_founded() {
    let founded = cluster(&[1, 2, 3]);
    let heard = bootstrap(3).hear(&answers([(1, Ok(member(1, Some(founded.clone())))), (2, silent())]));
    assert_eq!(heard, BootstrapStep::Belong(Some(founded.clone())));
    let mut emptied = bootstrap(3);
    emptied.folder = FolderId(7);
    let heard = emptied.hear(&answers([(1, silent()), (2, Ok(member(2, Some(founded))))]));
    assert_eq!(heard, BootstrapStep::FolderLost { by: NodeId(2) });
}

#[test]
fn a_new_node_joins_the_cluster_of_one_that_is_listed_with_it() {
    let older = cluster(&[1]);
    let heard = bootstrap(2).hear(&answers([(1, Ok(member(1, Some(older.clone())))), (3, Ok(new(3)))]));
    assert_eq!(heard, BootstrapStep::Belong(Some(older)));
    let heard = bootstrap(2).hear(&answers([(1, Ok(member(1, None))), (3, silent())]));
    assert_eq!(heard, BootstrapStep::Belong(None), "the cluster has no ID yet");
    let lost = Met { knows: Acquaintance::OtherFolder, ..member(1, None) };
    let heard = bootstrap(2).hear(&answers([(1, Ok(lost)), (3, silent())]));
    assert_eq!(heard, BootstrapStep::FolderLost { by: NodeId(1) });
}

#[test]
fn a_node_between_two_clusters_joins_neither() {
    let (one, other) = (cluster(&[1]), cluster(&[3]));
    let heard = bootstrap(2)
        .hear(&answers([(1, Ok(member(1, Some(one.clone())))), (3, Ok(member(3, Some(other.clone()))))]));
    let wait = BootstrapWait::TwoClusters([(NodeId(1), one.id), (NodeId(3), other.id)]);
    assert_eq!(heard, BootstrapStep::Wait(wait));
}

#[test]
fn a_node_that_is_not_listed_never_founds() {
    let mut joining = Bootstrap::new("blue".to_owned(), NodeId(4), folder(4), nodes(&[1, 2]));
    for _ in 0..3 {
        let heard = joining.hear(&answers([(1, Ok(new(1))), (2, Ok(new(2)))]));
        assert_eq!(heard, BootstrapStep::Wait(BootstrapWait::NotFounded(vec![NodeId(1), NodeId(2)])));
    }
}

/// A simulated node in a bootstrap, whose disk may be wiped at any time.
struct Simulated {
    bootstrap: Bootstrap,
    belongs: Option<ClusterIdentity>,
    /// The responses received since the last step.
    answers: Answers,
}

impl Simulated {
    fn new(node: u64, folder: u64) -> Self {
        let bootstrap = Bootstrap { folder: FolderId(folder), ..bootstrap(node) };
        Self { bootstrap, belongs: None, answers: Answers::new() }
    }

    fn answer(&self, to: &Bootstrap) -> Met {
        let knows = match self.belongs.as_ref().and_then(|cluster| cluster.founders.get(&to.node)) {
            None => Acquaintance::None,
            Some(folder) if *folder == to.folder => Acquaintance::Known,
            Some(_) => Acquaintance::OtherFolder,
        };
        let (folder, cluster) = (self.bootstrap.folder, self.belongs.clone());
        Met { folder, is_member: cluster.is_some(), cluster, knows, ..new(self.bootstrap.node.0) }
    }
}

/// Returns the clusters to which a majority of their initial nodes belong, with their original data
/// directories.
fn with_majority(all: &[Simulated]) -> Vec<ClusterId> {
    let has_majority = |cluster: &&ClusterIdentity| {
        let belongs = |node: &&Simulated| {
            let founder = cluster.founders.get(&node.bootstrap.node) == Some(&node.bootstrap.folder);
            founder && node.belongs.as_ref() == Some(*cluster)
        };
        all.iter().filter(belongs).count() >= 2
    };
    let clusters = all.iter().filter_map(|node| node.belongs.as_ref());
    clusters.filter(has_majority).map(|cluster| cluster.id).collect()
}

/// Bootstraps three nodes in an order that the seed determines, and wipes up to `wipes_max` disks meanwhile.
/// Returns the clusters that ever had a majority of their initial nodes. `skips_second_round` injects a bug:
/// nodes reuse the first round of responses as the second.
fn founded(seed: u64, emptied_max: u64, asks_once: bool) -> BTreeSet<ClusterId> {
    let mut state = seed;
    let mut below = |end: u64| {
        // The xorshift64* algorithm.
        state ^= state >> 12;
        state ^= state << 25;
        state ^= state >> 27;
        (state.wrapping_mul(0x2545_f491_4f6c_dd1d) >> 33) % end
    };
    let mut all: Vec<Simulated> = (1..=3).map(|node| Simulated::new(node, node + 100)).collect();
    let (mut emptied, mut alive) = (0, BTreeSet::new());
    for step in 0..400 {
        if emptied == emptied_max && all.iter().all(|node| node.belongs.is_some()) {
            // The state is final.
            break;
        }
        let (one, other) = (below(3), below(3));
        let (one, other) = (usize::try_from(one).expect("small"), usize::try_from(other).expect("small"));
        if emptied < emptied_max && below(20) == 0 {
            emptied += 1;
            all[one] = Simulated::new(all[one].bootstrap.node.0, 1_000 + step);
        } else if one != other && all[one].belongs.is_none() {
            let answer = if below(4) == 0 { silent() } else { Ok(all[other].answer(&all[one].bootstrap)) };
            let from = all[other].bootstrap.node;
            let node = &mut all[one];
            node.answers.entry(from).or_insert(answer);
            if node.answers.len() == 2 {
                let answers = std::mem::take(&mut node.answers);
                let mut step = node.bootstrap.hear(&answers);
                if asks_once && step == BootstrapStep::AskAgain {
                    step = node.bootstrap.hear(&answers);
                }
                if let BootstrapStep::Belong(cluster) = step {
                    node.belongs = cluster;
                    // A cluster can gain a majority only at this point.
                    alive.extend(with_majority(&all));
                }
            }
        }
    }
    alive
}

#[test]
fn whatever_the_order_and_whichever_disk_is_emptied_no_second_cluster_can_elect_a_leader() {
    for seed in 1..3_000 {
        assert_eq!(founded(seed, 0, false).len(), 1, "seed {seed}");
        let clusters = founded(seed, 1, false);
        assert!(clusters.len() <= 1, "seed {seed}: {clusters:?}");
    }
    let is_caught = (1..3_000).any(|seed| founded(seed, 1, true).len() > 1);
    assert!(is_caught, "the simulation must detect the two clusters that result from skipping the second round");
}
