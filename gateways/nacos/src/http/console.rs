//! Handles the HTTP requests of the Nacos console API: login and namespaces.

use super::reply::Reply;
use super::request::HttpRequest;
use crate::fields::or_default;
use crate::refusal::{Refusal, RefusalKind};
use crate::upstream::parse_reply;
use nacos_rules::DEFAULT_NAMESPACE;
use nacos_rules::config::{Namespace, Query};
use nacos_rules::limits::Limits;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::hash::{BuildHasher, Hasher, RandomState};
use std::time::{Duration, SystemTime};

/// The longest time for which a client uses its access token before it logs in again.
const TOKEN_TTL_S: u64 = 18_000;
/// The quota of configurations reported for a namespace without a limit. It is not enforced.
const REPORTED_QUOTA: u32 = 200;

impl HttpRequest<'_> {
    /// Handles a login. The password is a Quorate token, and is returned as the access token for later
    /// requests.
    pub(crate) async fn log_in(&self) -> Result<Reply, Refusal> {
        let (user, password) = (self.fields().text("username"), self.fields().text("password"));
        if user.is_empty() || password.is_empty() {
            return Err(
                RefusalKind::MissingParameter.with_message("Param 'username' and 'password' are required.")
            );
        }
        let identity = self.gateway.callers.log_in(user, password).await?;
        let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        let remaining_s = |expires_ms: u64| Duration::from_millis(expires_ms).saturating_sub(now).as_secs();
        Ok(json!({
            "accessToken": password,
            "tokenTtl": identity.expires_ms().map_or(TOKEN_TTL_S, |expires_ms| remaining_s(expires_ms).min(TOKEN_TTL_S)),
            "globalAdmin": identity.is_admin(),
            "username": quorate_client::mask_tokens(user),
        })
        .into())
    }

    /// Returns the namespaces that the caller may read, with `public` first.
    pub(super) async fn all_namespaces(&self) -> Result<Vec<Namespace>, Refusal> {
        let (mut all, identity) = (Vec::new(), self.identity().await?);
        for (_, configs) in self.gateway.configs.entries() {
            all.extend(configs.namespaces(&identity).await?);
        }
        if !all.iter().any(|namespace| namespace.id == DEFAULT_NAMESPACE) {
            all.push(Namespace {
                id: DEFAULT_NAMESPACE.to_owned(),
                name: DEFAULT_NAMESPACE.to_owned(),
                description: String::new(),
                configs: 0,
            });
        }
        all.retain(|namespace| self.gateway.may_read(&identity, &namespace.id));
        all.sort_by_cached_key(|namespace| (namespace.id != DEFAULT_NAMESPACE, namespace.id.clone()));
        Ok(all)
    }

    /// Returns the limits of all namespaces. A group whose plugin predates limits has none.
    async fn all_limits(&self) -> Result<BTreeMap<String, Limits>, Refusal> {
        let (mut all, identity) = (BTreeMap::new(), self.identity().await?);
        for (_, configs) in self.gateway.configs.entries() {
            match configs.query(&identity, &Query::Limits).await {
                Err(refusal) if refusal.needs_upgrade() => {}
                reply => all.append(&mut parse_reply(&reply?)?),
            }
        }
        Ok(all)
    }

    fn namespace_json(&self, namespace: &Namespace, limits: &BTreeMap<String, Limits>) -> Value {
        let is_public = namespace.id == DEFAULT_NAMESPACE;
        json!({
            "namespace": if is_public && self.is_v1() { "" } else { &namespace.id },
            "namespaceShowName": namespace.name,
            "namespaceDesc": namespace.description,
            "quota": limits.get(&namespace.id).and_then(|limits| limits.configs).unwrap_or(REPORTED_QUOTA),
            "configCount": namespace.configs,
            "type": if is_public { 0 } else { 2 },
        })
    }

    pub(crate) async fn namespaces(&self) -> Result<Reply, Refusal> {
        let all = self.all_namespaces().await?;
        let limits = self.all_limits().await?;
        let items: Vec<Value> = all.iter().map(|namespace| self.namespace_json(namespace, &limits)).collect();
        Ok(if self.is_v1() { json!({ "code": 200, "data": items }) } else { json!(items) }.into())
    }

    pub(crate) async fn namespace_exists(&self) -> Result<Reply, Refusal> {
        let (id, all) = (self.fields().text("customNamespaceId"), self.all_namespaces().await?);
        Ok(json!(all.iter().any(|namespace| namespace.id == id)).into())
    }

    pub(crate) async fn get_namespace(&self) -> Result<Reply, Refusal> {
        self.authorize().await?;
        let id = or_default(self.namespace(), DEFAULT_NAMESPACE);
        let all = self.all_namespaces().await?;
        let missing = || RefusalKind::NoSuchNamespace.with_message(format!("namespace {id} not found"));
        let found = all.iter().find(|namespace| namespace.id == id).ok_or_else(missing)?;
        Ok(self.namespace_json(found, &self.all_limits().await?).into())
    }

    async fn save_namespace(
        &self,
        id: String,
        name_aliases: [&str; 2],
        is_new: bool,
    ) -> Result<Reply, Refusal> {
        let (name, description) =
            (self.aliased_text(name_aliases).to_owned(), self.fields().text("namespaceDesc").to_owned());
        let (configs, identity) = (self.gateway.configs.for_namespace(&id), self.identity().await?);
        let namespace = Namespace { id, name, description, configs: 0 };
        boolean_reply(configs.describe_namespace(&identity, namespace, is_new).await)
    }

    pub(crate) async fn create_namespace(&self) -> Result<Reply, Refusal> {
        let id = match self.aliased_text(["customNamespaceId", "namespaceId"]) {
            "" => format!("{:016x}", RandomState::new().build_hasher().finish()),
            id => id.to_owned(),
        };
        self.save_namespace(id, ["namespaceName", "namespaceShowName"], true).await
    }

    pub(crate) async fn update_namespace(&self) -> Result<Reply, Refusal> {
        let id = self.aliased_text(["namespace", "namespaceId"]).to_owned();
        self.save_namespace(id, ["namespaceShowName", "namespaceName"], false).await
    }

    pub(crate) async fn remove_namespace(&self) -> Result<Reply, Refusal> {
        let (configs, identity) =
            (self.gateway.configs.for_namespace(self.namespace()), self.identity().await?);
        boolean_reply(configs.remove_namespace(&identity, self.namespace()).await)
    }
}

/// Converts a result to the `true` or `false` that namespace calls return. Only unavailability, permission
/// and quota errors are reported as errors.
fn boolean_reply(result: Result<(), Refusal>) -> Result<Reply, Refusal> {
    match result {
        Ok(()) => Ok(json!(true).into()),
        Err(refusal)
            if matches!(
                refusal.kind,
                RefusalKind::Unavailable | RefusalKind::Forbidden | RefusalKind::OverQuota
            ) =>
        {
            Err(refusal)
        }
        Err(_) => Ok(json!(false).into()),
    }
}
