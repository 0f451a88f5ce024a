//! Handles the HTTP requests that read, publish and remove configurations, and that read their history.

use super::gray::describe_rule;
use super::reply::{Reply, response};
use super::request::HttpRequest;
use crate::grpc::{config_name, lookup_name, parse_config_metadata};
use crate::refusal::{Refusal, RefusalKind};
use nacos_rules::config::{Change, ConfigName, Head, HistoryEntry, HistoryPage, Query};
use nacos_rules::gray::Rule;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::{Value, json};
use std::time::{Duration, SystemTime};

pub(super) const PAGE_SIZE: usize = 100;
/// The largest page of history entries, as in Nacos.
const HISTORY_PAGE_SIZE_MAX: usize = 500;

/// Returns the HTTP content type for a configuration type.
fn content_type(kind: &str) -> &'static str {
    match kind {
        "json" => "application/json;charset=UTF-8",
        "xml" => "application/xml;charset=UTF-8",
        "html" => "text/html;charset=UTF-8",
        _ => "text/plain;charset=UTF-8",
    }
}

/// Builds a page in Nacos' JSON format. `count` is the total number of items on all pages.
pub(crate) fn page_json(count: usize, (skip, size): (usize, usize), items: &[Value]) -> Value {
    json!({
        "totalCount": count,
        "pageNumber": skip / size + 1,
        "pagesAvailable": count.div_ceil(size),
        "pageItems": items,
    })
}

pub(super) fn config_json(head: &Head, content: &str) -> Value {
    let about = &head.about;
    let mut description = json!({
        "id": head.id.to_string(),
        "dataId": head.config.data_id,
        "group": head.config.group,
        "groupName": head.config.group,
        "tenant": head.config.namespace,
        "namespaceId": head.config.namespace,
        "content": content,
        "md5": head.md5,
        "revision": head.revision,
        "type": about.kind,
        "contentType": about.kind,
        "appName": about.app.as_deref().unwrap_or_default(),
        "configTags": about.tags.as_deref().unwrap_or_default(),
        "desc": about.description,
        "use": about.purpose,
        "effect": about.effect,
        "schema": about.schema,
        "encryptedDataKey": about.encrypted_data_key,
        "createTime": head.created_ms,
        "modifyTime": head.modified_ms,
        "lastModified": head.modified_ms,
    });
    if let Some(rule) = &head.gray {
        describe_rule(&mut description, rule);
    }
    description
}

fn history_entry_json(entry: &HistoryEntry, content: &str) -> Value {
    let change = match entry.change {
        Change::Created => "I",
        Change::Updated => "U",
        Change::Removed => "D",
    };
    let mut description = json!({
        "id": entry.id.to_string(),
        "lastId": -1,
        "dataId": entry.head.config.data_id,
        "group": entry.head.config.group,
        "tenant": entry.head.config.namespace,
        "appName": entry.head.about.app.as_deref().unwrap_or_default(),
        "md5": entry.head.md5,
        "content": content,
        "srcIp": entry.by.ip,
        "srcUser": entry.user(),
        "opType": change,
        "createdTime": entry.head.created_ms,
        "lastModifiedTime": entry.at_ms,
        "revision": entry.head.revision,
        "publishType": if entry.head.gray.is_some() { "gray" } else { "formal" },
    });
    if let Some(rule) = &entry.head.gray {
        describe_rule(&mut description, rule);
        description["promoted"] = entry.promoted.into();
    }
    description
}

impl HttpRequest<'_> {
    pub(super) fn config(&self) -> Result<ConfigName, Refusal> {
        config_name(self.namespace(), self.group(), self.fields().text("dataId"))
    }

    pub(super) async fn read_config(&self) -> Result<(Head, String), Refusal> {
        let config = lookup_name(self.namespace(), self.group(), self.fields().text("dataId"))?;
        let configs = self.gateway.configs.for_namespace(&config.namespace);
        // A user who edits a configuration must get the published version, even if the user's IP address is
        // targeted by a beta release.
        let is_admin = self.path.contains("/admin/") || self.fields().text("show") == "all";
        let client = (!is_admin).then(|| self.profile());
        let labels = client.as_ref().map(|profile| &profile.labels);
        let found = configs.select(&*self.identity().await?, &config, self.gray_name()?, labels).await?;
        // Only tools ask for the beta release by name.
        if let (Some((head, _)), Some(client), false) = (&found, &client, self.is_beta()) {
            configs.record_delivery(head, client);
        }
        found.ok_or_else(|| RefusalKind::NoSuchConfig.with_message("config data not exist"))
    }

    /// Returns the raw content as the response body, with the metadata in headers.
    pub(crate) async fn get_raw_config(&self) -> Result<Reply, Refusal> {
        let (head, content) = self.read_config().await?;
        let mut response = response(200, content_type(&head.about.kind), content);
        let modified_at = SystemTime::UNIX_EPOCH + Duration::from_millis(head.modified_ms);
        let (gray_header, gray) = match &head.gray {
            Some(Rule::Beta(_)) => ("isBeta", "true".to_owned()),
            Some(Rule::Tag(tag)) if tag.is_ascii() => ("tag", tag.clone()),
            Some(Rule::Tag(tag)) => ("tag", utf8_percent_encode(tag, NON_ALPHANUMERIC).to_string()),
            None => ("tag", String::new()),
        };
        for (name, value) in [
            (gray_header, &gray),
            ("Content-MD5", &head.md5),
            ("Config-Type", &head.about.kind),
            ("Last-Modified", &httpdate::fmt_http_date(modified_at)),
            ("Encrypted-Data-Key", &head.about.encrypted_data_key),
        ] {
            if let (false, Ok(value)) = (value.is_empty(), value.parse()) {
                response.headers_mut().insert(name, value);
            }
        }
        Ok(Reply::Raw(response))
    }

    pub(crate) async fn get_content(&self) -> Result<Reply, Refusal> {
        Ok(json!(self.read_config().await?.1).into())
    }

    pub(crate) async fn get_config(&self) -> Result<Reply, Refusal> {
        let (head, content) = self.read_config().await?;
        Ok(config_json(&head, &content).into())
    }

    pub(crate) async fn publish_config(&self) -> Result<Reply, Refusal> {
        let fields = self.fields();
        let cas_md5 = self
            .header("casMd5")
            .into_iter()
            .chain(fields.optional_text("casMd5"))
            .find(|md5| !md5.is_empty());
        let (config, content) = (self.config()?, fields.text("content"));
        let cas_md5 = cas_md5.map(str::to_owned);
        let (configs, caller) = (self.gateway.configs.for_namespace(&config.namespace), self.caller().await?);
        match configs
            .publish(config, self.gray_rule()?, content, cas_md5, parse_config_metadata(fields), caller)
            .await
        {
            Ok(()) => Ok(json!(true).into()),
            Err(refusal) if refusal.kind == RefusalKind::Conflict && self.is_v1() => {
                Ok(Reply::Raw(response(refusal.kind.codes().http, content_type("json"), "false")))
            }
            Err(refusal) => Err(refusal),
        }
    }

    pub(crate) async fn remove_config(&self) -> Result<Reply, Refusal> {
        let config = self.config()?;
        let configs = self.gateway.configs.for_namespace(&config.namespace);
        configs.remove(config, self.gray_name()?, self.caller().await?).await?;
        Ok(json!(true).into())
    }

    async fn load_history_entry(&self, entry: &HistoryEntry) -> Result<Value, Refusal> {
        let config = &entry.head.config;
        let configs = self.gateway.configs.for_namespace(&config.namespace);
        let found = configs.history_entry(&*self.identity().await?, config, entry.id).await?;
        Ok(history_entry_json(entry, &found.map_or_default(|(_, content)| content)))
    }

    pub(crate) async fn history(&self) -> Result<Reply, Refusal> {
        let (skip, size) = self.fields().page(PAGE_SIZE, HISTORY_PAGE_SIZE_MAX);
        let config = self.config()?;
        let namespace = config.namespace.clone();
        let query = match self.fields().text("publishType") {
            "" | "formal" => Query::Past { config, skip, limit: size },
            "gray" => Query::GrayPast { config, skip, limit: size },
            _ => return Err(RefusalKind::Invalid.with_message("Param 'publishType' must be formal or gray.")),
        };
        let history: HistoryPage = self.query_configs(&namespace, &query).await?;
        let mut items = Vec::new();
        for entry in &history.entries {
            items.push(self.load_history_entry(entry).await?);
        }
        Ok(page_json(history.count, (skip, size), &items).into())
    }

    pub(crate) async fn get_history_entry(&self) -> Result<Reply, Refusal> {
        let id = self
            .aliased_text(["nid", "id"])
            .parse()
            .map_err(|_| RefusalKind::Invalid.with_message("Param 'nid' must be a number."))?;
        let (config, identity) = (self.config()?, self.identity().await?);
        let found = self
            .gateway
            .configs
            .for_namespace(&config.namespace)
            .history_entry(&identity, &config, id)
            .await?;
        let (entry, content) =
            found.ok_or_else(|| RefusalKind::NoSuchConfig.with_message("history entry not found"))?;
        Ok(history_entry_json(&entry, &content).into())
    }

    /// Returns a configuration's previous version. If the `id` parameter is the configuration's ID, that is
    /// its latest history entry. If `id` is a history entry's ID, it is the entry before that one. Both kinds
    /// of ID come from one counter, so they never collide.
    pub(crate) async fn get_previous(&self) -> Result<Reply, Refusal> {
        let id = self
            .fields()
            .count("id")
            .ok_or_else(|| RefusalKind::MissingParameter.with_message("Param 'id' is required."))?;
        let id = u64::try_from(id).unwrap_or(u64::MAX);
        let (config, identity) = (self.config()?, self.identity().await?);
        let configs = self.gateway.configs.for_namespace(&config.namespace);
        let mut skip = 0;
        loop {
            let history = configs.history(&identity, &config, skip, PAGE_SIZE).await?;
            if let Some(entry) = history.entries.iter().find(|entry| entry.head.id == id || entry.id < id) {
                return Ok(self.load_history_entry(entry).await?.into());
            }
            skip += PAGE_SIZE;
            if history.entries.len() < PAGE_SIZE {
                return Err(RefusalKind::NoSuchConfig.with_message("previous history entry not found"));
            }
        }
    }
}
