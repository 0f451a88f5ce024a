//! Handles the gRPC requests that query, publish, remove and listen to configurations.

use super::Asked;
use super::payload::{answered, refused};
use crate::configs::{Held, gray};
use crate::fields::{Fields, or_default};
use crate::refusal::{Kind, Refusal};
use crate::unsupported::check_config;
use crate::wire::Payload;
use nacos_rules::config::{About, ConfigName, Head};
use nacos_rules::gray::{GrayName, Rule};
use nacos_rules::{DEFAULT_GROUP, DEFAULT_NAMESPACE};
use serde_json::{Value, json};

/// Applies the default namespace and group. The result may be a name that no configuration can have.
pub(crate) fn unchecked_name(namespace: &str, group: &str, data_id: &str) -> ConfigName {
    ConfigName {
        namespace: or_default(namespace, DEFAULT_NAMESPACE),
        group: or_default(group, DEFAULT_GROUP),
        data_id: data_id.to_owned(),
    }
}

/// Builds and validates a configuration name, applying the default namespace and group.
pub(crate) fn config_name(namespace: &str, group: &str, data_id: &str) -> Result<ConfigName, Refusal> {
    if data_id.is_empty() {
        return Err(Kind::Missing.because("Param 'dataId' is required."));
    }
    let config = unchecked_name(namespace, group, data_id);
    config.check().map_err(|why| Kind::Invalid.because(why))?;
    Ok(config)
}

/// Builds the name of a configuration to read. An invalid name counts as absent, as it does for listeners.
pub(crate) fn lookup_name(namespace: &str, group: &str, data_id: &str) -> Result<ConfigName, Refusal> {
    config_name(namespace, group, data_id).map_err(|refusal| match refusal.kind {
        Kind::Invalid => Kind::NoSuchConfig.because(format!("config data not exist: {refusal}")),
        _ => refusal,
    })
}

fn named(fields: Fields<'_>) -> Result<ConfigName, Refusal> {
    check_config(fields)?;
    config_name(fields.text("tenant"), fields.text("group"), fields.text("dataId"))
}

/// Returns the gray release to read or remove, if the request names one.
fn gray_name(fields: Fields<'_>) -> Result<Option<GrayName>, Refusal> {
    gray::requested_name(fields.flag("beta", false), fields.text("betaIps"), fields.text("tag"))
}

/// Reads a configuration's metadata from the Nacos request parameters.
pub(crate) fn about(fields: Fields<'_>) -> About {
    let text = |name: &str| fields.text(name).to_owned();
    About {
        kind: text("type"),
        app: fields.given("appName").map(str::to_owned),
        tags: fields.given("config_tags").or(fields.given("configTags")).map(str::to_owned),
        description: text("desc"),
        purpose: text("use"),
        effect: text("effect"),
        schema: text("schema"),
        encrypted_data_key: text("encryptedDataKey"),
    }
}

impl Asked<'_> {
    async fn try_query(self) -> Result<(Head, String), Refusal> {
        let fields = self.fields;
        check_config(fields)?;
        let config = lookup_name(fields.text("tenant"), fields.text("group"), fields.text("dataId"))?;
        let (configs, identity) = (self.gateway.configs.of(&config.namespace), self.identity().await?);
        let found =
            configs.select(&identity, &config, gray_name(fields)?, Some(&self.profile().labels)).await?;
        found.ok_or_else(|| Kind::NoSuchConfig.because("config data not exist"))
    }

    pub(super) async fn query_config(self) -> Payload {
        const NAME: &str = "ConfigQueryResponse";
        match self.try_query().await {
            Ok((head, content)) => {
                let mut fields = json!({
                    "content": content,
                    "md5": head.md5,
                    "contentType": head.about.kind,
                    "lastModified": head.modified_ms,
                    // `tag` is omitted, because clients disagree on its type.
                    "beta": matches!(head.gray, Some(Rule::Beta(_))),
                });
                if !head.about.encrypted_data_key.is_empty() {
                    fields["encryptedDataKey"] = head.about.encrypted_data_key.into();
                }
                answered(NAME, fields)
            }
            Err(refusal) => refused(NAME, &refusal, json!({ "lastModified": 0, "beta": false })),
        }
    }

    async fn try_publish_config(self) -> Result<(), Refusal> {
        let config = named(self.fields)?;
        let more = self.fields.inner("additionMap");
        more.check()?;
        check_config(more)?;
        let about = About {
            encrypted_data_key: more
                .given("encryptedDataKey")
                .unwrap_or(self.fields.text("encryptedDataKey"))
                .to_owned(),
            ..about(more)
        };
        let cas_md5 = self.fields.given("casMd5").filter(|md5| !md5.is_empty()).map(str::to_owned);
        let text = |name| more.given(name).filter(|text| !text.is_empty()).unwrap_or(self.fields.text(name));
        let is_beta = more.flag("beta", false) || self.fields.flag("beta", false);
        let rule = gray::requested_rule(is_beta, text("betaIps"), text("tag"))?;
        let content = self.fields.text("content");
        let (configs, caller) = (self.gateway.configs.of(&config.namespace), self.caller().await?);
        configs.publish(config, rule, content, cas_md5, about, caller).await
    }

    pub(super) async fn publish_config(self) -> Payload {
        done("ConfigPublishResponse", self.try_publish_config().await)
    }

    async fn try_remove_config(self) -> Result<(), Refusal> {
        let config = named(self.fields)?;
        let (configs, caller) = (self.gateway.configs.of(&config.namespace), self.caller().await?);
        configs.remove(config, gray_name(self.fields)?, caller).await
    }

    pub(super) async fn remove_config(self) -> Payload {
        done("ConfigRemoveResponse", self.try_remove_config().await)
    }

    async fn try_listen(self) -> Result<Vec<Value>, Refusal> {
        let held = self.fields.list("configListenContexts").map(|fields| {
            let namespace = fields.given("tenant").map(str::to_owned);
            let config = unchecked_name(fields.text("tenant"), fields.text("group"), fields.text("dataId"));
            Held { config, namespace, md5: fields.text("md5").to_owned() }
        });
        let held: Vec<Held> = held.collect();
        if !self.fields.flag("listen", true) {
            held.iter().for_each(|held| self.gateway.configs.ignore(self.connection, &held.config));
            return Ok(Vec::new());
        }
        let (identity, profile) = (self.identity().await?, self.profile());
        let differing = self.gateway.configs.listen(&identity, self.connection, &profile, &held).await?;
        let changed = |held: Held| {
            let mut changed = json!({ "dataId": held.config.data_id, "group": held.config.group });
            // Clients compare the namespace with the one they sent, so echo it unchanged.
            if let Some(namespace) = held.namespace {
                changed["tenant"] = namespace.into();
            }
            changed
        };
        Ok(differing.into_iter().map(changed).collect())
    }

    pub(super) async fn listen_to_configs(self) -> Payload {
        const NAME: &str = "ConfigChangeBatchListenResponse";
        match self.try_listen().await {
            Ok(changed) => answered(NAME, json!({ "changedConfigs": changed })),
            Err(refusal) => refused(NAME, &refusal, json!({ "changedConfigs": [] })),
        }
    }
}

/// Builds a response that carries only success or a refusal.
pub(super) fn done(name: &str, done: Result<(), Refusal>) -> Payload {
    match done {
        Ok(()) => answered(name, json!({})),
        Err(refusal) => refused(name, &refusal, json!({})),
    }
}
