//! Checks the demo's observations against the guarantees that it demonstrates.

use crate::{
    Packages,
    facts::{Facts, GroupFacts},
    replicas,
};
use serde::Serialize;

/// The maximum number of package names listed for each kind of difference.
const NAMES_SHOWN: usize = 3;

/// The number of leading bytes of a digest that are shown.
const DIGEST_BYTES_SHOWN: usize = 6;

/// The result of checking one guarantee.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Check {
    /// A stable identifier for the check.
    pub name: &'static str,
    /// A human-readable statement of the guarantee.
    pub claim: &'static str,
    /// Whether the check passed.
    pub held: bool,
    /// A human-readable description of the observed values.
    pub detail: String,
}

/// Runs all checks, and returns their results in report order.
pub(crate) fn all(facts: &Facts) -> Vec<Check> {
    vec![
        all_answered(facts),
        counted(facts),
        stored(facts),
        failed_over(facts),
        equal(&facts.counter, "counter_replicas_equal", "the counter replicas are identical"),
        equal(&facts.kv, "kv_replicas_equal", "the kv replicas are identical"),
        same_alone(facts),
        leaders_seen(facts),
        kept_out(facts),
        moved(facts),
    ]
}

/// Checks that every command was acknowledged or has an unknown outcome, and that none was rejected or
/// trapped.
fn all_answered(facts: &Facts) -> Check {
    let (kv, counter) = (&facts.kv.counts, &facts.counter.counts);
    let packages = u64::try_from(facts.packages.len()).unwrap_or(u64::MAX);
    let sent = packages.saturating_add(facts.increments);
    let acknowledged = kv.acknowledged + counter.acknowledged;
    let refused = kv.rejected + kv.trapped + counter.rejected + counter.trapped;
    let unknown = kv.unknown + counter.unknown;
    Check {
        name: "all_commands_decided",
        claim: "every command is accounted for",
        held: refused == 0 && kv.decided() == packages && counter.decided() == facts.increments,
        detail: format!("{sent} sent: {acknowledged} acknowledged, {unknown} unknown, {refused} refused"),
    }
}

/// Checks that no acknowledged increment was lost, and that none was applied twice.
fn counted(facts: &Facts) -> Check {
    let counts = &facts.counter.counts;
    let (least, most) = (counts.acknowledged, counts.acknowledged + counts.unknown);
    let allowed = if least == most {
        format!("{least} acknowledged")
    } else {
        format!("{least} acknowledged, at most {most} including unknown outcomes")
    };
    Check {
        name: "nothing_lost_or_twice",
        claim: "nothing is lost or counted twice",
        held: (least..=most).contains(&facts.total),
        detail: format!("the counter is at {}; {allowed}", facts.total),
    }
}

/// Checks that the kv group holds exactly the packages of the input file.
fn stored(facts: &Facts) -> Check {
    let differences = differences(&facts.packages, &facts.pairs);
    let stored = facts.pairs.len();
    Check {
        name: "kv_holds_the_file",
        claim: "the stored data matches the input file",
        held: differences.is_none(),
        detail: match differences {
            None => format!("{stored} packages, none missing or extra"),
            Some(differences) => format!("of {stored} stored pairs: {differences}"),
        },
    }
}

/// Checks that commands were acknowledged after the leader was killed.
fn failed_over(facts: &Facts) -> Check {
    let node = facts.crash.node;
    let failover = facts.counter.counts.failover;
    Check {
        name: "failed_over",
        claim: "the cluster survived a leader crash",
        held: failover.is_some(),
        detail: match failover {
            Some(pause) => {
                format!("{:.2} s after node {node} was killed", pause.as_secs_f64())
            }
            None => format!("nothing was acknowledged after node {node} was killed"),
        },
    }
}

fn equal(group: &GroupFacts, name: &'static str, claim: &'static str) -> Check {
    let all = &group.settled.replicas;
    let held = replicas::equal(all);
    let detail = match all.first() {
        Some(one) if held => {
            format!("all {} at index {}, digest {}", all.len(), one.applied, start_of(&one.digest))
        }
        _ => {
            let each = all.iter().map(|replica| {
                format!("node {} at {} with {}", replica.node, replica.applied, start_of(&replica.digest))
            });
            format!("they differ: {}", each.collect::<Vec<_>>().join(", "))
        }
    };
    Check { name, claim, held, detail }
}

/// Checks that every replica, including the restarted one, returns the same answers to local queries.
fn same_alone(facts: &Facts) -> Check {
    let other = facts.alone.iter().find(|alone| alone.total != facts.total || alone.pairs != facts.pairs);
    Check {
        name: "same_answers_alone",
        claim: "every replica gives the same answers",
        held: other.is_none() && !facts.alone.is_empty(),
        detail: match other {
            None => format!("{} nodes, each queried directly", facts.alone.len()),
            Some(other) => {
                let pairs = differences(&facts.pairs, &other.pairs).unwrap_or_else(|| "the same".to_owned());
                format!(
                    "node {}, queried directly, is at {}, not {}; pairs: {pairs}",
                    other.node, other.total, facts.total
                )
            }
        },
    }
}

/// Checks that the plugin recorded the killed leader's term and a later one, in order, ending with the
/// current term.
fn leaders_seen(facts: &Facts) -> Check {
    let settled = &facts.counter.settled;
    let terms: Vec<u64> = settled.leaders.iter().map(|leader| leader.term).collect();
    let killed = facts.crash.term;
    let held = terms.is_sorted_by(|one, next| one < next)
        && terms.contains(&killed)
        && terms.last().is_some_and(|last| *last > killed)
        && settled.leader_is_noted();
    let terms = terms.iter().map(u64::to_string).collect::<Vec<_>>().join(", ");
    Check {
        name: "plugin_saw_the_leaders",
        claim: "the plugin observed the leader changes",
        held,
        detail: format!("terms {terms}; the leader of term {killed} was killed"),
    }
}

/// Checks that another tenant's token can neither list the groups nor increment the counter.
fn kept_out(facts: &Facts) -> Check {
    let neighbour = &facts.neighbour;
    let groups = neighbour.groups;
    Check {
        name: "tenants_kept_apart",
        claim: "tenants are isolated",
        held: neighbour.is_kept_out(),
        detail: match &neighbour.refused {
            Some(why) => format!("the other tenant sees {groups} groups, and its command failed with {why}"),
            None => format!("the other tenant sees {groups} groups, and its command succeeded"),
        },
    }
}

/// Checks that the cluster kept its state and accepts commands after every node changed its address.
fn moved(facts: &Facts) -> Check {
    let (expected, found) = (facts.total + 1, facts.moved.total);
    let pause = facts.moved.pause.as_secs_f64();
    Check {
        name: "served_after_moving",
        claim: "all nodes survived an address change",
        held: found == expected,
        detail: format!(
            "{pause:.2} s after the restart, one more command left the counter at {found} (was {})",
            facts.total
        ),
    }
}

/// Describes the missing, unexpected and different packages, or returns `None` if the two sets are equal.
fn differences(expected: &Packages, found: &Packages) -> Option<String> {
    let missing = expected.keys().filter(|name| !found.contains_key(*name));
    let more = found.keys().filter(|name| !expected.contains_key(*name));
    let other =
        expected.iter().filter(|(name, versions)| found.get(*name).is_some_and(|found| found != *versions));
    let told: Vec<String> = [
        some_names("missing", &missing.collect::<Vec<_>>()),
        some_names("unexpected", &more.collect::<Vec<_>>()),
        some_names("different", &other.map(|(name, _)| name).collect::<Vec<_>>()),
    ]
    .into_iter()
    .flatten()
    .collect();
    if told.is_empty() { None } else { Some(told.join("; ")) }
}

fn some_names(what: &str, names: &[&String]) -> Option<String> {
    let shown = names.iter().take(NAMES_SHOWN).map(|name| name.as_str()).collect::<Vec<_>>().join(", ");
    let more = if names.len() > NAMES_SHOWN { ", ..." } else { "" };
    (!names.is_empty()).then(|| format!("{} {what} ({shown}{more})", names.len()))
}

fn start_of(digest: &[u8]) -> String {
    digest.iter().take(DIGEST_BYTES_SHOWN).map(|byte| format!("{byte:02x}")).collect()
}
