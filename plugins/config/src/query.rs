//! Answers the plugin's queries.

use crate::record::{Clock, Kept, line, past, read};
use crate::{grays, keys, listeners, namespaces, search, split};
use nacos_rules::config::{ConfigName, Head, History, Past, Query};
use quorate_guest::StoreView;
use std::collections::BTreeSet;

/// The maximum number of history entries in one reply.
const ENTRIES_PER_ANSWER_MAX: usize = 500;
/// The page size for scans of the history. It is small because entries may be large.
const HISTORY_PAGE: u32 = 4;

pub(crate) fn answer(store: &StoreView, query: Query) -> Vec<u8> {
    match query {
        Query::Get { config, client } => {
            version(store, grays::resolve(store, &config, client.as_ref()).as_ref())
        }
        Query::GetGray { config, gray } => version(store, grays::head(store, &config, &gray).as_ref()),
        Query::Grays { config } => line(&grays::all(store, &config)).into_bytes(),
        Query::Listeners(subject) => line(&listeners::query(store, &subject)).into_bytes(),
        Query::Md5s { configs, client } => {
            let md5 = |config| grays::resolve(store, config, client.as_ref()).map(|head| head.md5);
            let md5s: Vec<String> = configs.iter().map(|config| md5(config).unwrap_or_default()).collect();
            line(&md5s).into_bytes()
        }
        Query::Search(filters) => line(&search::search(store, &filters)).into_bytes(),
        Query::Past { config, skip, limit } => line(&history(store, &config, skip, limit)).into_bytes(),
        Query::PastContent { config, id } => {
            let value = store.get(keys::past(&config, id)).unwrap_or_default();
            with_content(&past(&value), split(&value).1)
        }
        Query::Namespaces => line(&namespaces::all(store)).into_bytes(),
        Query::Changes { since } => {
            let clock: Clock = read(store, keys::CLOCK).unwrap_or_default();
            let mut changes = clock.revisions.since::<ConfigName>(store, since);
            // Remove duplicates, because each gray release has its own row in the index.
            let mut seen = BTreeSet::new();
            changes.names.retain(|name| seen.insert(name.clone()));
            line(&changes).into_bytes()
        }
    }
}

fn with_content(head: &impl serde::Serialize, content: &[u8]) -> Vec<u8> {
    [line(head).as_bytes(), b"\n", content].concat()
}

fn version(store: &StoreView, head: Option<&Head>) -> Vec<u8> {
    with_content(&head, &head.and_then(|head| store.get(keys::content_of(head))).unwrap_or_default())
}

fn history(store: &StoreView, config: &ConfigName, skip: usize, limit: usize) -> History {
    let kept: Kept = read(store, &keys::kept(config)).unwrap_or_default();
    let newest_first = store.prefix(keys::history(config)).reversed().page(HISTORY_PAGE);
    let entries: Vec<Past> = newest_first
        .skip(skip)
        .take(limit.min(ENTRIES_PER_ANSWER_MAX))
        .filter_map(|pair| past(&pair.value))
        .collect();
    History { count: usize::try_from(kept.entries).unwrap_or(usize::MAX), entries }
}
