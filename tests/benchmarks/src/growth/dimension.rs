//! What grows.

use quorate_charts::Unit;

/// States that a group has beforehand, in bytes. The last is measured only when it is asked for.
const STATES: [u64; 4] = [10_000_000, 100_000_000, 1_000_000_000, 10_000_000_000];
/// What everything has that does not grow.
const STEADY: Setting = Setting { nodes: 3, callers: 100, groups: 1, value_bytes: 250, state_bytes: 0 };

/// A cluster and its load.
#[derive(Clone, Copy)]
pub(super) struct Setting {
    /// Each holds a replica of every group.
    pub(super) nodes: u64,
    /// Each of them waits for its answer before it goes on.
    pub(super) callers: usize,
    /// They share the callers.
    pub(super) groups: usize,
    /// The size of a value.
    pub(super) value_bytes: usize,
    /// What the first group holds beforehand.
    pub(super) state_bytes: u64,
}

/// One thing that grows while the others stay.
pub(super) struct Dimension {
    pub(super) title: String,
    pub(super) unit: Unit,
    /// How much of it a setting has.
    pub(super) of: fn(&Setting) -> f64,
    /// Each has ten times as much of it as the one before.
    pub(super) settings: Vec<Setting>,
}

impl Dimension {
    /// How much of it a setting has, for people.
    pub(super) fn written(&self, setting: &Setting) -> String {
        self.unit.write((self.of)(setting))
    }
}

/// Up to the largest state, on so many nodes.
pub(super) fn largest_state(nodes: u64) -> Dimension {
    let title = if nodes == 1 { "State size, one node".into() } else { format!("State size, {nodes} nodes") };
    states(title, &STATES, nodes)
}

fn states(title: String, states: &[u64], nodes: u64) -> Dimension {
    let settings = states.iter().map(|state_bytes| Setting { nodes, state_bytes: *state_bytes, ..STEADY });
    Dimension {
        title,
        unit: Unit::Bytes,
        of: |setting| setting.state_bytes as f64,
        settings: settings.collect(),
    }
}

/// Those that are always measured.
pub(super) fn usual() -> [Dimension; 5] {
    [
        Dimension {
            title: "Callers".into(),
            unit: Unit::Pieces,
            of: |setting| setting.callers as f64,
            settings: [1, 10, 100, 1_000].map(|callers| Setting { callers, ..STEADY }).to_vec(),
        },
        Dimension {
            title: "Groups, one caller each".into(),
            unit: Unit::Pieces,
            of: |setting| setting.groups as f64,
            settings: [1, 10, 100, 1_000]
                .map(|groups| Setting { callers: groups, groups, ..STEADY })
                .to_vec(),
        },
        Dimension {
            title: "Groups, 1,000 callers".into(),
            unit: Unit::Pieces,
            of: |setting| setting.groups as f64,
            // So many callers keep all groups busy. Each group has a tenth of them at every step.
            settings: [1, 10, 100, 1_000].map(|groups| Setting { callers: 1_000, groups, ..STEADY }).to_vec(),
        },
        Dimension {
            title: "Value size".into(),
            unit: Unit::Bytes,
            of: |setting| setting.value_bytes as f64,
            settings: [25, 250, 2_500, 25_000, 250_000]
                .map(|value_bytes| Setting { value_bytes, ..STEADY })
                .to_vec(),
        },
        states("State size".into(), &STATES[..STATES.len() - 1], STEADY.nodes),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_thing_grows_tenfold_while_the_others_stay_but_callers_that_come_with_their_groups() {
        let sizes = |setting: &Setting| {
            [
                setting.callers as f64,
                setting.groups as f64,
                setting.value_bytes as f64,
                setting.state_bytes as f64,
            ]
        };
        let times = [[10, 1, 1, 1], [10, 10, 1, 1], [1, 10, 1, 1], [1, 1, 10, 1], [1, 1, 1, 10]];
        for (dimension, times) in usual().iter().zip(times) {
            for pair in dimension.settings.windows(2) {
                assert_eq!((dimension.of)(&pair[1]), (dimension.of)(&pair[0]) * 10.0, "{}", dimension.title);
                for ((before, after), times) in sizes(&pair[0]).into_iter().zip(sizes(&pair[1])).zip(times) {
                    assert_eq!(after, before * f64::from(times), "{}", dimension.title);
                }
            }
        }
    }
}
