//! The options that shard a group, and that control automatic splits and merges.

use clap::Args;
use quorate_command::{failure::Failure, limits::parse_size};
use quorate_proto::v1::{Partitioning, ShardingOptions, ShardingPolicy};

/// The sharding options of `quorate group create`.
#[derive(Args, Debug)]
pub(crate) struct ShardingArguments {
    /// Shard the group by key order, which allows scans across ranges.
    #[arg(long, conflicts_with = "hashed")]
    ordered: bool,
    /// With --ordered: the keys at which further ranges start, such as g,p.
    #[arg(long, value_name = "KEY", value_delimiter = ',', requires = "ordered", conflicts_with = "hashed")]
    split_at: Vec<String>,
    /// Shard the group by the hash of the key, starting with this many ranges.
    #[arg(long, value_name = "RANGES", value_parser = clap::value_parser!(u32).range(1..))]
    hashed: Option<u32>,
    #[command(flatten)]
    policy: PolicyArguments,
}

impl ShardingArguments {
    /// Returns the sharding options for the request, or `None` for an unsharded group.
    pub(super) fn options(self) -> Result<Option<ShardingOptions>, Failure> {
        let policy = self.policy.message();
        let partitioning = match self.hashed {
            Some(_) => Partitioning::Hashed,
            None if self.ordered => Partitioning::Ordered,
            None if policy == ShardingPolicy::default() => return Ok(None),
            None => {
                return Err(Failure::usage("split and merge options need a sharded group")
                    .remedy("add --ordered or --hashed RANGES"));
            }
        };
        Ok(Some(ShardingOptions {
            partitioning: partitioning.into(),
            split_at: self.split_at.into_iter().map(Into::into).collect(),
            ranges: self.hashed.unwrap_or_default(),
            policy: Some(policy),
        }))
    }
}

#[derive(Args, Debug)]
pub(crate) struct PolicyArguments {
    /// Split and merge ranges only on request.
    #[arg(long)]
    fixed: bool,
    /// Split a range above this size. 0 selects the default: 1GiB, or a quarter of a memory machine's limit.
    #[arg(long, value_name = "SIZE", value_parser = parse_size)]
    split_size: Option<u64>,
    /// Split a range above this load, in thousandths of a CPU core. 0 selects the default: 500.
    #[arg(long, value_name = "MILLICORES")]
    split_load: Option<u64>,
    /// How long the load must stay above --split-load. 0s selects the default: 1min.
    #[arg(long, value_name = "TIME", value_parser = parse_ms)]
    split_after: Option<u64>,
    /// Merge adjacent ranges that together stay below a quarter of both thresholds for this long. 0s selects the
    /// default: 1h.
    #[arg(long, value_name = "TIME", value_parser = parse_ms)]
    merge_after: Option<u64>,
}

impl PolicyArguments {
    pub(super) fn message(&self) -> ShardingPolicy {
        ShardingPolicy {
            fixed: self.fixed.then_some(true),
            split_bytes: self.split_size,
            split_millicores: self.split_load,
            split_after_ms: self.split_after,
            merge_after_ms: self.merge_after,
        }
    }
}

/// Parses a duration into milliseconds. Rounds up, because 0 selects the default.
fn parse_ms(text: &str) -> Result<u64, String> {
    let time = humantime::parse_duration(text).map_err(|error| error.to_string())?;
    u64::try_from(time.as_nanos().div_ceil(1_000_000)).map_err(|_| "the time is too long".to_owned())
}
