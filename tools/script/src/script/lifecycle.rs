//! Parses the lifecycle events of `tell` steps.

use quorate_replica::ports::LifecycleEvent;
use quorate_types::{Member, MemberRole, NodeId, ReplicaId};

/// Parses a lifecycle event such as `leader-start 6`.
pub(super) fn parse_event(line: &str) -> Option<LifecycleEvent> {
    if let Some(message) = line.strip_prefix("error ") {
        return Some(LifecycleEvent::Error { message: message.to_owned() });
    }
    let words: Vec<&str> = line.split_ascii_whitespace().collect();
    let number = |word: &str| word.parse::<u64>().ok();
    Some(match words.as_slice() {
        ["leader-start", term] => LifecycleEvent::LeaderStart { term: number(term)? },
        ["leader-stop", term] => LifecycleEvent::LeaderStop { term: number(term)? },
        ["start-following", leader, term] => {
            LifecycleEvent::StartFollowing { leader: ReplicaId(number(leader)?), term: number(term)? }
        }
        ["stop-following", leader, term] => {
            LifecycleEvent::StopFollowing { leader: ReplicaId(number(leader)?), term: number(term)? }
        }
        ["configuration-committed", index, members @ ..] => {
            LifecycleEvent::ConfigurationCommitted { index: number(index)?, members: parse_members(members)? }
        }
        ["shutdown"] => LifecycleEvent::Shutdown,
        _ => return None,
    })
}

/// Parses a member list such as `voters 1 2 learners 3`. Each member's node ID equals its replica ID.
fn parse_members(words: &[&str]) -> Option<Vec<Member>> {
    let mut role = None;
    let mut members = Vec::new();
    for word in words {
        match *word {
            "voters" => role = Some(MemberRole::Voter),
            "learners" => role = Some(MemberRole::Learner),
            word => {
                let id = word.parse().ok()?;
                members.push(Member { replica: ReplicaId(id), node: NodeId(id), role: role? });
            }
        }
    }
    Some(members)
}
