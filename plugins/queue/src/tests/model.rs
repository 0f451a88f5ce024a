//! Model-based tests: any sequence of commands must behave as it would on a plain list of messages. Between
//! commands, time advances, and timers fire on time or late.

use super::Harness;
use proptest::{collection::vec, prelude::*};
use quorate_guest::testing::Outcome;
use std::collections::BTreeMap;

const DELIVERIES_MAX: u64 = 3;

#[derive(Clone, Debug)]
enum Step {
    Enqueue { delay_ms: Option<u64> },
    Dequeue { visibility_ms: u64 },
    Acknowledge { id: u64, delivery: u64 },
    Extend { id: u64, delivery: u64, visibility_ms: u64 },
    Return { id: u64, delivery: u64 },
    Revive { id: u64 },
    Forget { id: u64 },
    AdvanceTime(u64),
    FireTimers,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum MessageState {
    Ready,
    Hidden { until_ms: u64 },
    Dead,
}

#[derive(Clone, Default)]
struct Model {
    now_ms: u64,
    ids: Vec<u64>,
    /// The receipts that were issued, by message ID.
    receipts: BTreeMap<u64, Vec<u64>>,
    /// The delivery count and state of each message, by ID.
    messages: BTreeMap<u64, (u64, MessageState)>,
}

fn step() -> impl Strategy<Value = Step> {
    let time = || prop::sample::select(vec![10_u64, 50, 100]);
    let (id, delivery) = (|| 1_u64..6, || 1_u64..4);
    prop_oneof![
        3 => prop::option::of(time()).prop_map(|delay_ms| Step::Enqueue { delay_ms }),
        5 => time().prop_map(|visibility_ms| Step::Dequeue { visibility_ms }),
        2 => (id(), delivery()).prop_map(|(id, delivery)| Step::Acknowledge { id, delivery }),
        1 => (id(), delivery(), time())
            .prop_map(|(id, delivery, visibility_ms)| Step::Extend { id, delivery, visibility_ms }),
        1 => (id(), delivery()).prop_map(|(id, delivery)| Step::Return { id, delivery }),
        1 => id().prop_map(|id| Step::Revive { id }),
        1 => id().prop_map(|id| Step::Forget { id }),
        3 => time().prop_map(Step::AdvanceTime),
        2 => Just(Step::FireTimers),
    ]
}

impl Model {
    /// A randomly generated step refers to the nth message and its nth delivery, counting from 1. Replaces
    /// these numbers with the message ID and receipt that were actually issued.
    fn resolve(&self, step: &mut Step) {
        let nth = |issued: &[u64], number: u64| {
            issued.get(usize::try_from(number - 1).unwrap()).copied().unwrap_or(number)
        };
        match step {
            Step::Acknowledge { id, delivery }
            | Step::Extend { id, delivery, .. }
            | Step::Return { id, delivery } => {
                *id = nth(&self.ids, *id);
                *delivery = nth(self.receipts.get(id).map_or(&[], Vec::as_slice), *delivery);
            }
            Step::Revive { id } | Step::Forget { id } => *id = nth(&self.ids, *id),
            _ => {}
        }
    }

    fn requeue_due(&mut self) {
        let now_ms = self.now_ms;
        for (deliveries, state) in self.messages.values_mut() {
            if matches!(state, MessageState::Hidden { until_ms } if *until_ms <= now_ms) {
                *state = if *deliveries < DELIVERIES_MAX { MessageState::Ready } else { MessageState::Dead };
            }
        }
    }

    fn active_delivery(&mut self, id: u64, delivery: u64) -> Option<&mut MessageState> {
        let now_ms = self.now_ms;
        let receipt = *self.receipts.get(&id)?.last()?;
        match self.messages.get_mut(&id)? {
            (_, state @ MessageState::Hidden { .. }) if receipt == delivery => {
                matches!(state, MessageState::Hidden { until_ms } if *until_ms > now_ms).then_some(state)
            }
            _ => None,
        }
    }

    /// Applies `step` and returns the expected reply. Returns `None` for a rejection, which changes nothing.
    fn apply(&mut self, step: &Step) -> Option<String> {
        let mut updated = self.clone();
        updated.requeue_due();
        let reply = updated.apply_after_requeue(step)?;
        *self = updated;
        Some(reply)
    }

    fn apply_after_requeue(&mut self, step: &Step) -> Option<String> {
        let now_ms = self.now_ms;
        match *step {
            Step::Enqueue { delay_ms } => {
                let id = self.ids.last().map_or(0, |last| last + 1).max(now_ms * 1000);
                self.ids.push(id);
                let state = delay_ms
                    .map_or(MessageState::Ready, |delay| MessageState::Hidden { until_ms: now_ms + delay });
                self.messages.insert(id, (0, state));
                return Some(id.to_string());
            }
            Step::Dequeue { visibility_ms } => {
                let ready = self.messages.iter_mut().find(|(_, (_, state))| *state == MessageState::Ready);
                let line = ready.map(|(id, (deliveries, state))| {
                    *deliveries += 1;
                    *state = MessageState::Hidden { until_ms: now_ms + visibility_ms };
                    let receipt = now_ms * 1000 + *deliveries;
                    self.receipts.entry(*id).or_default().push(receipt);
                    format!("{id} {receipt} x")
                });
                return Some(line.unwrap_or_default());
            }
            Step::Acknowledge { id, delivery } => {
                self.active_delivery(id, delivery)?;
                self.messages.remove(&id);
            }
            Step::Extend { id, delivery, visibility_ms } => {
                let until_ms = now_ms + visibility_ms;
                *self.active_delivery(id, delivery)? = MessageState::Hidden { until_ms };
                return Some(until_ms.to_string());
            }
            Step::Return { id, delivery } => {
                let state =
                    if delivery % 1000 < DELIVERIES_MAX { MessageState::Ready } else { MessageState::Dead };
                *self.active_delivery(id, delivery)? = state;
            }
            Step::Revive { id } => {
                let message = self.messages.get_mut(&id).filter(|(_, state)| *state == MessageState::Dead)?;
                *message = (0, MessageState::Ready);
            }
            Step::Forget { id } => {
                self.messages.get(&id).filter(|(_, state)| *state == MessageState::Dead)?;
                self.messages.remove(&id);
            }
            Step::AdvanceTime(_) | Step::FireTimers => {}
        }
        Some("ok".to_owned())
    }

    fn depth(&self) -> String {
        let count = |predicate: fn(&MessageState) -> bool| {
            self.messages.values().filter(|(_, state)| predicate(state)).count()
        };
        let hidden = count(|state| matches!(state, MessageState::Hidden { .. }));
        let (ready, dead) =
            (count(|state| *state == MessageState::Ready), count(|state| *state == MessageState::Dead));
        format!("ready {ready} hidden {hidden} dead {dead}")
    }
}

fn to_command(step: &Step) -> String {
    match step {
        Step::Enqueue { delay_ms: None } => "enqueue q x".to_owned(),
        Step::Enqueue { delay_ms: Some(delay_ms) } => format!("enqueue q x {delay_ms}"),
        Step::Dequeue { visibility_ms } => format!("dequeue q {visibility_ms}"),
        Step::Acknowledge { id, delivery } => format!("ack q {id} {delivery}"),
        Step::Extend { id, delivery, visibility_ms } => format!("extend q {id} {delivery} {visibility_ms}"),
        Step::Return { id, delivery } => format!("return q {id} {delivery}"),
        Step::Revive { id } => format!("revive q {id}"),
        Step::Forget { id } => format!("forget q {id}"),
        Step::AdvanceTime(_) | Step::FireTimers => String::new(),
    }
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::with_cases(256) })]

    #[test]
    fn commands_match_list_model(steps in vec(step(), 0..60)) {
        let mut queue = Harness::new();
        let _ = queue.apply(format!("configure q {DELIVERIES_MAX} 1000"));
        let mut model = Model { now_ms: queue.position().time_ms, ..Model::default() };
        for mut step in steps {
            model.resolve(&mut step);
            match &step {
                Step::AdvanceTime(milliseconds) => {
                    queue.advance_ms(*milliseconds);
                    model.now_ms += milliseconds;
                }
                Step::FireTimers => {
                    for (_, outcome) in queue.fire_timers() {
                        prop_assert!(matches!(outcome, Outcome::Reply(_)), "{:?}", outcome);
                        model.requeue_due();
                    }
                }
                step => match (queue.apply(to_command(step)), model.apply(step)) {
                    (Outcome::Reply(reply), Some(expected)) => {
                        prop_assert_eq!(reply.into_bytes(), expected.into_bytes(), "{:?}", step);
                    }
                    (Outcome::Rejection(_), None) => {}
                    (outcome, expected) => prop_assert!(false, "{:?}: {:?}, not {:?}", step, outcome, expected),
                },
            }
            prop_assert_eq!(queue.query("depth q").reply_text(), model.depth());
        }
        // After enough time, every message is ready or dead, no timer is set, and the store holds no leftover
        // keys.
        queue.advance_ms(1_000);
        let _ = queue.fire_timers();
        model.now_ms += 1_000;
        model.requeue_due();
        prop_assert_eq!(queue.query("depth q").reply_text(), model.depth());
        prop_assert!(queue.timers().is_empty());
        let pairs = queue.pairs().into_iter().filter(|pair| pair.key != crate::keys::CLOCK).count();
        prop_assert_eq!(pairs, 1 + 2 * model.messages.len());
    }
}
