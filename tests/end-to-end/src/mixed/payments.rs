//! Makes payouts through a real gateway, and passes the provider's requests and the plugin's outcomes to the model.

use super::{
    MixedRun, PaymentProvider,
    payment_model::{PaymentModel, TENANT, own_key},
    workload::{POLL_INTERVAL, reply_text},
};
use crate::{BackgroundProcess, wait};
use fastrand::Rng;
use std::{
    cell::{Cell, RefCell},
    collections::BTreeMap,
    ops::Range,
    time::{Duration, Instant},
};
use tokio::{sync::RwLock, time::sleep};

pub(super) const PAYOUTS_GROUP: &str = "shop/payouts";
const PAYOUT_INTERVAL_MS: Range<u64> = 200..1_500;
const PAYOUT_DELAY_MS: Range<u64> = 1..1_500;

pub(super) struct Payments {
    provider: PaymentProvider,
    pub(super) gateway: RefCell<Option<BackgroundProcess>>,
    pub(super) model: RefCell<PaymentModel>,
    /// The digit that identifies the deployed version of the plugin.
    pub(super) version: Cell<u8>,
    /// Clients hold this lock in shared mode during each operation, so locking it exclusively pauses them.
    pub(super) gate: RwLock<()>,
}

impl Payments {
    pub(super) async fn new() -> Self {
        Self {
            provider: PaymentProvider::start().await,
            gateway: RefCell::default(),
            model: RefCell::default(),
            version: Cell::default(),
            gate: RwLock::default(),
        }
    }
}

impl MixedRun {
    /// Submits payouts until the run ends.
    pub(super) async fn pay(&self, mut random: Rng) {
        while !self.is_ending.get() {
            sleep(Duration::from_millis(random.u64(PAYOUT_INTERVAL_MS))).await;
            let _shared = self.payments.gate.read().await;
            self.add_payout(if random.bool() { 0 } else { random.u64(PAYOUT_DELAY_MS) }).await;
            self.check_requests();
        }
    }

    /// Submits a new payout, and returns its ID.
    pub(super) async fn add_payout(&self, delay_ms: u64) -> usize {
        let id = self.payments.model.borrow_mut().add_payout();
        self.submit_payout(id, delay_ms).await;
        self.totals.borrow_mut().payouts += 1;
        id
    }

    pub(super) async fn submit_payout(&self, id: usize, delay_ms: u64) {
        self.submit_to_payouts(&format!("pay {id} {delay_ms} {}", own_key(id).unwrap_or_default())).await;
    }

    pub(super) async fn submit_to_payouts(&self, command: &str) {
        let answer = self.submit(PAYOUTS_GROUP, "", &self.unique_name("payouts"), command).await;
        assert_eq!(reply_text(&answer.outcome), "ok");
    }

    pub(super) fn check_requests(&self) {
        for request in self.payments.provider.take_requests() {
            self.payments.model.borrow_mut().check_request(&request);
        }
    }

    /// Checks and returns the states of all payouts. It must not overlap a drop, a restore or another check.
    pub(super) async fn check_payouts(&self) -> BTreeMap<usize, String> {
        let reply = reply_text(&self.query(PAYOUTS_GROUP, "", "payouts").await);
        let lines = reply.lines().map(|line| line.split_once(' ').expect("an ID and a state"));
        let states: BTreeMap<usize, String> =
            lines.map(|(id, state)| (id.parse().expect("an ID"), state.to_owned())).collect();
        self.check_requests();
        let mut model = self.payments.model.borrow_mut();
        for id in 0..model.next_id() {
            model.check_state(id, states.get(&id).map(String::as_str), Instant::now());
        }
        states
    }

    /// Waits for the outcomes of all payouts so far, and returns their number.
    pub(super) async fn settle_payouts(&self) -> usize {
        let count = self.payments.model.borrow().next_id();
        wait::until("every payout has an outcome", async || {
            let states = self.check_payouts().await;
            let unfinished = self.payments.model.borrow().first_unfinished();
            let Some(id) = unfinished.filter(|id| *id < count) else { return Ok(count) };
            sleep(POLL_INTERVAL).await;
            Err(format!("payout {id} is {:?}", states.get(&id)))
        })
        .await
    }

    pub(super) fn kill_gateway(&self) {
        if let Some(mut gateway) = self.payments.gateway.take() {
            assert!(gateway.is_running(), "the gateway ended: {}", gateway.log());
        }
    }

    pub(super) fn restart_gateway(&self) {
        self.kill_gateway();
        let number = self.payments.model.borrow_mut().add_gateway(Instant::now());
        self.record("start a gateway", &number.to_string());
        self.write_file("gateway.toml", self.payments.provider.gateway_configuration(TENANT, number));
        let gateway = self.admin.spawn("gateway --config gateway.toml --token-file gateway.token");
        self.payments.gateway.replace(Some(gateway));
    }
}
