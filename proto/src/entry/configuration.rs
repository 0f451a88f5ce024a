//! Defines a group's membership configuration, and its protobuf encoding.

use super::EntryError;
use crate::log::v1 as wire;
use quorate_types::{Member, MemberRole, NodeId, ReplicaId};
use std::collections::BTreeMap;

/// A group's membership. During a membership change the configuration is joint: every decision needs both a
/// majority of the voters in `members` and a majority of `outgoing`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Configuration {
    /// The members, ordered by replica ID.
    pub members: Vec<Member>,
    /// The voters of the outgoing configuration; empty except during joint consensus.
    pub outgoing: Vec<Member>,
    /// The leader priorities. The live voter with the highest priority should lead, and a voter with priority
    /// 0 leads only as a last resort. Members that are not listed have
    /// [`DEFAULT_PRIORITY`](Self::DEFAULT_PRIORITY).
    pub priorities: BTreeMap<ReplicaId, u32>,
    /// The node and priority of a broken replica that was removed, until its replacement is added.
    pub reserved_priority: Option<(NodeId, u32)>,
    /// The number of times that the group has been recovered from quorum loss.
    pub epoch: u64,
}

impl Configuration {
    /// The priority of a member that has no explicit priority.
    pub const DEFAULT_PRIORITY: u32 = 100;

    /// Creates a non-joint configuration with these members.
    #[must_use]
    pub fn new(mut members: Vec<Member>) -> Self {
        members.sort_by_key(|member| member.replica);
        Self { members, ..Self::default() }
    }

    /// Returns whether the group is in joint consensus, that is, in the middle of a membership change.
    #[must_use]
    pub fn is_joint(&self) -> bool {
        !self.outgoing.is_empty()
    }

    /// Returns the member with this replica ID, from either the incoming or the outgoing configuration.
    #[must_use]
    pub fn member(&self, replica: ReplicaId) -> Option<&Member> {
        self.members.iter().chain(&self.outgoing).find(|member| member.replica == replica)
    }

    /// Returns the replica's leader priority. A witness has priority 0, because it never leads.
    #[must_use]
    pub fn priority(&self, replica: ReplicaId) -> u32 {
        if self.is_witness(replica) {
            return 0;
        }
        self.priorities.get(&replica).copied().unwrap_or(Self::DEFAULT_PRIORITY)
    }

    /// Returns whether the replica is a witness: a member that stores no commands and no state.
    #[must_use]
    pub fn is_witness(&self, replica: ReplicaId) -> bool {
        self.member(replica).is_some_and(|member| member.role.is_witness())
    }

    /// Returns the highest priority among the voters, which is that of the preferred leader.
    #[must_use]
    pub fn highest_priority(&self) -> u32 {
        self.voters().map(|voter| self.priority(voter)).max().unwrap_or(Self::DEFAULT_PRIORITY)
    }

    /// Returns the voters of the incoming configuration, including witnesses.
    pub fn voters(&self) -> impl Iterator<Item = ReplicaId> {
        self.members.iter().filter(|member| member.role.is_voting()).map(|member| member.replica)
    }

    /// Returns whether the incoming configuration has a voter on `node`.
    #[must_use]
    pub fn has_voter_on(&self, node: NodeId) -> bool {
        self.members.iter().any(|member| member.node == node && member.role.is_voting())
    }
}

impl From<&Configuration> for wire::Configuration {
    fn from(configuration: &Configuration) -> Self {
        let member = |member: &Member| {
            // Encode the configured priority, even for a witness, whose effective priority is always 0.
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
        let decode_members = |members: Vec<wire::Member>| -> Result<Vec<Member>, EntryError> {
            members.into_iter().map(Member::try_from).collect()
        };
        let wire_members = message.members.iter();
        let priorities =
            wire_members.filter_map(|member| Some((ReplicaId(member.replica), member.priority?))).collect();
        let epoch = message.epoch;
        let reserved_priority =
            message.reserved_priority.map(|reserved| (NodeId(reserved.node), reserved.priority));
        Ok(Self {
            members: decode_members(message.members)?,
            outgoing: decode_members(message.outgoing)?,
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
