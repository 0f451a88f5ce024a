//! Authenticates clients and authorizes their calls, based on this node's copy of the catalog.
//!
//! The API identifies each caller with [`Authorizer::identify`], and checks [`Authorizer::allow`] before it
//! passes a request on. Permissions are never checked during apply.

mod confirmed;
mod fresh;
mod refusals;
mod strangers;
mod tenants;

pub use refusals::{ActNote, RefusalTrail};
pub use strangers::Stranger;
pub use tenants::{Tenants, TokenToMake};

use crate::{Deadline, RequestError, catalog::Catalog, clock, cluster::Cluster};
use confirmed::{CONFIRM_WAIT_MAX, Confirmed};
use quorate_catalog::{Act, Allowed, Anything, At, Caller, CatalogState, Denied, Named, Token, Who};
use quorate_storage::DataFolder;
use quorate_types::{PluginReference, Security, SecurityStep, TenantName, TokenText};
use std::{
    net::SocketAddr,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};
use strangers::Strangers;

/// How often the permissions of a client with an open stream are checked again.
const LAPSE_INTERVAL: Duration = Duration::from_secs(2);

/// Authenticates callers and checks their permissions.
pub struct Rights {
    cluster: Arc<Cluster>,
    catalog: Arc<Catalog>,
    folder: Arc<DataFolder>,
    /// The authentication mode that is stored in the data directory. `None` until the node has learned it.
    kept: Mutex<Option<Security>>,
    confirmed: Confirmed,
    strangers: Strangers,
    /// The audit log of this node.
    pub refusals: Arc<RefusalTrail>,
}

crate::thread_safety::threads_share!(Rights {
    cluster,
    catalog,
    folder,
    kept,
    confirmed,
    strangers,
    refusals
});

impl Rights {
    pub(crate) fn new(
        cluster: Arc<Cluster>,
        catalog: Arc<Catalog>,
        folder: Arc<DataFolder>,
        refusals: Arc<RefusalTrail>,
        kept: Option<Security>,
    ) -> Self {
        Self {
            cluster,
            refusals,
            confirmed: Confirmed::new(catalog.clone()),
            catalog,
            folder,
            kept: Mutex::new(kept),
            strangers: Strangers::default(),
        }
    }

    fn kept(&self) -> Option<Security> {
        *self.kept.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the inputs of an authorization decision other than the catalog. Reads the clock only for
    /// tokens, since nothing else expires.
    fn at(&self, who: Who) -> At {
        let time_ms = if matches!(who, Who::Token(_)) { clock::now().wall_ms } else { 0 };
        At { time_ms, kept: self.kept().unwrap_or_default() }
    }

    fn state(&self) -> Arc<CatalogState> {
        self.cluster.catalog_state()
    }

    /// Identifies the caller by the token that came with the request, if any. A token that is newer than the
    /// local catalog is looked up with a quorum read.
    ///
    /// # Errors
    /// If the token is invalid, or cannot be verified.
    pub async fn identify(
        &self,
        shown: Option<&str>,
        from: Option<SocketAddr>,
        act: Act,
        deadline: Deadline,
    ) -> Result<Caller, RequestError> {
        let who = match shown {
            Some(text) => {
                let holder = self.holder(text, deadline).await;
                holder.inspect_err(|error| self.refusals.note_login(from, act, error))?
            }
            None => {
                self.know_security(act, deadline).await?;
                self.note_stranger(from, act, 1);
                Who::Anyone
            }
        };
        Ok(Caller { who, from })
    }

    fn note_stranger(&self, from: Option<SocketAddr>, act: Act, calls: u64) {
        if self.security().step == SecurityStep::Listed {
            self.strangers.note(from, act, clock::now().wall_ms, calls);
        }
    }

    async fn holder(&self, text: &str, deadline: Deadline) -> Result<Who, RequestError> {
        let invalid = |why| RequestError::from(Denied::TokenInvalid { why });
        let text: TokenText = text.parse().map_err(|_| invalid("it is truncated or malformed"))?;
        self.confirmed.refresh(deadline).await?;
        let digest = text.secret.digest();
        let proves = || self.state().access().token(text.token).map(|token| token.secret == digest);
        let mut proved = proves();
        if proved.is_none() && self.confirmed.applied() < text.index {
            self.confirmed.catch_up(text.index, deadline).await?;
            proved = proves();
        }
        match proved {
            Some(true) => Ok(Who::Token(text.token)),
            _ => Err(invalid("it was revoked or belongs to another cluster")),
        }
    }

    /// Ensures that this node knows whether clients must authenticate. The mode on its disk may be outdated.
    async fn know_security(&self, act: Act, deadline: Deadline) -> Result<(), RequestError> {
        let kept = self.kept();
        let has_never_asked = kept == Some(Security::default());
        let asks = kept.is_some_and(|kept| kept.step == SecurityStep::Required);
        // Before the node is in a cluster, these calls reveal nothing but the node itself.
        let is_about_itself = matches!(
            act,
            Act::ListNodes | Act::NodeStatus | Act::ReadMetrics | Act::Reflect | Act::ReflectAlpha
        );
        let sees_itself = is_about_itself && self.state().nodes().next().is_none();
        if self.confirmed.is_there() || sees_itself || asks {
            return Ok(());
        }
        if has_never_asked {
            // The cluster may have begun to require tokens while this node was down. Without a quorum the
            // node continues as before, which is safe because tokens are required only after every node has
            // acknowledged that they may be.
            return self.confirmed.await_word(deadline).await;
        }
        self.confirmed.confirm(deadline).await
    }

    /// Returns the authentication mode, which determines how this node treats clients without a token.
    pub fn security(&self) -> Security {
        self.state().security(&self.at(Who::Anyone))
    }

    /// Returns this node's time, in milliseconds since the Unix epoch.
    pub fn time_ms(&self) -> u64 {
        clock::now().wall_ms
    }

    /// Whether the current authentication mode is stored on this node's disk.
    pub fn is_security_kept(&self) -> bool {
        self.kept() == Some(self.security())
    }

    /// Returns when this node began to list unauthenticated clients, in milliseconds since the Unix epoch,
    /// and the clients that it has served.
    pub fn strangers(&self) -> (Option<u64>, Vec<Stranger>) {
        self.strangers.list()
    }

    /// Checks whether `caller` may perform `action` on `target`. A denial is recorded in the audit log.
    ///
    /// # Errors
    /// If the call is denied.
    pub fn allow<T: Named>(&self, caller: &Caller, act: Act, on: T) -> Result<Allowed<T>, RequestError> {
        let state = self.state();
        state.allow_or_return(caller, act, on, &self.at(caller.who)).map_err(|(denied, on)| {
            self.refusals.note(&state, caller, act, on.of(), &denied);
            denied.into()
        })
    }

    /// Starts the audit record of an authorized action.
    pub fn note_act(&self, caller: &Caller, act: Act, on: &impl Named) -> ActNote {
        self.refusals.note_act(&self.state(), caller, act, on.of())
    }

    /// Whether `caller` would be allowed to perform `action`. Records nothing in the audit log.
    pub fn might(&self, caller: &Caller, act: Act) -> bool {
        self.state().allow(caller, act, Anything, &self.at(caller.who)).is_ok()
    }

    /// Checks whether `caller` may make a group run `plugin`. A denial is recorded in the audit log under
    /// `action`.
    ///
    /// # Errors
    /// If the call is denied.
    pub fn allow_plugin(
        &self,
        caller: &Caller,
        act: Act,
        plugin: &PluginReference,
    ) -> Result<(), RequestError> {
        let state = self.state();
        state.allow_plugin(caller, plugin, &self.at(caller.who)).map_err(|denied| {
            self.refusals.note(&state, caller, act, plugin.of(), &denied);
            denied.into()
        })
    }

    /// Whether `plugin` is listed for `caller` as a plugin that its groups may run.
    pub fn shows_plugin(&self, caller: &Caller, plugin: &PluginReference) -> bool {
        self.state().allow_plugin(caller, plugin, &self.at(caller.who)).is_ok()
    }

    /// Returns the only tenant that `caller` may see, or `None` if it may see all tenants.
    ///
    /// # Errors
    /// If the caller's token is no longer valid.
    pub fn only_of(&self, caller: &Caller) -> Result<Option<TenantName>, RequestError> {
        let state = self.state();
        Ok(state.grant(caller, &self.at(caller.who))?.and_then(|grant| grant.tenant().cloned()))
    }

    /// The caller as plugins see it; `None` without a token.
    ///
    /// # Errors
    /// If the token has been revoked.
    pub fn identity(&self, caller: &Caller) -> Result<Option<quorate_types::Caller>, RequestError> {
        Ok(self.state().identity(caller)?)
    }

    /// Returns the caller's token, if it authenticated with one.
    pub fn token_of(&self, caller: &Caller) -> Option<Token> {
        let Who::Token(id) = caller.who else { return None };
        self.state().access().token(id).cloned()
    }

    /// Waits until a caller with an open stream is no longer authorized, and returns the reason.
    pub async fn lapsed(&self, caller: Caller, act: Act) -> RequestError {
        loop {
            tokio::time::sleep(LAPSE_INTERVAL).await;
            let age = match caller.who {
                Who::Token(_) => self.confirmed.refresh(Deadline::after(CONFIRM_WAIT_MAX)).await,
                Who::Anyone => {
                    // Keep the client listed, because requiring tokens would cut off its stream too.
                    self.note_stranger(caller.from, act, 0);
                    Ok(())
                }
                Who::Local => Ok(()),
            };
            if let Err(error) = age.and_then(|()| self.allow(&caller, act, Anything)) {
                return error;
            }
        }
    }
}
