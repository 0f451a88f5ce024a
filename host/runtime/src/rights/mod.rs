//! Who may do what, as this node knows it: by its own copy of the catalog, which every node follows.
//!
//! The API finds out who calls by [`Rights::identify`], and asks [`Rights::allow`] before it hands anything
//! on. Nothing that is applied asks.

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

/// How often it is looked whether somebody who has a stream open may go on.
const LAPSE_INTERVAL: Duration = Duration::from_secs(2);

/// Decides who may do what.
pub struct Rights {
    cluster: Arc<Cluster>,
    catalog: Arc<Catalog>,
    folder: Arc<DataFolder>,
    /// What the folder has of the cluster's security; none: the node has yet to hear of it.
    kept: Mutex<Option<Security>>,
    confirmed: Confirmed,
    strangers: Strangers,
    /// What it has refused.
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

    /// What decides beside the catalog. Only tokens end at some time.
    fn at(&self, who: Who) -> At {
        let time_ms = if matches!(who, Who::Token(_)) { clock::now().wall_ms } else { 0 };
        At { time_ms, kept: self.kept().unwrap_or_default() }
    }

    fn state(&self) -> Arc<CatalogState> {
        self.cluster.catalog_state()
    }

    /// Finds out who calls, by the text of the token that came along, if one did. A token that is newer than
    /// what this node knows is looked up by a majority.
    ///
    /// # Errors
    /// When the token is of no use, or nobody can tell.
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

    /// Has this node know whether clients must show a token. What it finds on its disk may be older than
    /// that.
    async fn know_security(&self, act: Act, deadline: Deadline) -> Result<(), RequestError> {
        let kept = self.kept();
        let has_never_asked = kept == Some(Security::default());
        let asks = kept.is_some_and(|kept| kept.step == SecurityStep::Required);
        // Without a cluster there is nothing to see but the node itself.
        let is_about_itself = matches!(
            act,
            Act::ListNodes | Act::NodeStatus | Act::ReadMetrics | Act::Reflect | Act::ReflectAlpha
        );
        let sees_itself = is_about_itself && self.state().nodes().next().is_none();
        if self.confirmed.is_there() || sees_itself || asks {
            return Ok(());
        }
        if has_never_asked {
            // It may have come to ask while this node was away. Without a majority the node goes on as before:
            // clients are refused only once every node has noted that it may come to that.
            return self.confirmed.await_word(deadline).await;
        }
        self.confirmed.confirm(deadline).await
    }

    /// What this node does with clients that show no token.
    pub fn security(&self) -> Security {
        self.state().security(&self.at(Who::Anyone))
    }

    /// The time of this node, in milliseconds since the Unix epoch.
    pub fn time_ms(&self) -> u64 {
        clock::now().wall_ms
    }

    /// Whether that is on its disk.
    pub fn is_security_kept(&self) -> bool {
        self.kept() == Some(self.security())
    }

    /// Since when it lists clients that show no token, in milliseconds since the Unix epoch, and which it
    /// has served.
    pub fn strangers(&self) -> (Option<u64>, Vec<Stranger>) {
        self.strangers.list()
    }

    /// Whether a caller may do this to something now. When it may not, that is written down.
    ///
    /// # Errors
    /// When it may not.
    pub fn allow<T: Named>(&self, caller: &Caller, act: Act, on: T) -> Result<Allowed<T>, RequestError> {
        let state = self.state();
        state.allow_or_return(caller, act, on, &self.at(caller.who)).map_err(|(denied, on)| {
            self.refusals.note(&state, caller, act, on.of(), &denied);
            denied.into()
        })
    }

    /// Has it written down that a caller who may does something.
    pub fn note_act(&self, caller: &Caller, act: Act, on: &impl Named) -> ActNote {
        self.refusals.note_act(&self.state(), caller, act, on.of())
    }

    /// Whether a caller might do this, of which it has not asked.
    pub fn might(&self, caller: &Caller, act: Act) -> bool {
        self.state().allow(caller, act, Anything, &self.at(caller.who)).is_ok()
    }

    /// Whether a caller may have a group run this plugin, by what it asks for. When it may not, that is written down.
    ///
    /// # Errors
    /// When it may not.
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

    /// Whether a caller is shown this plugin among those that its groups may run.
    pub fn shows_plugin(&self, caller: &Caller, plugin: &PluginReference) -> bool {
        self.state().allow_plugin(caller, plugin, &self.at(caller.who)).is_ok()
    }

    /// The tenant of which alone a caller is shown anything; none: it is shown all.
    ///
    /// # Errors
    /// When its token is of no use any more.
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

    /// The token of a caller, if it showed one.
    pub fn token_of(&self, caller: &Caller) -> Option<Token> {
        let Who::Token(id) = caller.who else { return None };
        self.state().access().token(id).cloned()
    }

    /// Waits until a caller that has a stream open may go on no more, and says why.
    pub async fn lapsed(&self, caller: Caller, act: Act) -> RequestError {
        loop {
            tokio::time::sleep(LAPSE_INTERVAL).await;
            let age = match caller.who {
                Who::Token(_) => self.confirmed.refresh(Deadline::after(CONFIRM_WAIT_MAX)).await,
                Who::Anyone => {
                    // It would be cut off like one that calls again and again.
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
