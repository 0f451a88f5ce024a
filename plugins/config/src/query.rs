//! Answers the plugin's queries.

use crate::record::{Globals, HistorySize, json_line, parse_history_entry, read};
use crate::{
    clients, grays, history_budget, keys, limits, listeners, namespaces, pushes, search, split_first_line,
};
use nacos_rules::access::Access;
use nacos_rules::config::{ConfigName, Head, HistoryEntry, HistoryPage, Query};
use nacos_rules::version::VERSION;
use quorate_guest::StoreView;
use std::collections::BTreeSet;

/// The maximum number of history entries in one reply.
const ENTRIES_PER_REPLY_MAX: usize = 500;
/// The page size for scans of the history. It is small because entries may be large.
const HISTORY_PAGE_SIZE: u32 = 4;

pub(crate) fn answer(store: &StoreView, access: &Access, query: Query) -> Vec<u8> {
    match query {
        Query::Version => json_line(&VERSION).into_bytes(),
        Query::Get { config, client } => {
            version_reply(store, grays::resolve(store, &config, client.as_ref()).as_ref())
        }
        Query::GetGray { config, gray } => version_reply(store, grays::head(store, &config, &gray).as_ref()),
        Query::Grays { config } => json_line(&grays::all(store, &config)).into_bytes(),
        Query::Listeners(subject) => json_line(&listeners::query(store, &subject)).into_bytes(),
        Query::ClientListeners { namespace, ip, after } => {
            json_line(&clients::listeners(store, &namespace, &ip, after.as_deref())).into_bytes()
        }
        Query::Pushes { config, revision } => {
            json_line(&pushes::query(store, &config, revision)).into_bytes()
        }
        Query::Md5s { configs, client } => {
            let md5 = |config| grays::resolve(store, config, client.as_ref()).map(|head| head.md5);
            let md5s: Vec<String> = configs.iter().map(|config| md5(config).unwrap_or_default()).collect();
            json_line(&md5s).into_bytes()
        }
        Query::Search(filters) => json_line(&search::search(store, &filters)).into_bytes(),
        Query::Past { config, skip, limit } => json_line(&history(store, &config, skip, limit)).into_bytes(),
        Query::GrayPast { config, skip, limit } => {
            json_line(&history(store, &keys::gray_history_name(&config), skip, limit)).into_bytes()
        }
        Query::PastContent { config, id } => {
            let entry = |name: &ConfigName| store.get(keys::history_entry(name, id));
            let value =
                entry(&config).or_else(|| entry(&keys::gray_history_name(&config))).unwrap_or_default();
            with_content(&parse_history_entry(&value), split_first_line(&value).1)
        }
        Query::Namespaces => {
            let mut namespaces = namespaces::all(store);
            namespaces.retain(|namespace| access.may_read(&namespace.id));
            json_line(&namespaces).into_bytes()
        }
        Query::Limits => {
            let mut limits = limits::all(store);
            limits.retain(|namespace, _| access.may_read(namespace));
            json_line(&limits).into_bytes()
        }
        Query::HistoryUsage { namespace } => {
            json_line(&history_budget::usage(store, &namespace)).into_bytes()
        }
        Query::Changes { since } => {
            let globals: Globals = read(store, keys::GLOBALS).unwrap_or_default();
            let mut changes = globals.revisions.changes_since::<ConfigName>(store, since);
            // Remove duplicates, because each gray (canary) release of a configuration has its own row in the
            // change index.
            let mut seen = BTreeSet::new();
            changes.names.retain(|name| seen.insert(name.clone()));
            json_line(&changes).into_bytes()
        }
    }
}

fn with_content(head: &impl serde::Serialize, content: &[u8]) -> Vec<u8> {
    [json_line(head).as_bytes(), b"\n", content].concat()
}

fn version_reply(store: &StoreView, head: Option<&Head>) -> Vec<u8> {
    with_content(&head, &head.and_then(|head| store.get(keys::content(head))).unwrap_or_default())
}

fn history(store: &StoreView, config: &ConfigName, skip: usize, limit: usize) -> HistoryPage {
    let size: HistorySize = read(store, &keys::history_size(config)).unwrap_or_default();
    let newest_first = store.prefix(keys::history(config)).reversed().page(HISTORY_PAGE_SIZE);
    let entries: Vec<HistoryEntry> = newest_first
        .skip(skip)
        .take(limit.min(ENTRIES_PER_REPLY_MAX))
        .filter_map(|pair| parse_history_entry(&pair.value))
        .collect();
    HistoryPage { count: usize::try_from(size.entries).unwrap_or(usize::MAX), entries }
}
