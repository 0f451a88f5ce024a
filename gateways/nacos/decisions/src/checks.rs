//! Decides which persistent instances may be checked, and what the results mean. Any client can register any address, so
//! only the configured networks are checked.

use crate::network::Network;
use nacos_rules::clusters::Checker;
use nacos_rules::naming::{Address, Instance, ServiceName, ServiceView};
use std::net::{IpAddr, SocketAddr};

/// The number of consecutive successful or failed checks that changes an instance's health. A refusal
/// makes it unhealthy immediately.
const STREAK_THRESHOLD: u32 = 3;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CheckResult {
    Passed,
    /// Nothing listens on the port, or the instance reports an error.
    Refused,
    /// A failure that may be transient.
    Unreachable,
}

/// Identifies an instance by its service and address.
pub type CheckTarget = (ServiceName, Address);

/// A check that is due.
pub struct Check<'view> {
    pub target: CheckTarget,
    /// The instance's health before the check.
    pub is_healthy: bool,
    pub address: SocketAddr,
    pub checker: &'view Checker,
}

/// Counts the consecutive equal results of an instance's latest checks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Streak {
    passed: u32,
    unreachable: u32,
}

impl Streak {
    /// Records a result, and returns the instance's new health if it changes.
    pub fn record(&mut self, result: CheckResult, is_healthy: bool) -> Option<bool> {
        *self = match result {
            CheckResult::Passed => Self { passed: self.passed + 1, unreachable: 0 },
            CheckResult::Refused => Self::default(),
            CheckResult::Unreachable => Self { passed: 0, unreachable: self.unreachable + 1 },
        };
        let fails = result == CheckResult::Refused || self.unreachable >= STREAK_THRESHOLD;
        match is_healthy {
            true if fails => Some(false),
            false if self.passed >= STREAK_THRESHOLD => Some(true),
            _ => None,
        }
    }
}

/// Returns an instance's check, if it has one and its IP address is within `networks`. Host names are never
/// resolved.
#[must_use]
pub fn permitted_check<'view>(
    view: &'view ServiceView,
    instance: &Instance,
    networks: &[Network],
) -> Option<Check<'view>> {
    // Spring Cloud Alibaba puts an IPv6 address in brackets.
    let ip: IpAddr = instance.ip.trim_matches(['[', ']']).parse().ok()?;
    let (checker, port) = view.health_check(instance);
    (*checker != Checker::None && networks.iter().any(|network| network.contains(ip.to_canonical()))).then(
        || Check {
            target: (view.service.clone(), instance.address()),
            is_healthy: instance.healthy,
            address: SocketAddr::new(ip, port),
            checker,
        },
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn health_changes_after_one_refused_connection_or_three_consecutive_other_results() {
        let mut streak = Streak::default();
        assert_eq!(streak.record(CheckResult::Unreachable, true), None);
        assert_eq!(streak.record(CheckResult::Unreachable, true), None);
        assert_eq!(streak.record(CheckResult::Unreachable, true), Some(false));
        assert_eq!(streak.record(CheckResult::Passed, false), None);
        assert_eq!(streak.record(CheckResult::Passed, false), None);
        assert_eq!(streak.record(CheckResult::Passed, false), Some(true));
        assert_eq!(streak.record(CheckResult::Refused, true), Some(false));
        assert_eq!(streak.record(CheckResult::Passed, false), None, "the streak starts over");
    }

    #[test]
    fn only_ip_addresses_in_configured_networks_are_checked() {
        let view = serde_json::json!({
            "service": { "name": "s" }, "exists": true, "persistent": true, "changed_ms": 0, "instances": [],
            "clusters": { "off": { "checker": "none" }, "admin": { "check_port": 81 } },
        });
        let view: ServiceView = serde_json::from_value(view).expect("a view");
        let port = |ip: &str, cluster: &str, network: &str| {
            let instance = Instance { cluster: cluster.to_owned(), ..Instance::new(ip, 80) };
            permitted_check(&view, &instance, network.parse().ok().as_slice())
                .map(|check| check.address.port())
        };
        let ports = ["DEFAULT", "admin", "off"].map(|cluster| port("127.0.0.1", cluster, "127.0.0.0/8"));
        assert_eq!(ports, [Some(80), Some(81), None]);
        for other in ["10.0.0.1", "localhost", "::1"] {
            assert_eq!(port(other, "admin", "127.0.0.0/8"), None, "{other}");
        }
        assert_eq!(port("[fd00::1]", "DEFAULT", "fd00::/8"), Some(80));
        assert_eq!(port("::ffff:127.0.0.1", "DEFAULT", "::/0"), None);
        assert_eq!(port("127.0.0.1", "DEFAULT", ""), None);
    }
}
