//! Tests of moving slices after `timers_max` was lowered.

use super::*;
use crate::Order;
use quorate_types::SettingsEdit;

/// Returns a source with a deadline for the key `z`, and an empty target. Neither may have a timer.
fn pair_with_lowered_limit(kind: MachineKind) -> (Range, Range) {
    let (mut source, mut target) = Range::pair(kind);
    source.submit("z", Command::new("arm 500"));
    source.limit_timers(1, 0);
    target.limit_timers(1, 0);
    (source, target)
}

impl Range {
    fn limit_timers(&mut self, number: u64, max: u64) {
        let edit = SettingsEdit::new(None, [("timers_max", max)]).unwrap();
        self.0
            .append(EntryBody::Order { time_ms: NOW_MS, order: Order::Reconfigure { number, edit } })
            .unwrap();
        assert_eq!(self.0.replica.limits().timers_max, max);
    }
}

#[test]
fn timers_above_a_lowered_limit_move_from_level_18_on() {
    for kind in KINDS {
        for (may_empty, relaxes_timers) in [(false, true), (true, true), (false, false), (true, false)] {
            let (mut source, mut target) = pair_with_lowered_limit(kind);
            let release = source.next_release(if may_empty { "" } else { "m" }, u32::MAX);
            source.order(RangeOrder::Release(Release { may_empty, relaxes_timers, ..release }));
            source.settle(source.deliver(&mut target).unwrap());
            let mut owner = if relaxes_timers { target } else { source };
            owner.restart();
            assert_eq!((owner.get("z"), owner.point().timers.next_ms()), ("2".into(), Some(NOW_MS + 500)));
        }
    }
}

#[test]
fn merge_does_not_take_a_range_over_the_timer_limit() {
    for kind in KINDS {
        let (mut source, mut target) = pair_with_lowered_limit(kind);
        source.release("");
        // The plugin has only one timer, so pretend that the source was within the limit.
        let mut part = source.point().outgoing_part(0).unwrap();
        part.slice.pending_timers_max = Some(0);
        target.order(RangeOrder::Adopt(part));
        source.settle(source.deliver(&mut target).unwrap());
        assert!(source.failure().contains("raise `timers_max`"), "{}", source.failure());
        assert_eq!([&source, &target].map(|range| range.point().timers.len()), [1, 0]);

        source.limit_timers(2, 1);
        source.release("");
        assert_eq!(source.point().outgoing_part(0).unwrap().slice.pending_timers_max, Some(1));
        assert_eq!(source.deliver(&mut target), Some(Verdict::Adopted));
    }
}
