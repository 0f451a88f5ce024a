//! `quorate node drain` and `quorate node activate`
//!
//! A drain is a change of the members of each group that has one there. Each is recorded in the catalog and
//! carried out by the group's leader: whoever asked may go away, and asks again for what is left.

use super::{
    arguments::{CATALOG, ServerArguments},
    failure::Failure,
    group,
    output::{Output, note},
    report::{ActivateReport, DrainReport, MoveReport, role_name},
    server,
};
use clap::Args;
use futures::{StreamExt, stream};
use quorate_client::{ChangeMembersRequest, Client, ClientConfig, Group, Member, MemberRole, Node, NodeUse};
use quorate_placement::{NodeFacts, PlacementError, Relocation, plan_relocations};
use quorate_proto::reason;
use quorate_types::{GroupId, NodeId};
use std::{
    io::{self, IsTerminal},
    time::Duration,
};

/// `quorate node drain`
#[derive(Args, Debug)]
#[command(
    after_help = "Moves that are in progress continue after this command exits or is interrupted. Run \
         it again to move the remaining replicas."
)]
pub(crate) struct NodeDrainArguments {
    /// The node ID.
    #[arg(value_name = "NODE")]
    pub(crate) node: u64,
    /// Number of groups to move concurrently.
    #[arg(long, value_name = "COUNT", default_value_t = 4, value_parser = clap::value_parser!(u16).range(1..=64))]
    pub(crate) at_once: u16,
    /// How long to wait for each group, such as 30s or 5min.
    #[arg(long, value_name = "TIME", value_parser = humantime::parse_duration, default_value = "5min")]
    pub(crate) wait: Duration,
    /// Show the plan without changing anything.
    #[arg(long)]
    pub(crate) dry_run: bool,
    #[command(flatten)]
    pub(crate) server: ServerArguments,
}

/// `quorate node activate`
#[derive(Args, Debug)]
pub(crate) struct NodeActivateArguments {
    /// The node ID.
    #[arg(value_name = "NODE")]
    pub(crate) node: u64,
    #[command(flatten)]
    pub(crate) server: ServerArguments,
}

/// A replica that is to leave the node.
struct Leaving {
    group: Group,
    role: MemberRole,
    /// The nodes that have a member of the group.
    taken: Vec<NodeId>,
    /// A change of the members that was asked for before takes it away, once it is done.
    is_asked_for: bool,
}

/// Has a node be given no more replicas, and moves those that it has.
pub(super) async fn drain(arguments: &NodeDrainArguments, output: Output) -> Result<(), Failure> {
    let client = server::client(&arguments.server, ClientConfig::default())?;
    let NodeDrainArguments { node, dry_run, wait, .. } = *arguments;
    if !dry_run {
        client.set_node_use(node, NodeUse::Draining).await?;
    }
    let nodes = client.list_nodes().await?.nodes;
    let emptied = nodes.iter().find(|known| known.id == node).ok_or_else(|| {
        Failure::new(reason::NODE_NOT_FOUND, format!("node {node} not found"))
            .cure("list the nodes with `quorate node list`")
    })?;
    let (asked_for, leaving): (Vec<Leaving>, Vec<Leaving>) =
        leaving(&client, node).await?.into_iter().partition(|one| one.is_asked_for);
    let chosen = chosen(&leaving, emptied, &nodes).into_iter().map(Some);
    let tells = !output.is_json() && io::stderr().is_terminal();
    let all = leaving.iter().zip(chosen).chain(asked_for.iter().map(|one| (one, None)));
    let moves = all.map(|(leaving, to)| {
        let client = &client;
        async move {
            let mut report = MoveReport {
                group: leaving.group.name.clone(),
                role: role_name(leaving.role),
                to_node: to.as_ref().and_then(|to| to.as_ref().ok().copied()),
                error: None,
            };
            let moved = match to {
                Some(Err(failure)) => Err(failure),
                _ if dry_run => Ok(()),
                Some(Ok(to)) => replaced(client, leaving, node, to, wait, tells).await,
                None => {
                    let group = &leaving.group;
                    group::done(client, &group.name, group, wait, tells).await.map(|_| ())
                }
            };
            report.error = moved.err();
            if tells
                && !dry_run
                && let (Some(to), None) = (report.to_node, &report.error)
            {
                note(&format!("{} has moved from node {node} to node {to}", report.group));
            }
            report
        }
    });
    let at_once = usize::from(arguments.at_once);
    let report = DrainReport { node, moves: stream::iter(moves).buffered(at_once).collect().await, dry_run };
    output.print(&report)?;
    match report.failure() {
        Some(first) => Err(Failure::new(
            first.reason.clone(),
            format!("failed to move {} of {} replicas off node {node}", report.left(), report.moves.len()),
        )
        .cause("the output shows the error for each replica")
        .cure("fix those errors, then drain the node again")),
        None => Ok(()),
    }
}

/// Has a node be given replicas again.
pub(super) async fn activate(arguments: &NodeActivateArguments, output: Output) -> Result<(), Failure> {
    let client = server::client(&arguments.server, ClientConfig::default())?;
    client.set_node_use(arguments.node, NodeUse::Active).await?;
    output.print(&ActivateReport { node: arguments.node })
}

/// What a node holds, in the order of the groups; the catalog's own last, which only leaves if it votes
/// there.
async fn leaving(client: &Client, node: u64) -> Result<Vec<Leaving>, Failure> {
    let mut groups = client.list_all_groups(None).await?;
    groups.sort_by_key(|group| group.id);
    let catalog = client.describe_group(CATALOG).await?.group;
    let mut all = Vec::new();
    for group in groups.into_iter().chain(catalog) {
        let is_catalog = group.name == CATALOG;
        let wanted = group.change.as_ref().map_or(&group.members, |change| &change.wanted);
        let counts = |member: &&Member| !is_catalog || member.role() == MemberRole::Voter;
        let role_in = |members: &[Member]| {
            members.iter().filter(counts).find(|member| member.node == node).map(Member::role)
        };
        let (stays, is_there) = (role_in(wanted), role_in(&group.members));
        let Some(role) = stays.or(is_there) else { continue };
        let taken = wanted.iter().filter(counts).map(|member| NodeId(member.node)).collect();
        all.push(Leaving { role, taken, is_asked_for: stays.is_none(), group });
    }
    Ok(all)
}

/// Chooses the target node for each replica.
fn chosen(leaving: &[Leaving], emptied: &Node, nodes: &[Node]) -> Vec<Result<u64, Failure>> {
    let facts: Vec<NodeFacts> = nodes
        .iter()
        .map(|node| NodeFacts {
            id: NodeId(node.id),
            is_live: node.reachable,
            is_open: node.r#use() != NodeUse::Draining && node.id != emptied.id,
            engine_fingerprint: node.engine.clone(),
            replicas: usize::try_from(node.replicas).unwrap_or(usize::MAX),
            // Each is moved to one node, whoever leads.
            first_choices: 0,
        })
        .collect();
    let runs = |one: &Leaving| {
        one.group.name != CATALOG && !matches!(one.role, MemberRole::Witness | MemberRole::WitnessLearner)
    };
    let relocations: Vec<Relocation<'_>> = leaving
        .iter()
        .map(|one| Relocation {
            group: GroupId(one.group.id),
            taken: one.taken.clone(),
            // Releases before 0.3.0 report neither field, and bind every group to the engine of its nodes.
            engine_fingerprint: Some(if one.group.execution == 0 {
                emptied.engine.as_str()
            } else {
                one.group.engine.as_str()
            })
            .filter(|engine| runs(one) && !engine.is_empty()),
        })
        .collect();
    let failure = |error: PlacementError| {
        let why = match error {
            PlacementError::TooFew { known: 0, .. } => {
                "every other node already has a replica of this group; add a node".to_owned()
            }
            error => format!("no node can accept the replica: {error}"),
        };
        Failure::new(reason::NOT_ENOUGH_NODES, why)
    };
    plan_relocations(&relocations, &facts).into_iter().map(|to| to.map(|to| to.0).map_err(failure)).collect()
}

/// Has the other node take the place of this one, and waits until that is so.
async fn replaced(
    client: &Client,
    leaving: &Leaving,
    from: u64,
    to: u64,
    wait: Duration,
    tells: bool,
) -> Result<(), Failure> {
    let name = leaving.group.name.clone();
    let mut request = ChangeMembersRequest { name, remove: vec![from], ..Default::default() };
    match leaving.role {
        MemberRole::Learner => request.add_learners = vec![to],
        MemberRole::Witness | MemberRole::WitnessLearner => request.add_witnesses = vec![to],
        MemberRole::Voter | MemberRole::Unspecified => request.add_voters = vec![to],
    }
    let taken = client.change_members(request).await?;
    group::done(client, &leaving.group.name, &taken, wait, tells).await?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_target_runs_the_engine_of_the_group() {
        let nodes = [(1, "new"), (2, "new"), (3, "old")].map(|(id, engine)| Node {
            id,
            engine: engine.to_owned(),
            reachable: true,
            ..Node::default()
        });
        let group = Group { execution: 1, engine: "old".to_owned(), ..Group::default() };
        let leaving = Leaving { group, role: MemberRole::Voter, taken: vec![NodeId(1)], is_asked_for: false };
        assert_eq!(chosen(&[leaving], &nodes[0], &nodes).remove(0).ok(), Some(3));
    }
}
