//! Model-based tests: any sequence of commands must behave as it would on plain lists of holders and waiters.
//! Between commands, time advances, and timers fire on time or late.

use super::Harness;
use proptest::{collection::vec, prelude::*};
use quorate_guest::testing::Outcome;
use std::collections::{BTreeMap, VecDeque};

#[derive(Clone, Debug)]
enum Step {
    Acquire { name: u8, owner: u8, lease_ms: u64, wait_ms: Option<u64> },
    Renew { name: u8, token: u64, lease_ms: u64 },
    Release { name: u8, token: u64 },
    CancelWait { name: u8, owner: u8 },
    AdvanceTime(u64),
    FireTimers,
}

#[derive(Clone, Debug)]
struct ModelHolder {
    owner: u8,
    token: u64,
    until_ms: u64,
}

#[derive(Clone, Debug)]
struct ModelWaiter {
    owner: u8,
    lease_ms: u64,
    until_ms: u64,
}

#[derive(Default)]
struct Model {
    now_ms: u64,
    tokens: Vec<u64>,
    holders: BTreeMap<u8, ModelHolder>,
    waiters: BTreeMap<u8, VecDeque<ModelWaiter>>,
}

fn step() -> impl Strategy<Value = Step> {
    let name = || prop::sample::select(vec![b'a', b'b']);
    let owner = || prop::sample::select(vec![b'x', b'y', b'z', b'w']);
    let time = || prop::sample::select(vec![10_u64, 50, 100, 400]);
    prop_oneof![
        4 => (name(), owner(), time(), prop::option::of(time())).prop_map(|(name, owner, lease_ms, wait_ms)| {
            Step::Acquire { name, owner, lease_ms, wait_ms }
        }),
        1 => (name(), 0_u64..12, time())
            .prop_map(|(name, token, lease_ms)| Step::Renew { name, token, lease_ms }),
        2 => (name(), 0_u64..12).prop_map(|(name, token)| Step::Release { name, token }),
        1 => (name(), owner()).prop_map(|(name, owner)| Step::CancelWait { name, owner }),
        3 => time().prop_map(Step::AdvanceTime),
        2 => Just(Step::FireTimers),
    ]
}

impl Model {
    fn grant(&mut self, name: u8, owner: u8, lease_ms: u64) -> String {
        let token = self.tokens.last().map_or(0, |last| last + 1).max(self.now_ms * 1000);
        self.tokens.push(token);
        let held = ModelHolder { owner, token, until_ms: self.now_ms + lease_ms };
        let answer = format!("held {} {}", held.token, held.until_ms);
        self.holders.insert(name, held);
        answer
    }

    fn end_lease(&mut self, name: u8) {
        self.holders.remove(&name);
        let queue = self.waiters.entry(name).or_default();
        queue.retain(|waiting| waiting.until_ms > self.now_ms);
        if let Some(next) = queue.pop_front() {
            self.grant(name, next.owner, next.lease_ms);
        }
    }

    /// Expires the lease and the waiters of one lock, if their deadlines have passed.
    fn expire(&mut self, name: u8) {
        if self.holders.get(&name).is_some_and(|held| held.until_ms <= self.now_ms) {
            self.end_lease(name);
        }
        let now_ms = self.now_ms;
        self.waiters.entry(name).or_default().retain(|waiting| waiting.until_ms > now_ms);
    }

    /// Expires all due leases in deadline order, which is the order in which the plugin issues the next
    /// tokens.
    fn expire_all(&mut self) {
        let mut due: Vec<_> = self.holders.iter().map(|(name, held)| (held.until_ms, *name)).collect();
        due.sort_unstable();
        due.into_iter().for_each(|(_, name)| self.expire(name));
    }

    fn is_held_with(&self, name: u8, token: u64) -> bool {
        self.holders.get(&name).is_some_and(|held| held.token == token)
    }

    /// Applies `step` and returns the expected reply. Returns `None` for a rejection, which changes nothing.
    fn apply(&mut self, step: &Step) -> Option<String> {
        let (Step::Acquire { name, .. }
        | Step::Renew { name, .. }
        | Step::Release { name, .. }
        | Step::CancelWait { name, .. }) = step
        else {
            return None;
        };
        let before = (self.tokens.clone(), self.holders.clone(), self.waiters.clone());
        self.expire_all();
        self.expire(*name);
        let reply = self.apply_after_expiry(step);
        if reply.is_none() {
            (self.tokens, self.holders, self.waiters) = before;
        }
        reply
    }

    fn apply_after_expiry(&mut self, step: &Step) -> Option<String> {
        match *step {
            Step::Acquire { name, owner, lease_ms, wait_ms } => {
                let Some(held) = self.holders.get(&name) else {
                    return Some(self.grant(name, owner, lease_ms));
                };
                if held.owner == owner {
                    return Some(format!("held {} {}", held.token, held.until_ms));
                }
                let until_ms = self.now_ms + wait_ms?;
                let queue = self.waiters.entry(name).or_default();
                let index = queue.iter().position(|waiting| waiting.owner == owner).unwrap_or_else(|| {
                    queue.push_back(ModelWaiter { owner, lease_ms, until_ms });
                    queue.len() - 1
                });
                Some(format!("waiting {}", index + 1))
            }
            Step::Renew { name, token, lease_ms } => {
                let until_ms = self.now_ms + lease_ms;
                let held = self.holders.get_mut(&name).filter(|held| held.token == token)?;
                held.until_ms = until_ms;
                Some(format!("held {token} {until_ms}"))
            }
            Step::Release { name, token } => {
                self.is_held_with(name, token).then(|| self.end_lease(name))?;
                Some("ok".to_owned())
            }
            Step::CancelWait { name, owner } => {
                let queue = self.waiters.entry(name).or_default();
                let index = queue.iter().position(|waiting| waiting.owner == owner)?;
                queue.remove(index);
                Some("ok".to_owned())
            }
            Step::AdvanceTime(_) | Step::FireTimers => None,
        }
    }
}

fn to_command(step: &Step) -> String {
    let letter = char::from;
    match step {
        Step::Acquire { name, owner, lease_ms, wait_ms } => {
            let wait = wait_ms.map(|wait| format!(" {wait}")).unwrap_or_default();
            format!("acquire {} {} {lease_ms}{wait}", letter(*name), letter(*owner))
        }
        Step::Renew { name, token, lease_ms } => format!("renew {} {token} {lease_ms}", letter(*name)),
        Step::Release { name, token } => format!("release {} {token}", letter(*name)),
        Step::CancelWait { name, owner } => format!("give-up {} {}", letter(*name), letter(*owner)),
        Step::AdvanceTime(_) | Step::FireTimers => String::new(),
    }
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::with_cases(256) })]

    #[test]
    fn commands_match_list_model(steps in vec(step(), 0..60)) {
        let mut lock = Harness::new();
        let mut model = Model { now_ms: lock.position().time_ms, ..Model::default() };
        for mut step in steps {
            // A generated token is an index into the tokens issued so far.
            if let Step::Renew { token, .. } | Step::Release { token, .. } = &mut step {
                *token = model.tokens.get(usize::try_from(*token).unwrap()).copied().unwrap_or(0);
            }
            match &step {
                Step::AdvanceTime(milliseconds) => {
                    lock.advance_ms(*milliseconds);
                    model.now_ms += milliseconds;
                }
                Step::FireTimers => {
                    for (_, outcome) in lock.fire_timers() {
                        prop_assert!(matches!(outcome, Outcome::Reply(_)), "{:?}", outcome);
                        model.expire_all();
                    }
                }
                step => match (lock.apply(to_command(step)), model.apply(step)) {
                    (Outcome::Reply(reply), Some(expected)) => {
                        prop_assert_eq!(reply.into_bytes(), expected.into_bytes(), "{:?}", step);
                    }
                    (Outcome::Rejection(_), None) => {}
                    (outcome, expected) => prop_assert!(false, "{:?}: {:?}, not {:?}", step, outcome, expected),
                },
            }
        }
        let tokens: Vec<u64> = lock
            .events()
            .iter()
            .filter(|event| event.topic == "granted")
            .map(|event| String::from_utf8_lossy(&event.payload).rsplit(' ').next().unwrap().parse().unwrap())
            .collect();
        prop_assert!(tokens.is_sorted_by(|earlier, later| earlier < later));
        prop_assert_eq!(tokens, model.tokens);
        // After enough time, everything has expired, and at most the `Clock` record (token counter and timer)
        // remains in the store.
        for _ in 0..20 {
            lock.advance_ms(1_000);
            let _ = lock.fire_timers();
        }
        prop_assert!(lock.timers().is_empty());
        prop_assert!(lock.pairs().len() <= 1, "{:?}", lock.pairs());
    }
}
