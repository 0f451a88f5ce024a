//! Defines the parameters that the growth benchmark scales, and their values.

use quorate_charts::Unit;

/// The initial state sizes, in bytes. The last is measured only on request.
const STATE_SIZES: [u64; 4] = [10_000_000, 100_000_000, 1_000_000_000, 10_000_000_000];
/// The default value of each parameter, used while another parameter is being scaled.
const BASE_SETTING: Setting = Setting { nodes: 3, callers: 100, groups: 1, value_bytes: 250, state_bytes: 0 };

/// The cluster size and workload of one measurement.
#[derive(Clone, Copy)]
pub(super) struct Setting {
    /// The number of nodes. Each holds a replica of every group.
    pub(super) nodes: u64,
    /// The number of concurrent callers. Each waits for a reply before its next command.
    pub(super) callers: usize,
    /// The number of groups, among which the callers are divided.
    pub(super) groups: usize,
    pub(super) value_bytes: usize,
    /// The size to which the first group's state is filled before the measurement.
    pub(super) state_bytes: u64,
}

/// A parameter that is scaled while the others stay fixed.
pub(super) struct Dimension {
    pub(super) title: String,
    pub(super) unit: Unit,
    /// Returns the parameter's value in a setting.
    pub(super) value_of: fn(&Setting) -> f64,
    /// The settings to measure. The parameter grows tenfold from each to the next.
    pub(super) settings: Vec<Setting>,
}

impl Dimension {
    /// Formats the parameter's value in `setting`, with its unit.
    pub(super) fn format_value(&self, setting: &Setting) -> String {
        self.unit.format((self.value_of)(setting))
    }
}

/// Returns the benchmark dimension that scales the state size up to and including the optional largest size,
/// on `nodes` nodes.
pub(super) fn largest_state(nodes: u64) -> Dimension {
    let title = if nodes == 1 { "State size, one node".into() } else { format!("State size, {nodes} nodes") };
    state_size_dimension(title, &STATE_SIZES, nodes)
}

fn state_size_dimension(title: String, sizes: &[u64], nodes: u64) -> Dimension {
    let settings =
        sizes.iter().map(|state_bytes| Setting { nodes, state_bytes: *state_bytes, ..BASE_SETTING });
    Dimension {
        title,
        unit: Unit::Bytes,
        value_of: |setting| setting.state_bytes as f64,
        settings: settings.collect(),
    }
}

/// Returns the dimensions that are always measured.
pub(super) fn defaults() -> [Dimension; 5] {
    [
        Dimension {
            title: "Callers".into(),
            unit: Unit::Count,
            value_of: |setting| setting.callers as f64,
            settings: [1, 10, 100, 1_000].map(|callers| Setting { callers, ..BASE_SETTING }).to_vec(),
        },
        Dimension {
            title: "Groups, one caller each".into(),
            unit: Unit::Count,
            value_of: |setting| setting.groups as f64,
            settings: [1, 10, 100, 1_000]
                .map(|groups| Setting { callers: groups, groups, ..BASE_SETTING })
                .to_vec(),
        },
        Dimension {
            title: "Groups, 1,000 callers".into(),
            unit: Unit::Count,
            value_of: |setting| setting.groups as f64,
            // 1,000 callers keep all groups busy. At each step, the callers per group drop to a tenth.
            settings: [1, 10, 100, 1_000]
                .map(|groups| Setting { callers: 1_000, groups, ..BASE_SETTING })
                .to_vec(),
        },
        Dimension {
            title: "Value size".into(),
            unit: Unit::Bytes,
            value_of: |setting| setting.value_bytes as f64,
            settings: [25, 250, 2_500, 25_000, 250_000]
                .map(|value_bytes| Setting { value_bytes, ..BASE_SETTING })
                .to_vec(),
        },
        state_size_dimension("State size".into(), &STATE_SIZES[..STATE_SIZES.len() - 1], BASE_SETTING.nodes),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_step_of_growth_dimension_multiplies_only_its_own_parameters_by_ten() {
        let sizes = |setting: &Setting| {
            [
                setting.callers as f64,
                setting.groups as f64,
                setting.value_bytes as f64,
                setting.state_bytes as f64,
            ]
        };
        let factors = [[10, 1, 1, 1], [10, 10, 1, 1], [1, 10, 1, 1], [1, 1, 10, 1], [1, 1, 1, 10]];
        for (dimension, factors) in defaults().iter().zip(factors) {
            for pair in dimension.settings.windows(2) {
                assert_eq!(
                    (dimension.value_of)(&pair[1]),
                    (dimension.value_of)(&pair[0]) * 10.0,
                    "{}",
                    dimension.title
                );
                for ((before, after), factors) in
                    sizes(&pair[0]).into_iter().zip(sizes(&pair[1])).zip(factors)
                {
                    assert_eq!(after, before * f64::from(factors), "{}", dimension.title);
                }
            }
        }
    }
}
