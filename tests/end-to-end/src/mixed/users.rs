//! Runs end users, who change their notes and follow them with live queries.
//!
//! A note is a number that only grows. All users choose the same idempotency keys, and send the same query.

use super::{
    MixedRun,
    payments::PAYOUTS_GROUP,
    workload::{is_retryable, now_ms, reply_text, retry_if},
};
use crate::wait::WAIT_TIMEOUT;
use fastrand::Rng;
use quorate_client::{ClientError, GroupHandle, Live, LiveOptions, Submitted};
use quorate_jwt::SigningKey;
use quorate_proto::reason;
use serde_json::{Value, json};
use std::{ops::Range, time::Duration};
use tokio::{
    sync::RwLock,
    time::{sleep, timeout},
};

pub(super) const SUBJECTS: [&str; 2] = ["ada", "bob"];
/// Only a name: nodes never contact a provider.
const ISSUER_URL: &str = "https://id.example.com";
const KEY_SEED: [u8; 32] = [1; 32];
const JWT_LIFETIME_SECONDS: u64 = 30 * 24 * 3_600;
const QUERY: &str = r#"{"method":"profile","args":{}}"#;
/// The number of changes that one live query follows. The group's state cannot be replaced meanwhile.
const CHANGES_PER_VISIT: Range<usize> = 1..4;
const CHANGE_INTERVAL_MS: Range<u64> = 200..1_200;

struct User {
    subject: &'static str,
    group: GroupHandle,
    /// The last acknowledged note.
    note: u64,
}

/// Requests that hang during a fault use up a user's budget of concurrent requests.
fn is_retryable_for_user(error: &ClientError) -> bool {
    is_retryable(error) || error.reason == reason::QUOTA_EXCEEDED
}

impl User {
    async fn submit(&self, note: u64) -> Submitted {
        let (name, text) = (self.group.name(), note.to_string());
        let typed = json!({"method": "note", "args": {"text": text}}).to_string();
        let command = if name == PAYOUTS_GROUP { &text } else { &typed };
        let submit = async || self.group.submit_with_key(&text, command.clone()).await;
        retry_if(&format!("{name} stores note {note} of {}", self.subject), is_retryable_for_user, submit)
            .await
    }

    async fn change_note(&mut self) -> Submitted {
        self.note += 1;
        let answer = self.submit(self.note).await;
        reply_text(&answer.outcome);
        answer
    }

    async fn open(&self) -> Live {
        let open = async || self.group.live(QUERY, LiveOptions::default()).await;
        retry_if(&format!("{} starts a live query", self.group.name()), is_retryable_for_user, open).await
    }

    /// Checks that the next answer has the last note. Any other answer is stale, repeated or another user's.
    async fn expect_note(&self, live: &mut Live) {
        let description = format!("note {} of {} in {}", self.note, self.subject, self.group.name());
        let answer = loop {
            match timeout(WAIT_TIMEOUT, live.next()).await {
                Ok(Some(Ok(answer))) => break answer,
                Ok(Some(Err(error))) if error.reason == reason::PAUSED => *live = self.open().await,
                other => panic!("a live query does not deliver {description}: {other:?}"),
            }
        };
        let profile: Value = serde_json::from_str(&reply_text(&answer.outcome)).expect("JSON");
        let expected = json!([self.subject, self.note.to_string()]);
        assert_eq!(json!([profile["subject"], profile["note"]]), expected, "{description}");
    }
}

impl MixedRun {
    pub(super) async fn create_issuer(&self, tenant: &str) {
        self.write_file("keys.json", SigningKey::from_seed(&KEY_SEED).key_set_json());
        let options =
            format!("--issuer {ISSUER_URL} --audience {tenant} --groups {tenant}/* --keys keys.json");
        self.admin.ok(&format!("issuer create {tenant}/login {options} --replace")).await;
    }

    /// Runs one user of a group until the run ends. `gate` is the lock that pauses the group's clients.
    pub(super) async fn visit(&self, group: &str, gate: &RwLock<()>, subject: &'static str, mut random: Rng) {
        let (tenant, expiry) = (group.split('/').next(), now_ms() / 1_000 + JWT_LIFETIME_SECONDS);
        let claims = json!({"iss": ISSUER_URL, "aud": tenant, "sub": subject, "exp": expiry});
        let client = super::connect(&self.cluster.borrow(), &SigningKey::from_seed(&KEY_SEED).sign(&claims));
        let mut user = User { subject, group: client.group(group).for_key(String::new()), note: 0 };
        while !self.is_ending.get() {
            let _shared = gate.read().await;
            let (first, first_note) = (user.change_note().await, user.note);
            let mut live = user.open().await;
            user.expect_note(&mut live).await;
            for _ in 0..random.usize(CHANGES_PER_VISIT) {
                sleep(Duration::from_millis(random.u64(CHANGE_INTERVAL_MS))).await;
                user.change_note().await;
                user.expect_note(&mut live).await;
                self.totals.borrow_mut().live_updates += 1;
            }
            let again = user.submit(first_note).await;
            assert_eq!((again.repeated, again.position), (true, first.position), "{subject} in {group}");
        }
    }
}
