//! Reads the tables of a typed plugin or of `kv`, without the plugin's own checks.

use crate::{Client, ClientError, attempt::Attempt, attempt_error::AttemptError, retry::RetryPolicy};
use quorate_proto::v1::{ListTablesRequest, ListTablesResponse, ScanTableRequest, ScanTableResponse, Table};

const FEATURE: &str = "reading tables";

impl Client {
    /// Lists a group's tables, with the status of their indexes in all ranges. The deadline applies to each range.
    ///
    /// # Errors
    /// Returns `NO_TABLES` if the group's plugin is neither typed nor `kv`.
    pub async fn list_tables(&self, group: &str) -> Result<Vec<Table>, ClientError> {
        let mut listed = self.list_tables_page(group, String::new()).await?;
        while !listed.next_page_token.is_empty() {
            let page = self.list_tables_page(group, listed.next_page_token).await?;
            listed.next_page_token = page.next_page_token;
            add_index_status(&mut listed.tables, &page.tables);
        }
        Ok(listed.tables)
    }

    /// Reads one page of a table or index, linearizably.
    ///
    /// A page may be short or empty, so repeat the call with each `next_page_token` until that is empty. A row that
    /// exists throughout is then returned exactly once, even if ranges split or merge.
    ///
    /// # Errors
    /// Returns `NO_TABLES` as [`Client::list_tables`] does, and `TABLE_NOT_FOUND` for an unknown table or index.
    pub async fn scan_table(&self, request: ScanTableRequest) -> Result<ScanTableResponse, ClientError> {
        let run = |attempt: Attempt| {
            let request = attempt.request(request.clone());
            async move {
                let response = attempt.tables().scan(request).await;
                response
                    .map_err(|status| AttemptError::from_feature_status(attempt.address(), &status, FEATURE))
            }
        };
        // A redirect names a replica of one range, which must not be cached as the group's leader.
        Ok(self.call(self.any_node_call(RetryPolicy::Read), run).await?.into_inner())
    }

    async fn list_tables_page(
        &self,
        group: &str,
        page_token: String,
    ) -> Result<ListTablesResponse, ClientError> {
        let request = ListTablesRequest { group: group.to_owned(), page_token };
        let run = |attempt: Attempt| {
            let request = attempt.request(request.clone());
            async move {
                let response = attempt.tables().list(request).await;
                response
                    .map_err(|status| AttemptError::from_feature_status(attempt.address(), &status, FEATURE))
            }
        };
        Ok(self.call(self.any_node_call(RetryPolicy::Read), run).await?.into_inner())
    }
}

/// Adds the status of the indexes in one more range. During an upgrade, that range may not have all of them yet.
fn add_index_status(tables: &mut [Table], range: &[Table]) {
    for Table { name, indexes, .. } in tables {
        let in_range = range.iter().find(|table| table.name == *name);
        for index in indexes {
            let status =
                in_range.and_then(|table| table.indexes.iter().find(|other| other.name == index.name));
            index.building |= status.is_none_or(|status| status.building);
            index.violations_partial |= status.is_some_and(|status| status.violations_partial);
            index.violations = index.violations.saturating_add(status.map_or(0, |status| status.violations));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_proto::v1::TableIndex;

    /// Builds a table from the name, `building`, `violations` and `violations_partial` of each index.
    fn table(indexes: &[(&str, bool, u64, bool)]) -> Table {
        let indexes = indexes.iter().map(|&(name, building, violations, violations_partial)| TableIndex {
            name: name.to_owned(),
            building,
            violations,
            violations_partial,
            ..TableIndex::default()
        });
        Table { name: "orders".to_owned(), indexes: indexes.collect(), ..Table::default() }
    }

    #[test]
    fn index_is_built_only_if_it_is_built_in_every_range() {
        let mut tables = [table(&[("a", false, 1, false), ("b", false, 0, false), ("c", false, 0, false)])];
        add_index_status(&mut tables, &[table(&[("b", true, 0, false), ("a", false, 2, true)])]);
        assert_eq!(tables, [table(&[("a", false, 3, true), ("b", true, 0, false), ("c", true, 0, false)])]);
    }
}
