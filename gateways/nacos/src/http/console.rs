//! Handles the HTTP requests of the Nacos console API: login and namespaces.

use super::reply::Reply;
use super::request::Asked;
use crate::fields::or_default;
use crate::refusal::{Kind, Refusal};
use nacos_rules::DEFAULT_NAMESPACE;
use nacos_rules::config::Namespace;
use serde_json::{Value, json};
use std::hash::{BuildHasher, Hasher, RandomState};
use std::time::{Duration, SystemTime};

/// The longest time for which a client uses its access token before it logs in again.
const TOKEN_SECONDS: u64 = 18_000;
/// The quota of configurations reported for each namespace. Consoles display it, but it is not enforced.
const QUOTA_SHOWN: u64 = 200;

impl Asked<'_> {
    /// Handles a login. The password is a Quorate token, and is returned as the access token for later
    /// requests.
    pub(crate) async fn log_in(&self) -> Result<Reply, Refusal> {
        let (user, password) = (self.fields().text("username"), self.fields().text("password"));
        if user.is_empty() || password.is_empty() {
            return Err(Kind::Missing.because("Param 'username' and 'password' are required."));
        }
        let identity = self.gateway.callers.log_in(user, password).await?;
        let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        let left = |ends_ms: u64| Duration::from_millis(ends_ms).saturating_sub(now).as_secs();
        Ok(json!({
            "accessToken": password,
            "tokenTtl": identity.ends_ms().map_or(TOKEN_SECONDS, |ends_ms| left(ends_ms).min(TOKEN_SECONDS)),
            "globalAdmin": identity.is_admin(),
            "username": quorate_client::mask_tokens(user),
        })
        .into())
    }

    /// Returns the namespaces of all partitions, with `public` first.
    async fn all_namespaces(&self) -> Result<Vec<Namespace>, Refusal> {
        let (mut all, identity) = (Vec::new(), self.identity().await?);
        for (_, configs) in self.gateway.configs.all() {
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
        all.sort_by_cached_key(|namespace| (namespace.id != DEFAULT_NAMESPACE, namespace.id.clone()));
        Ok(all)
    }

    fn is_first_version(&self) -> bool {
        self.path.starts_with("/v1/")
    }

    fn shown(&self, namespace: &Namespace) -> Value {
        let is_public = namespace.id == DEFAULT_NAMESPACE;
        json!({
            "namespace": if is_public && self.is_first_version() { "" } else { &namespace.id },
            "namespaceShowName": namespace.name,
            "namespaceDesc": namespace.description,
            "quota": QUOTA_SHOWN,
            "configCount": namespace.configs,
            "type": if is_public { 0 } else { 2 },
        })
    }

    pub(crate) async fn namespaces(&self) -> Result<Reply, Refusal> {
        let all = self.all_namespaces().await?;
        let shown: Vec<Value> = all.iter().map(|namespace| self.shown(namespace)).collect();
        Ok(if self.is_first_version() { json!({ "code": 200, "data": shown }) } else { json!(shown) }.into())
    }

    pub(crate) async fn namespace_exists(&self) -> Result<Reply, Refusal> {
        let (id, all) = (self.fields().text("customNamespaceId"), self.all_namespaces().await?);
        Ok(json!(all.iter().any(|namespace| namespace.id == id)).into())
    }

    pub(crate) async fn get_namespace(&self) -> Result<Reply, Refusal> {
        let id = or_default(self.namespace(), DEFAULT_NAMESPACE);
        let all = self.all_namespaces().await?;
        let missing = || Kind::NoSuchNamespace.because(format!("namespace {id} not found"));
        let found = all.iter().find(|namespace| namespace.id == id).ok_or_else(missing)?;
        Ok(self.shown(found).into())
    }

    async fn describe(&self, id: String, names: [&str; 2], new: bool) -> Result<Reply, Refusal> {
        let (name, description) =
            (self.any(names).to_owned(), self.fields().text("namespaceDesc").to_owned());
        let (configs, identity) = (self.gateway.configs.of(&id), self.identity().await?);
        let namespace = Namespace { id, name, description, configs: 0 };
        did(configs.describe_namespace(&identity, namespace, new).await)
    }

    pub(crate) async fn create_namespace(&self) -> Result<Reply, Refusal> {
        let id = match self.any(["customNamespaceId", "namespaceId"]) {
            "" => format!("{:016x}", RandomState::new().build_hasher().finish()),
            id => id.to_owned(),
        };
        self.describe(id, ["namespaceName", "namespaceShowName"], true).await
    }

    pub(crate) async fn update_namespace(&self) -> Result<Reply, Refusal> {
        let id = self.any(["namespace", "namespaceId"]).to_owned();
        self.describe(id, ["namespaceShowName", "namespaceName"], false).await
    }

    pub(crate) async fn remove_namespace(&self) -> Result<Reply, Refusal> {
        let (configs, identity) = (self.gateway.configs.of(self.namespace()), self.identity().await?);
        did(configs.remove_namespace(&identity, self.namespace()).await)
    }
}

/// Converts a result to the `true` or `false` that namespace calls return. Only unavailability, permission
/// and quota errors are reported as errors.
fn did(done: Result<(), Refusal>) -> Result<Reply, Refusal> {
    match done {
        Ok(()) => Ok(json!(true).into()),
        Err(refusal) if matches!(refusal.kind, Kind::Unavailable | Kind::Forbidden | Kind::OverQuota) => {
            Err(refusal)
        }
        Err(_) => Ok(json!(false).into()),
    }
}
