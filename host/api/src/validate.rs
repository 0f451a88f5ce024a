//! Validates API requests, and converts them from protobuf messages to the host's types.

use super::{ApiError, PAGE_SIZE_DEFAULT, PAGE_SIZE_MAX, placement};
use bytes::Bytes;
use quorate_catalog::{MembersEdit, NodeStatus};
use quorate_consensus::{Command, Ticket};
use quorate_proto::v1;
use quorate_replica::ports::GroupLimits;
use quorate_runtime::{Consistency, CreateGroup, ReplicaView, RequestError};
use quorate_types::{
    CheckpointMode, ExecutionVersion, GroupId, GroupName, MemberRole, NameError, NodeId,
    ROUTING_KEY_BYTES_MAX, Route, SessionId, SettingsEdit,
};
use std::{collections::BTreeSet, fmt::Display, str::FromStr, time::Duration};

/// The maximum number of voters in a group.
pub(super) const REPLICAS_MAX: usize = 7;
/// The largest staleness bound that a query may request.
pub(super) const STALENESS_MS_MAX: u64 = 3_600_000;
/// The highest leadership priority of a replica.
pub(super) const PRIORITY_MAX: u32 = 1_000_000;

/// Parses a field as a name of type `T`.
pub(super) fn name<T: FromStr<Err = NameError>>(field: &'static str, text: &str) -> Result<T, ApiError> {
    text.parse().map_err(|error| ApiError::InvalidName { field, error })
}

/// Parses a field, or reports it as an invalid argument.
pub(super) fn parse<T: FromStr<Err: Display>>(field: &'static str, text: &str) -> Result<T, ApiError> {
    text.parse().map_err(|error: T::Err| invalid(field, error.to_string()))
}

/// Creates an `InvalidArgument` error.
pub(super) fn invalid(field: &'static str, detail: impl Into<String>) -> ApiError {
    RequestError::InvalidArgument { argument: field, detail: detail.into() }.into()
}

/// Validates the tenant filter of a listing. An empty string means all tenants, and returns `None`.
pub(super) fn tenant(text: &str) -> Result<Option<&str>, ApiError> {
    if text.is_empty() {
        return Ok(None);
    }
    // A tenant follows the same rules as the first segment of a group name.
    name::<GroupName>("tenant", &format!("{text}/x"))?;
    Ok(Some(text))
}

/// The number of items on a page; 0 selects the default.
pub(super) fn page_size(size: u32) -> Result<usize, ApiError> {
    match usize::try_from(size) {
        Ok(0) => Ok(PAGE_SIZE_DEFAULT),
        Ok(size) if size <= PAGE_SIZE_MAX => Ok(size),
        _ => Err(invalid("page_size", format!("must be at most {PAGE_SIZE_MAX}, got {size}"))),
    }
}

/// Returns the page of `all` that follows `token`, sorted by name, and the next page's token, which is empty
/// on the last page.
pub(super) fn page<T>(
    all: Vec<T>,
    name: impl Fn(&T) -> String,
    size: u32,
    token: &str,
) -> Result<(Vec<T>, String), ApiError> {
    let size = page_size(size)?;
    let mut rest: Vec<T> = all.into_iter().filter(|item| name(item).as_str() > token).collect();
    rest.sort_by_cached_key(&name);
    let has_more = rest.len() > size;
    rest.truncate(size);
    let next = rest.last().filter(|_| has_more).map_or_default(name);
    Ok((rest, next))
}

/// Returns the requested page of `replicas`, which must be sorted by group ID, and the next page's token. A
/// page size of 0 means no limit.
pub(super) fn page_of_replicas(
    mut replicas: Vec<ReplicaView>,
    request: &v1::NodeStatusRequest,
) -> Result<(Vec<ReplicaView>, String), ApiError> {
    let v1::NodeStatusRequest { page_size, page_token } = request;
    let size = match usize::try_from(*page_size) {
        Ok(0) => usize::MAX,
        Ok(size) if size <= PAGE_SIZE_MAX => size,
        _ => {
            return Err(invalid("page_size", format!("must be at most {PAGE_SIZE_MAX}, got {page_size}")));
        }
    };
    if !page_token.is_empty() {
        let last = page_token
            .parse()
            .map_err(|_| invalid("page_token", "expected a page token returned by this method"))?;
        replicas.retain(|replica| replica.group > GroupId(last));
    }
    let has_more = replicas.len() > size;
    replicas.truncate(size);
    let next = replicas.last().filter(|_| has_more).map_or_default(|replica| replica.group.to_string());
    Ok((replicas, next))
}

/// Validates a query's consistency level, together with its staleness bound.
pub(super) fn consistency(consistency: i32, max_staleness_ms: u64) -> Result<Consistency, ApiError> {
    let consistency = match v1::Consistency::try_from(consistency) {
        Ok(v1::Consistency::Unspecified | v1::Consistency::Linearizable) => Consistency::Linearizable,
        Ok(v1::Consistency::Lease) => Consistency::Lease,
        Ok(v1::Consistency::Local) => Consistency::Local,
        Ok(v1::Consistency::Bounded) => {
            if !(1..=STALENESS_MS_MAX).contains(&max_staleness_ms) {
                let detail = format!("must be 1 to {STALENESS_MS_MAX}, got {max_staleness_ms}");
                return Err(invalid("max_staleness_ms", detail));
            }
            let max_staleness = Duration::from_millis(max_staleness_ms);
            return Ok(Consistency::Bounded { max_staleness });
        }
        Err(unknown) => return Err(invalid("consistency", unknown.to_string())),
    };
    if max_staleness_ms != 0 {
        return Err(invalid("max_staleness_ms", "requires bounded consistency"));
    }
    Ok(consistency)
}

/// Validates a recovery request, and returns its surviving nodes, sorted by ID.
pub(super) fn survivors(request: &v1::RecoverGroupRequest) -> Result<Vec<NodeId>, ApiError> {
    if !request.accept_loss {
        return Err(invalid(
            "accept_loss",
            "must be set, because recovery discards data that only the lost replicas had",
        ));
    }
    let survivors: BTreeSet<NodeId> = request.survivor_nodes.iter().copied().map(NodeId).collect();
    if survivors.is_empty() || survivors.len() != request.survivor_nodes.len() {
        return Err(invalid(
            "survivor_nodes",
            "must list every surviving node exactly once, and cannot be empty",
        ));
    }
    Ok(survivors.into_iter().collect())
}

/// Checks that a replica's leadership priority is in range.
pub(super) fn priority(priority: u32) -> Result<(), ApiError> {
    if priority <= PRIORITY_MAX {
        return Ok(());
    }
    Err(invalid("priority", format!("must be at most {PRIORITY_MAX}, got {priority}")))
}

/// Converts a `NodeUse`, which says whether a node accepts new replicas, to the catalog's node status.
pub(super) fn node_use(requested: i32) -> Result<NodeStatus, ApiError> {
    match v1::NodeUse::try_from(requested) {
        Ok(v1::NodeUse::Active) => Ok(NodeStatus::Active),
        Ok(v1::NodeUse::Draining) => Ok(NodeStatus::Draining),
        Ok(v1::NodeUse::Unspecified) | Err(_) => {
            Err(invalid("use", "specify whether the node accepts new replicas"))
        }
    }
}

/// Validates a request to create a group.
pub(super) fn create_group(request: &v1::CreateGroupRequest) -> Result<CreateGroup, ApiError> {
    if request.name.contains('~') {
        return Err(invalid("name", "'~' is reserved for the names of deleted groups and imports"));
    }
    if request.name.contains(':') {
        return Err(invalid("name", "':' is reserved for the names of ranges"));
    }
    let group = name("name", &request.name)?;
    let plugin = name("plugin", &request.plugin)?;
    let nodes = node_set("nodes", &request.nodes)?;
    let witness_nodes = node_set("witness_nodes", &request.witness_nodes)?;
    if !nodes.is_disjoint(&witness_nodes) {
        return Err(invalid(
            "witness_nodes",
            "a node is also listed in `nodes`, but can host only one replica of a group",
        ));
    }
    let witnesses = match usize::try_from(request.witnesses).unwrap_or(usize::MAX) {
        0 => witness_nodes.len(),
        witnesses if witnesses > REPLICAS_MAX => {
            let detail = format!("{witnesses} requested, but a group can have at most {REPLICAS_MAX} voters");
            return Err(invalid("witnesses", detail));
        }
        witnesses if !witness_nodes.is_empty() && witness_nodes.len() != witnesses => {
            let detail = format!("{} listed for {witnesses} witnesses", witness_nodes.len());
            return Err(invalid("witness_nodes", detail));
        }
        witnesses => witnesses,
    };
    let replicas = match usize::try_from(request.replicas).unwrap_or(usize::MAX) {
        0 if nodes.is_empty() => None,
        0 => Some(nodes.len()),
        replicas => Some(replicas),
    };
    if let Some(replicas) = replicas {
        if replicas > REPLICAS_MAX {
            let detail = format!("must be at most {REPLICAS_MAX}, got {replicas}");
            return Err(invalid("replicas", detail));
        }
        if !nodes.is_empty() && nodes.len() != replicas {
            let detail = format!("{} listed for {replicas} replicas", nodes.len());
            return Err(invalid("nodes", detail));
        }
    }
    let requested = request.limits.unwrap_or_default();
    let omitted = named_limits(&requested).into_iter().filter(|(_, value)| value.is_none());
    let limits = GroupLimits::from(requested);
    limits.validate().map_err(|error| invalid("limits", error.to_string()))?;
    let checkpoints = checkpoints(request.checkpoints)?;
    let (nodes, witness_nodes) = (nodes.into_iter().collect(), witness_nodes.into_iter().collect());
    let freeze_after_traps = request.freeze_after_traps;
    Ok(CreateGroup {
        name: group,
        plugin,
        replicas,
        nodes,
        witnesses,
        witness_nodes,
        limits,
        omitted_limits: omitted.map(|(name, _)| name).collect(),
        checkpoints,
        freeze_after_traps,
        placement: placement::requests::preferences(request)?,
        sharding: request.sharding.as_ref().map(crate::ranges::requests::sharding).transpose()?,
    })
}

/// Returns the name of every limit, with its value if the message sets it.
fn named_limits(limits: &v1::GroupLimits) -> Vec<(&'static str, Option<u64>)> {
    macro_rules! named {
        ($($name:ident),*) => { vec![$((stringify!($name), limits.$name)),*] };
    }
    quorate_types::with_group_limits!(named)
}

fn node_set(field: &'static str, ids: &[u64]) -> Result<BTreeSet<NodeId>, ApiError> {
    let nodes: BTreeSet<NodeId> = ids.iter().copied().map(NodeId).collect();
    if nodes.len() != ids.len() {
        return Err(invalid(field, "a node is listed twice, but can host only one replica of a group"));
    }
    if nodes.contains(&NodeId(0)) {
        return Err(invalid(field, "node IDs start at 1"));
    }
    Ok(nodes)
}

/// Validates the checkpoint mode of a request that changes nothing else, and so must not leave the mode
/// unspecified.
pub(super) fn required_checkpoints(mode: i32) -> Result<CheckpointMode, ApiError> {
    if mode == i32::from(v1::CheckpointMode::Unspecified) {
        return Err(invalid("checkpoints", "a checkpoint mode is required"));
    }
    checkpoints(mode)
}

fn checkpoints(mode: i32) -> Result<CheckpointMode, ApiError> {
    match v1::CheckpointMode::try_from(mode) {
        Ok(v1::CheckpointMode::Unspecified | v1::CheckpointMode::Inline) => Ok(CheckpointMode::Inline),
        Ok(v1::CheckpointMode::Background) => Ok(CheckpointMode::Background),
        Err(_) => Err(invalid("checkpoints", format!("unknown checkpoint mode {mode}"))),
    }
}

/// Converts a membership change request to an edit. The catalog checks whether the resulting membership is
/// valid.
pub(super) fn change_members(request: v1::ChangeMembersRequest) -> Result<MembersEdit, ApiError> {
    let v1::ChangeMembersRequest { name: _, add_voters, add_learners, add_witnesses, remove, promote, set } =
        request;
    let edits = [&add_voters, &add_learners, &add_witnesses, &remove, &promote];
    let is_edit = edits.iter().any(|nodes| !nodes.is_empty());
    let roles = |voters: Vec<u64>, learners: Vec<u64>, witnesses: Vec<u64>| -> Vec<(NodeId, MemberRole)> {
        let all =
            [(voters, MemberRole::Voter), (learners, MemberRole::Learner), (witnesses, MemberRole::Witness)];
        let with_role =
            |(nodes, role): (Vec<u64>, MemberRole)| nodes.into_iter().map(move |node| (NodeId(node), role));
        all.into_iter().flat_map(with_role).collect()
    };
    let nodes = |nodes: Vec<u64>| -> Vec<NodeId> { nodes.into_iter().map(NodeId).collect() };
    match set {
        Some(_) if is_edit => {
            Err(invalid("set", "replaces all members, so it cannot be combined with add, remove or promote"))
        }
        Some(v1::MemberSet { voters, learners, witnesses }) => {
            Ok(MembersEdit::Full(roles(voters, learners, witnesses)))
        }
        None if !is_edit => Err(invalid("the request", "at least one node is required")),
        None => Ok(MembersEdit::Partial {
            add: roles(add_voters, add_learners, add_witnesses),
            remove: nodes(remove),
            promote: nodes(promote),
        }),
    }
}

/// Validates a required session ID.
pub(super) fn session(id: Option<v1::SessionId>) -> Result<SessionId, ApiError> {
    let v1::SessionId { term, number } =
        id.ok_or_else(|| invalid("session", "a session is required; open one with OpenSession"))?;
    Ok(SessionId { term, number })
}

/// Builds a command with a session ticket, an idempotency key or neither. An empty `key` counts as absent.
pub(super) fn command(
    bytes: Bytes,
    ticket: Option<v1::Ticket>,
    key: &str,
    route: Option<v1::Route>,
) -> Result<Command, ApiError> {
    let route = self::route(route)?;
    if !key.is_empty() {
        if ticket.is_some() {
            return Err(invalid("idempotency_key", "cannot be combined with a ticket"));
        }
        return Ok(Command::keyed(bytes, parse("idempotency_key", key)?).with_route(route));
    }
    let Some(v1::Ticket { session: id, sequence, answered_below }) = ticket else {
        return Ok(Command::new(bytes).with_route(route));
    };
    if sequence == 0 {
        return Err(invalid("ticket.sequence", "sequence numbers start at 1, got 0"));
    }
    if answered_below > sequence {
        return Err(invalid("ticket.answered_below", "must not exceed the command's own sequence number"));
    }
    let ticket = Ticket { session: session(id)?, sequence, answered_below };
    Ok(Command::ticketed(bytes, Some(ticket)).with_route(route))
}

/// Checks the length of a routing key.
pub(super) fn routing_key(field: &'static str, key: &[u8]) -> Result<(), ApiError> {
    if key.len() > ROUTING_KEY_BYTES_MAX {
        return Err(invalid(
            field,
            format!("must be at most {ROUTING_KEY_BYTES_MAX} bytes, got {}", key.len()),
        ));
    }
    Ok(())
}

/// Validates the route (routing key) of a command or query.
pub(super) fn route(route: Option<v1::Route>) -> Result<Option<Route>, ApiError> {
    let Some(v1::Route { key, before }) = route else { return Ok(None) };
    routing_key("the routing key", &key)?;
    Ok(Some(Route { key, before }))
}

/// Validates a reconfiguration request, and returns the settings that it changes.
pub(super) fn settings_edit(request: &v1::ReconfigureGroupRequest) -> Result<SettingsEdit, ApiError> {
    let execution =
        (request.execution != 0).then(|| ExecutionVersion::try_from(request.execution)).transpose();
    let execution = execution.map_err(|error| invalid("execution", error.to_string()))?;
    let requested = request.limits.unwrap_or_default();
    GroupLimits::from(requested).validate().map_err(|error| invalid("limits", error.to_string()))?;
    let limits = named_limits(&requested).into_iter().filter_map(|(name, value)| Some((name, value?)));
    let edit = SettingsEdit::new(execution, limits).map_err(|error| invalid("limits", error.to_string()))?;
    if edit.is_empty() {
        return Err(invalid("execution", "the request has neither an execution version nor a limit"));
    }
    Ok(edit)
}
