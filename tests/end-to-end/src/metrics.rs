//! Checks that a metrics page uses no label that Prometheus scrape configurations add themselves.

/// Labels that scrape configurations add themselves. Prometheus renames a metric's label if it has one of
/// these names.
const RESERVED_LABELS: [&str; 7] = ["job", "instance", "node", "namespace", "pod", "service", "container"];

/// Returns the labels on a metrics page that clash with those that scrape configurations add.
#[must_use]
pub fn reserved_labels(page: &str) -> Vec<&str> {
    let labels = page.split(['{', ',']).filter_map(|part| Some(part.split_once("=\"")?.0));
    labels.filter(|label| RESERVED_LABELS.contains(label)).collect()
}
