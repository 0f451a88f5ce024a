//! The members of a group.

use super::EntryError;
use crate::log::v1 as wire;
use quorate_types::{Member, MemberRole, NodeId, ReplicaId};
use std::collections::BTreeMap;

/// The members of a group. While a change is under way the configuration is joint: both the voters among
/// `members` and the `outgoing` ones must agree to everything.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Configuration {
    /// The members, in the order of their replicas.
    pub members: Vec<Member>,
    /// The voters of the configuration that is being left; empty unless this one is joint.
    pub outgoing: Vec<Member>,
    /// The priorities by which voters lead: the one with the highest that lives should, and one with 0 never.
    /// Members that are not named here have [`DEFAULT_PRIORITY`](Self::DEFAULT_PRIORITY).
    pub priorities: BTreeMap<ReplicaId, u32>,
    /// The node and priority of a broken replica that was removed, until its replacement is added.
    pub reserved_priority: Option<(NodeId, u32)>,
    /// The number of times that the group has been recovered after it had lost a majority of its voters.
    pub epoch: u64,
}

impl Configuration {
    /// The priority of a member whose own is not said.
    pub const DEFAULT_PRIORITY: u32 = 100;

    /// A configuration of these members that is not joint.
    #[must_use]
    pub fn new(mut members: Vec<Member>) -> Self {
        members.sort_by_key(|member| member.replica);
        Self { members, ..Self::default() }
    }

    /// Whether a change is under way.
    #[must_use]
    pub fn is_joint(&self) -> bool {
        !self.outgoing.is_empty()
    }

    /// The member that is this replica, also when it is only in the configuration that is being left.
    #[must_use]
    pub fn member(&self, replica: ReplicaId) -> Option<&Member> {
        self.members.iter().chain(&self.outgoing).find(|member| member.replica == replica)
    }

    /// How much the group prefers this replica as its leader. A witness never leads.
    #[must_use]
    pub fn priority(&self, replica: ReplicaId) -> u32 {
        if self.is_witness(replica) {
            return 0;
        }
        self.priorities.get(&replica).copied().unwrap_or(Self::DEFAULT_PRIORITY)
    }

    /// Whether this replica is a member that holds no commands and no state.
    #[must_use]
    pub fn is_witness(&self, replica: ReplicaId) -> bool {
        self.member(replica).is_some_and(|member| member.role.is_witness())
    }

    /// The priority of the voter that should lead.
    #[must_use]
    pub fn highest_priority(&self) -> u32 {
        self.voters().map(|voter| self.priority(voter)).max().unwrap_or(Self::DEFAULT_PRIORITY)
    }

    /// The replicas that vote, of the incoming configuration, witnesses among them.
    pub fn voters(&self) -> impl Iterator<Item = ReplicaId> {
        self.members.iter().filter(|member| member.role.votes()).map(|member| member.replica)
    }

    /// Whether one of them is on this node.
    #[must_use]
    pub fn has_voter_on(&self, node: NodeId) -> bool {
        self.members.iter().any(|member| member.node == node && member.role.votes())
    }
}

impl From<&Configuration> for wire::Configuration {
    fn from(configuration: &Configuration) -> Self {
        let member = |member: &Member| {
            // What is said of it, also of a witness, whose priority is 0 whatever is said.
            let priority = configuration.priorities.get(&member.replica).copied();
            let priority = priority.unwrap_or(Configuration::DEFAULT_PRIORITY);
            let priority = (priority != Configuration::DEFAULT_PRIORITY).then_some(priority);
            wire::Member { priority, ..member.into() }
        };
        Self {
            members: configuration.members.iter().map(member).collect(),
            outgoing: configuration.outgoing.iter().map(Into::into).collect(),
            epoch: configuration.epoch,
            reserved_priority: configuration
                .reserved_priority
                .map(|(node, priority)| wire::ReservedPriority { node: node.0, priority }),
        }
    }
}

impl TryFrom<wire::Configuration> for Configuration {
    type Error = EntryError;

    fn try_from(message: wire::Configuration) -> Result<Self, EntryError> {
        let read = |members: Vec<wire::Member>| -> Result<Vec<Member>, EntryError> {
            members.into_iter().map(Member::try_from).collect()
        };
        let of_members = message.members.iter();
        let priorities =
            of_members.filter_map(|member| Some((ReplicaId(member.replica), member.priority?))).collect();
        let epoch = message.epoch;
        let reserved_priority =
            message.reserved_priority.map(|reserved| (NodeId(reserved.node), reserved.priority));
        Ok(Self {
            members: read(message.members)?,
            outgoing: read(message.outgoing)?,
            priorities,
            reserved_priority,
            epoch,
        })
    }
}

impl From<&Member> for wire::Member {
    fn from(member: &Member) -> Self {
        let role = match member.role {
            MemberRole::Voter => wire::MemberRole::Voter,
            MemberRole::Learner => wire::MemberRole::Learner,
            MemberRole::Witness => wire::MemberRole::Witness,
            MemberRole::WitnessLearner => wire::MemberRole::WitnessLearner,
        };
        Self { replica: member.replica.0, node: member.node.0, role: role.into(), priority: None }
    }
}

impl TryFrom<wire::Member> for Member {
    type Error = EntryError;

    fn try_from(message: wire::Member) -> Result<Self, EntryError> {
        let role = match message.role() {
            wire::MemberRole::Voter => MemberRole::Voter,
            wire::MemberRole::Learner => MemberRole::Learner,
            wire::MemberRole::Witness => MemberRole::Witness,
            wire::MemberRole::WitnessLearner => MemberRole::WitnessLearner,
            wire::MemberRole::Unspecified => {
                return Err(EntryError::Damaged {
                    cause: format!("replica {} has an unknown role", message.replica),
                });
            }
        };
        Ok(Self { replica: ReplicaId(message.replica), node: NodeId(message.node), role })
    }
}
