//! Registers, replaces and deletes the issuer, and derives its users' logins and commands.

use crate::cluster::Simulation;
use bytes::Bytes;
use quorate_catalog::{
    AccessChange, Action, AuthContext, CatalogState, Change, IssuerSettings, NewIssuer, Principal,
    ShardedGroup, User,
};
use quorate_replica::Command;
use quorate_types::{Caller, Level};
use std::sync::Arc;

const TENANT: &str = "acme";
pub(super) const ISSUER_URL: &str = "https://id.example";
/// The share of ticks at which the issuer is deleted or replaced.
const REVOCATIONS_PER_MILLE: u64 = 10;

/// A user whose JWT counts as verified, and never expires.
#[derive(Clone, Debug)]
pub(super) struct Login {
    pub(super) user: Arc<User>,
    /// Unique to one registration, so that the check does not rely on the catalog's issuer IDs.
    pub(super) audience: String,
}

impl Login {
    pub(super) fn new(catalog: &CatalogState, number: usize) -> Option<Self> {
        let issuer = catalog.access().issuers().next()?;
        let user = Arc::new(issuer.user(&format!("u{number}"), "{}", u64::MAX)?);
        Some(Self { user, audience: issuer.settings.audience.clone() })
    }

    /// Whether the product's authorization permits a live query.
    pub(super) fn is_allowed(&self, catalog: &CatalogState, sharded: &ShardedGroup) -> bool {
        let caller = quorate_catalog::Caller { principal: Principal::User(self.user.clone()), address: None };
        catalog
            .allow(&caller, Action::LiveQuery, sharded.record.name.clone(), &AuthContext::default())
            .is_ok()
    }

    pub(super) fn has_issuer(&self, catalog: &CatalogState) -> bool {
        catalog.access().issuers().any(|issuer| issuer.settings.audience == self.audience)
    }
}

/// Returns the text that identifies a command in the model. Different users send equal commands.
pub(in crate::ranges) fn attributed(command: &[u8], caller: Option<&Caller>) -> Bytes {
    let suffix = caller.map_or_default(|caller| format!(" by {}", caller.name()));
    [command, suffix.as_bytes()].concat().into()
}

impl Simulation {
    pub(super) fn run_issuer_action(&mut self) {
        let catalog = self.ranges.catalog.clone();
        let exists = catalog.access().has_issuers();
        let is_due = !exists || (!self.is_healing && self.ranges.random.chance(REVOCATIONS_PER_MILLE));
        if !is_due || catalog.level() < Level::RELEASE_0_4 {
            return;
        }
        let name = format!("{TENANT}/login").parse().expect("a name");
        let change = if catalog.access().tenant(TENANT).is_none() {
            AccessChange::CreateTenant { name: TENANT.parse().expect("a name") }
        } else if exists && self.ranges.random.chance(500) {
            AccessChange::DeleteIssuer { name }
        } else {
            let settings = IssuerSettings {
                url: ISSUER_URL.to_owned(),
                audience: format!("app-{}", self.next_request_id().0),
                groups: vec![format!("{TENANT}/*")],
                ..IssuerSettings::default()
            };
            let keys = r#"{"keys":[]}"#.to_owned();
            AccessChange::CreateIssuer(Box::new(NewIssuer { name, settings, keys, replace: exists }))
        };
        self.change_catalog(Change::Access(change));
    }

    /// Returns a client's user and next command for `key`, or `None` if there is no issuer. The command is also its own
    /// idempotency key, and all users send the same sequence.
    pub(in crate::ranges) fn next_user_command(
        &mut self,
        client: usize,
        key: &str,
    ) -> Option<(Caller, String)> {
        let login = Login::new(&self.ranges.catalog, client)?;
        let commands = &mut self.ranges.live.commands;
        let number = commands[client].get(key).map_or(1, |last| last + 1);
        self.coverage.user_keys_shared +=
            u64::from(commands.iter().any(|other| other.get(key) >= Some(&number)));
        commands[client].insert(key.to_owned(), number);
        Some((login.user.identity.clone(), format!("add #{number} @{key}")))
    }

    /// Plants [`crate::Bug::KeyWithoutUser`]: a command finds the record of whoever used its idempotency key first.
    pub(in crate::ranges) fn share_idempotency_key(&mut self, command: &mut Command) {
        if let Command::ApplyKeyed(keyed) = command
            && let Some(caller) = keyed.caller.take()
        {
            keyed.caller =
                Some(self.ranges.live.first_senders.entry(keyed.bytes.clone()).or_insert(caller).clone());
        }
    }
}
