//! Clusters under load while nodes, quorums and clocks fail.

mod churn;
mod clocks;
mod kills;
mod leader_loss;
mod lost_quorum;
mod mixed;
