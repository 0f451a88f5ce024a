//! Nodes under systemd, in Kubernetes and behind a load balancer.

mod kubernetes;
mod load_balancer;
mod systemd;
