//! By whose right a task works: changes of the catalog carry it to the node that leads that.

use quorate_catalog::{Caller, Requester, Who};

tokio::task_local! {
    static CALLER: Caller;
}

/// Does something for a caller. What it changes in the catalog is decided by that one's right, and written
/// down as done by it.
pub fn on_behalf_of<W: Future>(caller: Caller, work: W) -> impl Future<Output = W::Output> {
    CALLER.scope(caller, work)
}

/// For whom this task works; none: the node does it by itself.
pub(crate) fn current_caller() -> Option<Caller> {
    CALLER.try_with(|caller| *caller).ok()
}

/// By whose right this task works, as changes say it; none: the node does it by itself.
pub(crate) fn current_requester() -> Option<Requester> {
    let caller = current_caller()?;
    // A proxy reports its client's address without a port.
    let from =
        caller.from.map(|from| if from.port() == 0 { from.ip().to_string() } else { from.to_string() });
    match caller.who {
        // Without an address it would be the node's own user.
        Who::Anyone => Some(Requester { token: None, from: from? }),
        Who::Local => Some(Requester { token: None, from: String::new() }),
        Who::Token(token) => Some(Requester { token: Some(token), from: from.unwrap_or_default() }),
    }
}
