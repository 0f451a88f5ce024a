//! The identity of a group, as its plugin instances see it.

use quorate_types::{GroupId, GroupName};

/// The group in which an instance runs. It is the same on every replica.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupInfo {
    /// The group's ID, which is unique in the cluster and never reused.
    pub id: GroupId,
    pub name: GroupName,
}
