//! Searches one namespace, a bounded page at a time.

use crate::record::{parse, parse_history_entry};
use crate::{keys, split_first_line};
use nacos_rules::config::{ConfigName, Head, SearchPage, matches_pattern};
use nacos_rules::gray::Gray;
use nacos_rules::search::{Scope, Search};
use quorate_guest::StoreView;

/// A page ends at the first of these limits, to stay within a query's fuel.
const SCANNED_MAX: usize = 5000;
const FOUND_MAX: usize = 1000;
const READ_BYTES_MAX: usize = 1024 * 1024;

struct Scan<'query> {
    store: &'query StoreView,
    search: &'query Search,
    read_bytes: usize,
}

impl Scan<'_> {
    /// Returns the version that a scanned row refers to, if it matches the search.
    fn matching(&mut self, config: &ConfigName, value: &[u8]) -> Option<Head> {
        let (store, search) = (self.store, self.search);
        if !matches_pattern(&config.data_id, &search.data_id)
            || !matches_pattern(&config.group, &search.group)
        {
            return None;
        }
        self.read_bytes += value.len();
        let (head, content) = match search.scope {
            None => (parse(value)?, None),
            Some(Scope::Gray) => (parse::<Gray>(value)?.head, None),
            Some(Scope::Removed) if store.contains(keys::head(config)) => return None,
            Some(Scope::Removed) => {
                let entry = store.prefix(keys::history(config)).reversed().page(1).next()?.value;
                self.read_bytes += entry.len();
                let removal = parse_history_entry(&entry)?;
                (
                    Head { modified_ms: removal.at_ms, ..removal.head },
                    Some(split_first_line(&entry).1.to_vec()),
                )
            }
        };
        let matches_content = |pattern: &String| {
            let content = content.or_else(|| store.get(keys::content(&head))).unwrap_or_default();
            self.read_bytes += content.len();
            str::from_utf8(&content).is_ok_and(|content| matches_pattern(content, pattern))
        };
        (search.matches_metadata(&head) && search.content.as_ref().is_none_or(matches_content))
            .then_some(head)
    }
}

pub(crate) fn search(store: &StoreView, search: &Search) -> SearchPage {
    let table = match search.scope {
        None => keys::HEADS,
        Some(Scope::Gray) => keys::GRAYS,
        Some(Scope::Removed) => keys::HISTORY_SIZES,
    };
    let prefix = keys::in_namespace(table, &search.namespace);
    let start = search.after.as_ref().map_or_else(|| prefix.clone(), |name| keys::after(table, name));
    let limit = search.limit.unwrap_or(FOUND_MAX).clamp(1, FOUND_MAX);
    let mut scan = Scan { store, search, read_bytes: 0 };
    let (mut configs, mut last, mut after) = (Vec::new(), None, None);
    for (scanned, pair) in
        store.range(start, None).take_while(|pair| pair.key.starts_with(&prefix)).enumerate()
    {
        let Some(config) = keys::read_name(&pair.key) else { continue };
        let is_full = scanned >= SCANNED_MAX || configs.len() >= limit || scan.read_bytes >= READ_BYTES_MAX;
        // The cursor is a configuration, so a page cannot end between two of its gray releases.
        if is_full && last.as_ref() != Some(&config) {
            after = last;
            break;
        }
        configs.extend(scan.matching(&config, &pair.value));
        last = Some(config);
    }
    let has_rows = |prefix: Vec<u8>| store.prefix(prefix).page(1).next().is_some();
    let mut with_gray = Vec::new();
    if search.scope.is_none() && has_rows(keys::in_namespace(keys::GRAYS, &search.namespace)) {
        with_gray
            .extend(configs.iter().filter(|head| has_rows(keys::grays(&head.config))).map(|head| head.id));
    }
    SearchPage { configs, after, with_gray }
}
