//! The quantities that replica moves balance.

use std::ops::{AddAssign, Index, SubAssign};

/// The smallest difference in stored bytes between two nodes that justifies a move.
const BYTES_GAP_MIN: u64 = 64 << 20;
/// The smallest difference in load between two nodes that justifies a move, in microseconds per second.
const LOAD_GAP_MIN: u64 = 50_000;
/// Load fluctuates, so its tolerance is this multiple of the configured one.
const LOAD_TOLERANCE_FACTOR: u64 = 2;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Measure {
    Bytes,
    Count,
    Load,
}

impl Measure {
    /// All measures, in order of precedence.
    pub(crate) const ALL: [Self; 3] = [Self::Bytes, Self::Count, Self::Load];

    fn gap_min(self) -> u64 {
        match self {
            Self::Bytes => BYTES_GAP_MIN,
            Self::Count => 1,
            Self::Load => LOAD_GAP_MIN,
        }
    }

    /// Returns how far a node may be below a node that holds `higher` and still count as balanced. The
    /// tolerance is a percentage of the lower node's amount.
    pub(crate) fn margin(self, higher: u64, tolerance_percent: u32) -> u64 {
        let percent =
            u64::from(tolerance_percent) * if self == Self::Load { LOAD_TOLERANCE_FACTOR } else { 1 };
        (higher.saturating_mul(percent) / (100 + percent)).max(self.gap_min())
    }
}

/// An amount of each [`Measure`].
#[derive(Clone, Copy, Default)]
pub(crate) struct Amounts([u64; 3]);

impl Amounts {
    pub(crate) fn for_replica(bytes: u64, load: u64) -> Self {
        Self([bytes, 1, load])
    }
}

impl Index<Measure> for Amounts {
    type Output = u64;

    fn index(&self, measure: Measure) -> &u64 {
        &self.0[measure as usize]
    }
}

impl AddAssign for Amounts {
    fn add_assign(&mut self, other: Self) {
        self.0 = Measure::ALL.map(|measure| self[measure].saturating_add(other[measure]));
    }
}

impl SubAssign for Amounts {
    fn sub_assign(&mut self, other: Self) {
        self.0 = Measure::ALL.map(|measure| self[measure].saturating_sub(other[measure]));
    }
}

/// Makes the measures comparable, by expressing each in units of the difference that is tolerated for an
/// average node. Moves do not change the scale.
#[derive(Default)]
pub(crate) struct Scale([f64; 3]);

impl Scale {
    /// Only the ratios between the measures matter, so the scale need not follow the configured tolerance.
    const TOLERANCE_PERCENT: u64 = 10;

    pub(super) fn new(total: Amounts, nodes: usize) -> Self {
        Self(Measure::ALL.map(|measure| {
            let mean = total[measure] as f64 / nodes.max(1) as f64;
            let factor = if measure == Measure::Load { LOAD_TOLERANCE_FACTOR } else { 1 };
            let unit =
                (mean * (Self::TOLERANCE_PERCENT * factor) as f64 / 100.0).max(measure.gap_min() as f64);
            1.0 / (unit * unit)
        }))
    }

    /// Returns the dot product of the scaled amounts.
    pub(crate) fn dot_product(&self, left: Amounts, right: Amounts) -> f64 {
        (0..self.0.len()).map(|index| self.0[index] * left.0[index] as f64 * right.0[index] as f64).sum()
    }

    /// Returns the benefit of moving `weight` between two nodes: half of the reduction in the sum of the
    /// squares of all nodes' scaled amounts.
    pub(crate) fn gain(&self, weight: Amounts, mut from: Amounts, to: Amounts) -> f64 {
        from -= weight;
        self.dot_product(weight, from) - self.dot_product(weight, to)
    }
}
