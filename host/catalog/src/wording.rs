//! Rewords the catalog's stored texts for display.
//!
//! Audit descriptions, upgrade failures and the causes of refusals are replicated state: they enter snapshots
//! and state digests. During a rolling upgrade, replicas of different releases apply the same entries and
//! compare digests, so a replica that stored different wording would be reported as diverged. The stored
//! wording is therefore frozen. To improve a text, add a row here, which also rewords existing records.
//!
//! A row is a stored template and a displayed template. The first row whose stored template matches the whole
//! text applies, and text that matches no row is displayed unchanged. A placeholder is `{name}` for one word,
//! or `{name:kind}` with a kind that `convert` defines. Matching does not backtrack and no table refers to
//! itself, so the work is linear in the length of the text.

use crate::CatalogError;
use std::borrow::Cow;

/// Pairs of a stored and a displayed template.
pub(crate) type Table = &'static [(&'static str, &'static str)];

/// Every table, for the tests that check the templates.
#[cfg(test)]
pub(crate) const TABLES: [Table; 7] =
    [DESCRIPTIONS, REPAIRS, TENANT_EFFECTS, ROLLOUT_FAILURES, UPGRADE_FAILURES, ERRORS, CAUSES];

const DESCRIPTIONS: Table = &[
    // Nodes and the cluster.
    ("node {id} made active", "node {id} marked as active"),
    ("node {id} made draining", "node {id} marked as draining"),
    (
        "drain of node {id} requested, {max} at once",
        "drain of node {id} requested, with a limit of {max} concurrent moves",
    ),
    (
        "all nodes read level {level}; the cluster is {id}",
        "protocol level raised to {level}; the cluster ID is {id}",
    ),
    // Tenants and tokens.
    ("tenant {name} {effects:effects}", "tenant {name} {effects}"),
    ("token {id} ({name:text}) made: {role:phrase}", "token {id} ({name}) created with the role {role}"),
    (
        "token {id} ({name:text}) changed to {role:phrase}, and was {old:phrase}",
        "role of token {id} ({name}) changed to {role} (was {old})",
    ),
    (
        "clients without a token: {step}, and before {old}",
        "policy for clients without a token set to {step} (was {old})",
    ),
    // The lifecycle of groups.
    (
        "group {name} created as number {id}, running {rest:text}",
        "group {name} created with ID {id}, running {rest}",
    ),
    ("group {name} created as number {id} with {rest:text}", "group {name} created with ID {id} and {rest}"),
    (
        "group {name} imported as number {id:text}; group {old}, number {old_id}, deleted{rest:text}",
        "group {name} imported with ID {id}; group {old} (ID {old_id}) deleted{rest}",
    ),
    ("group {name} imported as number {rest:text}", "group {name} imported with ID {rest}"),
    ("group {name}, number {id}, deleted{rest:text}", "group {name} (ID {id}) deleted{rest}"),
    ("group {name}, number {id}, undeleted", "group {name} (ID {id}) undeleted"),
    ("checkpoints of group {name} are taken {mode}", "checkpoint mode of group {name} set to {mode}"),
    ("resharding of {name} asked to stop", "stop requested for the resharding of {name}"),
    // Membership.
    ("group {name} is to have {members:members}", "membership change of group {name} requested: {members}"),
    (
        "group {name} has {members:members}; group {same} is to have {next:members}",
        "membership change of group {name} completed: {members}; next change requested: {next}",
    ),
    (
        "group {name} has {members:members}; it gets no new replica on node {node}: {error:error}",
        "membership change of group {name} completed: {members}; cannot add a replacement replica on node \
         {node}: {error}",
    ),
    ("group {name} has {members:members}", "membership change of group {name} completed: {members}"),
    (
        "the catalog is to have voters on {nodes:text}",
        "membership change of the catalog requested: voters on nodes {nodes}",
    ),
    (
        "group {name}: replica {replica} on node {node} is of no use{rest:repair}",
        "group {name}: replica {replica} on node {node} is broken{rest}",
    ),
    (
        "group {name} is recovered in epoch {epoch}, with {members:members}; lost are its replicas on {lost:text}",
        "group {name} recovered in epoch {epoch} with {members}; lost replicas on nodes {lost}",
    ),
    (
        "the catalog is recovered in epoch {epoch}, with {members:members}",
        "catalog recovered in epoch {epoch} with {members}",
    ),
    // Upgrades and reconfigurations.
    (
        "group {name} is to run {to} in place of {from}",
        "upgrade of group {name} from {from} to {to} requested",
    ),
    ("group {name} is not to run {to} any more", "upgrade of group {name} to {to} canceled"),
    (
        "group {name} does not get {to:phrase}: {failure:failure}",
        "upgrade of group {name} to {to} abandoned: {failure}",
    ),
    (
        "group {name} goes on with {from}: {to} failed: {failure:text}",
        "upgrade of group {name} from {from} to {to} failed: {failure}",
    ),
    ("group {name} runs {to} from entry {index} on", "group {name} activated {to} at index {index}"),
    (
        "group {name} ran {to} from entry {index} on",
        "group {name} previously activated {to} at index {index}",
    ),
    (
        "group {name} reconfigured at entry {index}: {edit:text}",
        "group {name} reconfigured at index {index}: {edit}",
    ),
    (
        "reconfiguration of group {name} cancelled: {edit:text}",
        "reconfiguration of group {name} canceled: {edit}",
    ),
];

/// The end of the description of a broken replica.
const REPAIRS: Table = &[
    ("{fault:text}; it is replaced by a new one", "{fault}; replacing it with a new replica"),
    (
        "{fault:text}; it is replaced by a new one before it was a member",
        "{fault}; replacing it with a new replica before it joins",
    ),
    (
        "{fault:text}; the change of members that wanted it is taken back: {members:members}",
        "{fault}; reverting the membership change that added it, to {members}",
    ),
];

/// The items that the description of a tenant's change lists.
const TENANT_EFFECTS: Table =
    &[("shares its plugins no more", "no longer shares its plugins"), ("has other quotas", "has new quotas")];

/// A sharded group's upgrade fails with the failure of one of its ranges.
const ROLLOUT_FAILURES: Table = &[("range {name}: {failure:failure}", "range {name}: {failure}")];

const UPGRADE_FAILURES: Table = &[
    (
        "another version was asked for before it was activated",
        "superseded by another upgrade before activation",
    ),
    ("it was given up before it was activated", "canceled before activation"),
    ("node {node} cannot run it: {failure:text}", "node {node} cannot run the plugin: {failure}"),
];

/// The `Display` text of a [`CatalogError`].
const ERRORS: Table = &[
    ("invalid catalog change: {cause:cause}", "invalid catalog change: {cause}"),
    ("the nodes do not fit: {cause:cause}", "invalid membership: {cause}"),
    ("invalid placement request: {cause:cause}", "invalid placement request: {cause}"),
    (
        "there is no node {node}: `quorate node list` shows those there are",
        "there is no node {node}: run `quorate node list` to see the nodes",
    ),
    (
        "node {node} is draining and is given no new replicas: choose another, or make it active again",
        "node {node} is draining and accepts no new replicas: choose another node, or reactivate this one",
    ),
    (
        "the catalog holds {max} {resource:text}, which is as many as it may: remove some first",
        "the limit of {max} {resource} has been reached: remove some first",
    ),
];

/// The `cause` of a [`CatalogError`].
const CAUSES: Table = &[
    // Invalid membership.
    ("node {node} is named twice", "node {node} is listed twice"),
    ("a group has at least one {kind:text}", "a group needs at least one {kind}"),
    ("a group has at most {max} voters, not {count}", "a group can have at most {max} voters, got {count}"),
    (
        "a group has at most {max} learners, not {count}",
        "a group can have at most {max} learners, got {count}",
    ),
    (
        "a group has fewer witnesses than voters that hold data: not {witnesses} and {voters}",
        "a group must have fewer witnesses than voters that hold data, got {witnesses} and {voters}",
    ),
    (
        "node {node} holds a {role:phrase}, which never becomes a replica of another kind: remove it, and add the \
         other when it is gone",
        "the {role} on node {node} cannot be converted to another kind of replica: remove it, and add the new \
         replica once the removal has completed",
    ),
    (
        "node {node} holds a {current:phrase} already, and not a {role:phrase}",
        "cannot add a {role} on node {node}, which already has a {current}",
    ),
    (
        "node {node} holds a witness, which votes already and holds no data",
        "cannot promote the witness on node {node}: it already votes, and holds no data",
    ),
    (
        "node {node} runs another engine ({own:text}) than the group ({required:text}), on which its plugin may \
         behave differently",
        "node {node} runs a different engine ({own}) than the group ({required}), so the plugin could behave \
         differently on it",
    ),
    (
        "the members of the catalog were changed by somebody else just now",
        "the catalog's voters were changed concurrently",
    ),
    (
        "the catalog has at least one voter, and names each once",
        "the catalog needs at least one voter, and no node may be listed twice",
    ),
    (
        "node {node} was lost when the catalog was recovered, and cannot come back",
        "node {node} was excluded by a recovery of the catalog, and cannot rejoin",
    ),
    ("a survivor is no member of its group", "a survivor is not a member of the group"),
    // Invalid arguments.
    ("nodes are numbered from 1", "node IDs start at 1"),
    (
        "{name} is the part of names that the cluster's own groups have",
        "the tenant name {name} is reserved for the cluster's built-in groups",
    ),
    (
        "token {id} is {role:phrase}, and stays where it is",
        "token {id} has the role {role}, and its scope cannot be changed",
    ),
    (
        "{name} is the name of a range: use that of the whole group, {group}",
        "{name} is the name of a range: use the name of its group, {group}",
    ),
    (
        "an import takes up to {max} previous plugins, of its own tenant or of its plugin's",
        "an import can list up to {max} previous plugins, which must belong to the group's tenant or to its \
         plugin's tenant",
    ),
    // Incomplete commands.
    ("it does not say what is to change", "the change is empty"),
    ("it does not say what is to be different", "the membership edit is missing"),
    ("it does not say which kind of machine the plugin is", "the plugin's machine kind is missing"),
    ("it does not say what the node is to be used for", "the node status is missing"),
    ("it does not say what the token may do", "the token's role is missing or invalid for its scope"),
    ("it does not say the limits", "the group's limits are missing"),
];

/// The actor of a change by a client without a token. The proposer chooses the actor, so it is not frozen.
pub const ANONYMOUS_ACTOR: &str = "anonymous";

/// Returns the displayed name of a stored actor.
#[must_use]
pub fn actor(stored: &str) -> &str {
    // Release 0.3.0 proposes this name.
    if stored == "somebody without a token" { ANONYMOUS_ACTOR } else { stored }
}

/// Returns the displayed text of an [`AuditRecord`](crate::AuditRecord)'s description.
#[must_use]
pub fn description(stored: &str) -> String {
    reword(DESCRIPTIONS, stored).into_owned()
}

/// Returns the displayed text of an [`UpgradeOutcome`](crate::UpgradeOutcome)'s failure.
#[must_use]
pub fn upgrade_failure(stored: &str) -> String {
    reword(UPGRADE_FAILURES, &reword(ROLLOUT_FAILURES, stored)).into_owned()
}

/// Returns the displayed message of an error.
#[must_use]
pub fn error(error: &CatalogError) -> String {
    reword(ERRORS, &error.to_string()).into_owned()
}

/// Returns the displayed text of a [`CatalogError`]'s `cause` field.
#[must_use]
pub fn cause(stored: &str) -> String {
    reword(CAUSES, stored).into_owned()
}

fn reword(table: Table, text: &str) -> Cow<'_, str> {
    let reworded = table.iter().find_map(|(stored, displayed)| fill(displayed, &capture(stored, text)?));
    reworded.map_or(Cow::Borrowed(text), Cow::Owned)
}

/// Splits a template into its leading literal, and each placeholder with the literal that follows it.
pub(crate) fn parse(template: &str) -> (&str, impl Iterator<Item = (&str, &str)>) {
    let mut parts = template.split('{');
    let prefix = parts.next().unwrap_or_default();
    (prefix, parts.filter_map(|part| part.split_once('}')))
}

/// Returns the name and displayed value of each placeholder, or `None` if `text` does not match `template`.
fn capture<'a>(template: &'a str, text: &'a str) -> Option<Vec<(&'a str, Cow<'a, str>)>> {
    let (prefix, placeholders) = parse(template);
    let mut rest = text.strip_prefix(prefix)?;
    let mut placeholders = placeholders.peekable();
    let mut values = Vec::new();
    while let Some((placeholder, literal)) = placeholders.next() {
        let (name, kind) = placeholder.split_once(':').unwrap_or((placeholder, "word"));
        let (value, after) = if placeholders.peek().is_none() {
            (rest.strip_suffix(literal)?, "")
        } else if kind == "text" {
            // Arbitrary text may itself contain the literal.
            rest.rsplit_once(literal)?
        } else {
            rest.split_once(literal)?
        };
        values.push((name, convert(kind, value)?));
        rest = after;
    }
    rest.is_empty().then_some(values)
}

/// Returns the displayed form of a placeholder's value, or `None` if the value is not of this kind.
pub(crate) fn convert<'a>(kind: &str, value: &'a str) -> Option<Cow<'a, str>> {
    match kind {
        "word" => (!value.contains(' ')).then_some(Cow::Borrowed(value)),
        // Excluding the parenthesis that closes a token's name keeps a phrase from starting inside that name.
        "phrase" => (!value.contains(')')).then_some(Cow::Borrowed(value)),
        "text" => Some(Cow::Borrowed(value)),
        // For example, "voters on 1, 2 and learners on 3".
        "members" => Some(Cow::Owned(value.replace(" on ", " on nodes "))),
        "effects" => {
            let effects: Vec<_> = value.split(", ").map(|effect| reword(TENANT_EFFECTS, effect)).collect();
            Some(Cow::Owned(effects.join(", ")))
        }
        "repair" => Some(reword(REPAIRS, value)),
        "failure" => Some(reword(UPGRADE_FAILURES, value)),
        "error" => Some(reword(ERRORS, value)),
        "cause" => Some(reword(CAUSES, value)),
        _ => None,
    }
}

/// Substitutes the values for a template's placeholders. Returns `None` if one has no value.
fn fill(template: &str, values: &[(&str, Cow<'_, str>)]) -> Option<String> {
    let (prefix, placeholders) = parse(template);
    let mut text = prefix.to_owned();
    for (placeholder, literal) in placeholders {
        let (_, value) = values.iter().find(|(name, _)| *name == placeholder)?;
        text.push_str(value);
        text.push_str(literal);
    }
    Some(text)
}
