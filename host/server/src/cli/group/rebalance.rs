//! `quorate group rebalance`

use crate::cli::{
    arguments::ServerArguments,
    failure::Failure,
    output::{Output, Report, note, table, table_text},
    server,
};
use clap::Args;
use futures::future::join_all;
use quorate_client::{
    Client, ClientConfig, MemberRole, Node, NodeStatusResponse, ReplicaRole, ReplicaStatus,
};
use quorate_placement::{LeaderFacts, balance_leaders};
use quorate_proto::reason;
use quorate_types::{GroupId, NodeId};
use serde::Serialize;
use std::{
    collections::BTreeMap,
    fmt::Write,
    io::{self, IsTerminal},
};

/// `quorate group rebalance`
#[derive(Args, Debug)]
pub(crate) struct RebalanceArguments {
    /// Rebalance only this tenant's groups.
    #[arg(long)]
    pub(crate) tenant: Option<String>,
    /// Maximum number of leadership transfers.
    #[arg(long, value_name = "COUNT", default_value_t = 64, value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) max: u32,
    /// Show the plan without changing anything.
    #[arg(long)]
    pub(crate) dry_run: bool,
    #[command(flatten)]
    pub(crate) server: ServerArguments,
}

/// One hand-over after the other: each costs its group a moment, and what goes wrong goes wrong with one.
pub(super) async fn run(arguments: &RebalanceArguments, output: Output) -> Result<(), Failure> {
    let client = server::client(&arguments.server, ClientConfig::default())?;
    let nodes = client.list_nodes().await?.nodes;
    let (led, silent_nodes) = led_groups(&client, &nodes, arguments.tenant.as_deref()).await;
    let facts: Vec<LeaderFacts> = led.iter().map(|leader| facts(leader, &nodes)).collect();
    let names: BTreeMap<GroupId, &String> =
        led.iter().map(|replica| (GroupId(replica.group), &replica.group_name)).collect();
    let hand_overs = balance_leaders(&facts, usize::try_from(arguments.max).unwrap_or(usize::MAX));
    let tells = !output.is_json() && io::stderr().is_terminal();
    let mut report = RebalanceReport::new(&facts, silent_nodes, arguments.dry_run);
    for hand_over in hand_overs {
        let name = names.get(&hand_over.group).map(ToString::to_string).unwrap_or_default();
        let error = if arguments.dry_run {
            None
        } else {
            if tells {
                note(&format!(
                    "transferring leadership of {name} from node {} to node {}",
                    hand_over.from, hand_over.to
                ));
            }
            client.transfer_group(&name, Some(hand_over.to.0)).await.err().map(Failure::from)
        };
        report.add(HandOverReport { name, from_node: hand_over.from.0, to_node: hand_over.to.0, error });
    }
    output.print(&report)?;
    match report.failed() {
        0 => Ok(()),
        failed => Err(Failure::new(
            reason::TRANSFER_FAILED,
            format!("{failed} of {} leadership transfers failed", report.hand_overs.len()),
        )
        .cause("the output shows the error for each failed transfer; the others succeeded")
        .cure("fix those errors, then rebalance again")),
    }
}

/// The replicas that lead, as their nodes say, and the nodes that did not answer.
async fn led_groups(client: &Client, nodes: &[Node], tenant: Option<&str>) -> (Vec<ReplicaStatus>, Vec<u64>) {
    let asked = nodes.iter().map(|node| server::answer(node, client.node_status_at(&node.address)));
    let answers: Vec<Result<NodeStatusResponse, Failure>> = join_all(asked).await;
    let silent =
        nodes.iter().zip(&answers).filter(|(_, answer)| answer.is_err()).map(|(node, _)| node.id).collect();
    let is_asked_for = |replica: &ReplicaStatus| {
        let of_tenant = |tenant: &str| replica.group_name.split('/').next() == Some(tenant);
        replica.group != 0 && tenant.is_none_or(of_tenant)
    };
    // Of two that both take themselves for the leader, the later one.
    let mut led: BTreeMap<u64, ReplicaStatus> = BTreeMap::new();
    for replica in answers.into_iter().flatten().flat_map(|status| status.replicas) {
        let is_later = led.get(&replica.group).is_none_or(|other| other.term < replica.term);
        if replica.role() == ReplicaRole::Leader && is_asked_for(&replica) && is_later {
            led.insert(replica.group, replica);
        }
    }
    (led.into_values().collect(), silent)
}

/// Only voters with the highest priority and a correct clock are candidates: others would hand the leadership back.
fn facts(leader: &ReplicaStatus, nodes: &[Node]) -> LeaderFacts {
    let is_right = |id: u64| !nodes.iter().any(|node| node.id == id && node.clock_wrong);
    let alive = leader.members.iter().filter(|status| status.alive && status.priority > 0);
    let voters = alive
        .filter_map(|status| Some((status.member?, status.priority)))
        .filter(|(member, _)| member.role() == MemberRole::Voter && is_right(member.node));
    let highest = voters.clone().map(|(_, priority)| priority).max();
    let preferred = voters.filter(|(_, priority)| Some(*priority) == highest);
    LeaderFacts {
        group: GroupId(leader.group),
        leader: NodeId(leader.node),
        candidates: preferred.map(|(member, _)| NodeId(member.node)).collect(),
    }
}

/// `group rebalance`
#[derive(Debug, Serialize)]
pub(crate) struct RebalanceReport {
    /// In the order in which they were done.
    pub(crate) hand_overs: Vec<HandOverReport>,
    /// How many groups each node led before, and leads after.
    nodes: Vec<LedByNode>,
    /// Nodes that did not answer; what they lead is not counted.
    silent_nodes: Vec<u64>,
    /// Nothing was done.
    dry_run: bool,
}

#[derive(Debug, Serialize)]
struct LedByNode {
    node: u64,
    before: u64,
    after: u64,
}

/// A leadership that was handed over, or was not.
#[derive(Debug, Serialize)]
pub(crate) struct HandOverReport {
    /// The group.
    pub(crate) name: String,
    /// The node that led it.
    pub(crate) from_node: u64,
    /// The node that leads it, or was to.
    pub(crate) to_node: u64,
    /// Why it does not.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) error: Option<Failure>,
}

impl RebalanceReport {
    pub(crate) fn new(facts: &[LeaderFacts], silent_nodes: Vec<u64>, dry_run: bool) -> Self {
        let mut led: BTreeMap<u64, u64> = BTreeMap::new();
        for group in facts {
            *led.entry(group.leader.0).or_default() += 1;
            for node in &group.candidates {
                led.entry(node.0).or_default();
            }
        }
        let nodes = led.into_iter().map(|(node, before)| LedByNode { node, before, after: before });
        Self { hand_overs: Vec::new(), nodes: nodes.collect(), silent_nodes, dry_run }
    }

    pub(crate) fn add(&mut self, hand_over: HandOverReport) {
        if hand_over.error.is_none() {
            for led in &mut self.nodes {
                led.after -= u64::from(led.node == hand_over.from_node);
                led.after += u64::from(led.node == hand_over.to_node);
            }
        }
        self.hand_overs.push(hand_over);
    }

    /// How many hand-overs failed.
    pub(crate) fn failed(&self) -> usize {
        self.hand_overs.iter().filter(|hand_over| hand_over.error.is_some()).count()
    }
}

impl Report for RebalanceReport {
    fn human(&self) -> String {
        let mut text = String::new();
        if self.hand_overs.is_empty() {
            text.push_str("nothing to transfer\n");
        } else {
            let mut table = table(&["GROUP", "FROM", "TO", "RESULT"]);
            for hand_over in &self.hand_overs {
                let result = match &hand_over.error {
                    Some(error) => error.message.as_str(),
                    None if self.dry_run => "would be transferred",
                    None => "transferred",
                };
                let (from, to) = (hand_over.from_node.to_string(), hand_over.to_node.to_string());
                table.add_row([hand_over.name.as_str(), &from, &to, result]);
            }
            let _ = writeln!(text, "{}\n", table_text(&table));
        }
        let mut table = table(&["NODE", "LEADERS BEFORE", "LEADERS AFTER"]);
        for led in &self.nodes {
            table.add_row([led.node, led.before, led.after].map(|number| number.to_string()));
        }
        text.push_str(&table_text(&table));
        for node in &self.silent_nodes {
            let _ = write!(text, "\nnode {node} did not answer");
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_client::{Member, MemberStatus};
    use serde_json::json;

    #[test]
    fn a_node_whose_clock_is_wrong_is_handed_nothing() {
        let member = |node| {
            let member = Member { node, replica: node, role: MemberRole::Voter.into() };
            MemberStatus { member: Some(member), alive: true, priority: 100, ..MemberStatus::default() }
        };
        let leader = ReplicaStatus { node: 1, members: [1, 2, 3].map(member).to_vec(), ..Default::default() };
        let nodes = [1, 2, 3].map(|id| Node { id, clock_wrong: id == 2, ..Node::default() });
        assert_eq!(facts(&leader, &nodes).candidates, [NodeId(1), NodeId(3)]);
    }

    #[test]
    fn a_rebalance_tells_what_was_handed_over_and_what_was_not() {
        let facts = |leader: u64| LeaderFacts {
            group: GroupId(1),
            leader: leader.into(),
            candidates: vec![1.into(), 2.into()],
        };
        let mut report = RebalanceReport::new(&[facts(1), facts(1), facts(1)], vec![3], false);
        assert!(report.human().contains("nothing to transfer"));
        for error in [None, Some(Failure::new(reason::TRANSFER_FAILED, "node 2 lags"))] {
            report.add(HandOverReport { name: "acme/a".to_owned(), from_node: 1, to_node: 2, error });
        }
        assert_eq!(report.failed(), 1);
        let json = serde_json::to_value(&report).expect("it is plain");
        assert_eq!(
            json["nodes"],
            json!([{"node": 1, "before": 3, "after": 2}, {"node": 2, "before": 0, "after": 1}])
        );
        let text = report.human();
        for part in ["transferred", "node 2 lags", "node 3 did not answer"] {
            assert!(text.contains(part), "{part}: {text}");
        }
    }

    #[test]
    fn only_live_voters_with_the_highest_priority_are_candidates() {
        let candidates = |members: [(u32, bool); 3]| {
            let members = (1..).zip(members).map(|(node, (priority, alive))| {
                let member = Some(Member { node, replica: node, role: MemberRole::Voter.into() });
                MemberStatus { member, alive, priority, ..MemberStatus::default() }
            });
            facts(&ReplicaStatus { node: 1, members: members.collect(), ..Default::default() }, &[])
                .candidates
        };
        assert_eq!(candidates([(100, true), (0, true), (100, true)]), [NodeId(1), NodeId(3)]);
        assert_eq!(candidates([(200, true), (100, true), (100, true)]), [NodeId(1)]);
        assert_eq!(candidates([(100, true), (100, true), (200, false)]), [NodeId(1), NodeId(2)]);
    }
}
