//! Constraints on request fields beyond their types, so that generated clients can validate requests before
//! they send them. A test generates requests from the document, and checks the constraints against a real
//! node.

use crate::{
    BACKUP_TIME_MS_MAX, METRIC_NAMES_MAX, PAGE_SIZE_MAX, ranges::requests::SPLIT_MILLICORES_MAX,
    tenancy::WEIGHTS, validate,
};
use quorate_catalog::limits::{DELETE_RETENTION_MS_MAX, RANGES_MAX, RESHARDING_DELAY_MS_MAX};
use quorate_replica::ports::GroupLimits;
use quorate_types::{
    ConsumerName, IdempotencyKey, LabelKey, LabelValue, Labels, NAME_PART_BYTES_MAX, VERSION_BYTES_MAX,
    placement_limits,
};
use serde_json::{Value, json};
use std::ops::RangeInclusive;

/// The optional suffix that names a range.
const RANGE: &str = "(:(0|[1-9][0-9]{0,18}))?";
/// The longest name of a token, in bytes.
const TOKEN_NAME_BYTES_MAX: usize = 63;

/// The constraints on one request field.
#[derive(Default)]
pub(super) struct Rule {
    /// Whether the field must be present.
    pub(super) is_required: bool,
    /// The valid values of a numeric field, or of each element of a repeated one.
    pub(super) range: Option<RangeInclusive<u64>>,
    /// Additional JSON Schema keywords.
    pub(super) more: Option<Value>,
}

impl Rule {
    fn required() -> Self {
        Self { is_required: true, ..Self::default() }
    }

    fn range(range: RangeInclusive<u64>) -> Self {
        Self { range: Some(range), ..Self::default() }
    }

    fn said(more: Value) -> Self {
        Self { more: Some(more), ..Self::default() }
    }

    fn with(self, more: Value) -> Self {
        Self { more: Some(more), ..self }
    }
}

fn part() -> String {
    format!("[a-z0-9]([a-z0-9-]{{0,{}}}[a-z0-9])?", NAME_PART_BYTES_MAX - 2)
}

fn version() -> String {
    format!("[A-Za-z0-9][A-Za-z0-9.+-]{{0,{}}}", VERSION_BYTES_MAX - 1)
}

/// The schema of a tenant name, or of a group name without its tenant.
pub(super) fn name() -> Value {
    json!({ "type": "string", "pattern": format!("^{}$", part()) })
}

/// The schema of a group or range name without its tenant.
pub(super) fn group_or_range() -> Value {
    json!({ "type": "string", "pattern": format!("^{}{RANGE}$", part()) })
}

/// The schema of a plugin's name and version, without its tenant.
pub(super) fn plugin() -> Value {
    json!({ "type": "string", "pattern": format!("^{}@{}$", part(), version()) })
}

/// The schema of a consumer name.
pub(super) fn consumer() -> Value {
    json!({ "type": "string", "pattern": format!("^[a-z0-9_-]{{1,{}}}$", ConsumerName::BYTES_MAX) })
}

/// The schema of an idempotency key in a header, which is bare or a quoted string.
pub(super) fn key_header() -> Value {
    let (max, rest) = (IdempotencyKey::BYTES_MAX, IdempotencyKey::BYTES_MAX - 1);
    let pattern = format!(r#"^([!#-~][ -~]{{0,{rest}}}|"([ !#-\[\]-~]|\\["\\]){{1,{max}}}")$"#);
    json!({ "type": "string", "pattern": pattern })
}

fn label_key() -> String {
    format!("[a-z0-9][a-z0-9_./-]{{0,{}}}", LabelKey::BYTES_MAX - 1)
}

fn label_value() -> String {
    format!("[A-Za-z0-9][A-Za-z0-9_.-]{{0,{}}}", LabelValue::BYTES_MAX - 1)
}

fn placement_rule(message: &str, field: &str) -> Rule {
    use placement_limits::{
        DEAD_AFTER_MS, DELAY_MS, DRAIN_AT_ONCE, MOVES, PAUSE_MS, PERCENT, SPREAD_KEYS_MAX,
        TRANSFERS_PER_SECOND,
    };
    let text = |pattern: String| json!({ "type": "string", "pattern": format!("^{pattern}$") });
    match (message, field) {
        ("PlacementSettings", "dead_after_ms") => Rule::range(DEAD_AFTER_MS),
        ("PlacementSettings", "settle_ms" | "warm_up_ms" | "cooldown_ms") => Rule::range(DELAY_MS),
        ("PlacementSettings", "moves_max" | "moves_per_node_max") => Rule::range(MOVES),
        ("PlacementSettings", "transfers_per_second_max") => Rule::range(TRANSFERS_PER_SECOND),
        ("PlacementSettings", _) if field.ends_with("_percent") => Rule::range(PERCENT),
        ("SetPlacementRequest", "pause_ms") => Rule::range(0..=*PAUSE_MS.end()),
        ("DrainNodeRequest", "at_once") => Rule::range(0..=*DRAIN_AT_ONCE.end()),
        ("SetNodeLabelsRequest", "set") => Rule::said(json!({
            "propertyNames": text(label_key()),
            "additionalProperties": text(label_value()),
            "maxProperties": Labels::COUNT_MAX,
        })),
        ("SetNodeLabelsRequest", "remove") => {
            Rule::said(json!({ "items": text(label_key()), "maxItems": Labels::COUNT_MAX }))
        }
        ("Spread", "keys") => Rule::said(
            json!({ "items": text(label_key()), "maxItems": SPREAD_KEYS_MAX, "uniqueItems": true }),
        ),
        (_, "lead") => Rule::said(text(format!("({}={})?", label_key(), label_value()))),
        _ => Rule::default(),
    }
}

fn limit(name: &str) -> Option<RangeInclusive<u64>> {
    GroupLimits::BOUNDS.iter().find(|(known, _)| *known == name).map(|(_, bounds)| bounds.clone())
}

/// Returns the constraints on a field of a request message.
pub(super) fn rule(message: &str, field: &str) -> Rule {
    let pattern = |pattern: String| json!({ "pattern": pattern });
    let number = |max: usize| u64::try_from(max).unwrap_or(u64::MAX);
    match (message, field) {
        ("CreateTenantRequest" | "ChangeTenantRequest" | "DeleteTenantRequest", "name") => {
            Rule::required().with(pattern(format!("^{}$", part())))
        }
        // An empty name selects all tenants.
        ("ListTenantsRequest", "name") | (_, "tenant") => Rule::said(pattern(format!("^({})?$", part()))),
        ("CreateTokenRequest", "name") => {
            Rule::required().with(json!({ "minLength": 1, "maxLength": TOKEN_NAME_BYTES_MAX }))
        }
        ("CreateConsumerRequest" | "AcknowledgeRequest" | "DeleteConsumerRequest", "name") => {
            Rule::required().with(consumer())
        }
        ("SearchGroupsRequest", "plugin") => {
            Rule::said(pattern(format!("^({0}/{0}(@{1})?)?$", part(), version())))
        }
        ("RecordBackupRequest", "scope") => Rule::said(pattern(format!("^({0}(/{0})?)?$", part()))),
        ("RecordBackupRequest", "archived_until_ms" | "overdue_after_ms") => {
            Rule::range(0..=BACKUP_TIME_MS_MAX)
        }
        ("ForkGroupRequest", "source") => rule("DeleteGroupRequest", "name"),
        ("ForkGroupRequest", "name") => rule("CreateGroupRequest", "name"),
        ("GetMetricsRequest", "names") => Rule::said(json!({ "maxItems": METRIC_NAMES_MAX })),
        ("GetGroupLogsRequest", "count") => Rule::range(0..=number(PAGE_SIZE_MAX)),
        ("AcknowledgeRequest", "cursor") => Rule::required().with(json!({ "minLength": 1 })),
        (_, "idempotency_key") => Rule::said(pattern(format!("^[ -~]{{0,{}}}$", IdempotencyKey::BYTES_MAX))),
        ("LimitMax", "name") => {
            let names: Vec<&str> = GroupLimits::BOUNDS.iter().map(|(name, _)| *name).collect();
            Rule::required().with(json!({ "enum": names }))
        }
        ("PlacementHistoryRequest", "group") => {
            Rule::said(pattern(format!("^({0}/{0}{RANGE}(~(0|[1-9][0-9]{{0,18}}))?)?$", part())))
        }
        (_, "group") => Rule::required().with(pattern(format!("^{0}/{0}{RANGE}$", part()))),
        ("CreateGroupRequest", "name") => Rule::required().with(pattern(format!("^{0}/{0}$", part()))),
        (_, "name") => {
            Rule::required().with(pattern(format!("^{0}/{0}{RANGE}(~(0|[1-9][0-9]{{0,18}}))?$", part())))
        }
        ("DeleteRetentionRequest", "retention_ms") => Rule::range(0..=DELETE_RETENTION_MS_MAX),
        (_, "plugin") => Rule::required().with(pattern(format!("^{0}/{0}@{1}$", part(), version()))),
        ("CreateTokenRequest", "role")
        | ("SetSecurityRequest", "step")
        | ("SetCheckpointsRequest", "checkpoints")
        | ("SetNodeUseRequest", "use")
        | ("ShardingOptions", "partitioning")
        | ("Ticket" | "KeepSessionRequest" | "CloseSessionRequest", "session") => Rule::required(),
        ("Ticket", "sequence") => Rule { is_required: true, ..Rule::range(1..=u64::MAX) },
        ("QueryRequest", "max_staleness_ms") => Rule::range(0..=validate::STALENESS_MS_MAX),
        ("CreateGroupRequest", "replicas" | "witnesses") => Rule::range(0..=number(validate::REPLICAS_MAX)),
        ("SetGroupPlacementRequest", "replicas") => Rule::range(1..=number(validate::REPLICAS_MAX)),
        ("CreateGroupRequest", "nodes" | "witness_nodes") => {
            Rule::range(1..=u64::MAX).with(json!({ "maxItems": validate::REPLICAS_MAX, "uniqueItems": true }))
        }
        (_, "page_size") | ("PlacementHistoryRequest", "count") => Rule::range(0..=number(PAGE_SIZE_MAX)),
        ("NodeStatusRequest" | "ListRangesRequest", "page_token") => {
            Rule::said(pattern("^[0-9]{0,19}$".to_owned()))
        }
        ("SetPriorityRequest", "priority") => Rule::range(0..=validate::PRIORITY_MAX.into()),
        (_, "accept_loss") => Rule::required().with(json!({ "const": true })),
        ("RecoverGroupRequest", "survivor_nodes") => {
            Rule::required().with(json!({ "minItems": 1, "uniqueItems": true }))
        }
        ("Quotas", "commands_per_second_max" | "fuel_per_second_max") => Rule::range(1..=u64::MAX),
        ("Quotas", "weight") => Rule::range((*WEIGHTS.start()).into()..=(*WEIGHTS.end()).into()),
        ("ShardingOptions", "ranges") => Rule::range(0..=number(RANGES_MAX)),
        ("ShardingPolicy", "split_millicores") => Rule::range(0..=SPLIT_MILLICORES_MAX),
        ("ShardingPolicy", "split_after_ms" | "merge_after_ms") => Rule::range(0..=RESHARDING_DELAY_MS_MAX),
        ("GroupLimits", name) => Rule { range: limit(name), ..Rule::default() },
        _ => placement_rule(message, field),
    }
}
