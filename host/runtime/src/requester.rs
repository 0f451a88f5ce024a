//! Tracks the caller on whose behalf a task runs. Catalog changes carry this identity to the catalog's
//! leader.

use quorate_catalog::{Caller, Principal, Requester};
use quorate_types::TokenId;

tokio::task_local! {
    static CALLER: Caller;
}

/// Runs `work` on behalf of `caller`. Its catalog changes are authorized with the caller's permissions, and
/// audited under the caller's name.
pub fn on_behalf_of<W: Future>(caller: Caller, work: W) -> impl Future<Output = W::Output> {
    CALLER.scope(caller, work)
}

/// Returns the caller of the current task, or `None` if the node acts on its own.
pub(crate) fn current_caller() -> Option<Caller> {
    CALLER.try_with(Caller::clone).ok()
}

/// Returns the current caller in the form that catalog changes carry, or `None` if the node acts on its own.
pub(crate) fn current_requester() -> Option<Requester> {
    let caller = current_caller()?;
    // A proxy reports its client's address without a port.
    let address = caller
        .address
        .map(|address| if address.port() == 0 { address.ip().to_string() } else { address.to_string() });
    let (token, operator, address) = match caller.principal {
        // An anonymous requester without an address would be mistaken for the node's local user.
        Principal::Anonymous => (None, None, Some(address?)),
        Principal::Local => (None, None, None),
        Principal::Token(token) => (Some(token), None, address),
        Principal::Operator(operator) => (None, Some(operator), address),
        // End users never change the catalog. No token has this ID, so the leader would refuse them.
        Principal::User(_) | Principal::UnverifiedUser => (Some(TokenId(u64::MAX)), None, address),
    };
    Some(Requester { token, operator, address: address.unwrap_or_default() })
}
