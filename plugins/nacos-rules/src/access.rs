//! Decides which requests a token that is limited to namespaces may make.
//!
//! The matches have no wildcard arm, so a new request does not compile until it has a rule.

use crate::listeners::Subject;
use crate::{config, naming};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The role under which the host presents both end users and limited tokens to a plugin.
const USER_ROLE: &str = "user";
/// The start of a limited token's name. An end user's name starts with `user:`.
const TOKEN_PREFIX: &str = "token:";

/// A level of access to a namespace.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Level {
    Read,
    Write,
}

/// The claims of a limited token, such as `{"namespaces":{"dev":"write","prod":"read"}}`.
#[derive(Clone, Debug, Deserialize)]
pub struct Grants {
    namespaces: BTreeMap<String, Level>,
}

/// The payload with which a plugin rejects a request that its caller may not make.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "code", rename = "FORBIDDEN")]
pub struct Forbidden {
    /// The human-readable explanation.
    pub message: String,
}

/// The permissions of a caller.
#[derive(Clone, Debug)]
pub enum Access {
    /// The caller's role, which the host has checked, applies to all namespaces.
    Unlimited,
    /// The caller may use only these namespaces.
    Limited(Grants),
}

/// Returns the token's own name, if the caller is a limited token.
#[must_use]
pub fn limited_token_name<'name>(role: &str, name: &'name str) -> Option<&'name str> {
    name.strip_prefix(TOKEN_PREFIX).filter(|_| role == USER_ROLE)
}

impl Access {
    /// Determines the permissions of an authenticated caller from its parsed claims.
    ///
    /// # Errors
    /// If the caller is an end user, whose issuer could claim anything, or a limited token without grants.
    pub fn of(role: &str, name: &str, grants: Option<Grants>) -> Result<Self, Forbidden> {
        if role != USER_ROLE {
            return Ok(Self::Unlimited);
        }
        limited_token_name(role, name).and(grants).map(Self::Limited).ok_or_else(|| Forbidden {
            message: "this plugin does not serve end users; use a token from `quorate token create`"
                .to_owned(),
        })
    }

    /// Returns whether a listing may show this namespace.
    #[must_use]
    pub fn may_read(&self, namespace: &str) -> bool {
        self.allows(namespace, Level::Read)
    }

    fn allows(&self, namespace: &str, level: Level) -> bool {
        match self {
            Self::Unlimited => true,
            Self::Limited(grants) => {
                grants.namespaces.get(namespace).is_some_and(|granted| *granted >= level)
            }
        }
    }

    fn require(&self, namespace: &str, level: Level) -> Result<(), Forbidden> {
        if self.allows(namespace, level) {
            return Ok(());
        }
        let verb = if level == Level::Read { "read" } else { "change" };
        let message = format!(
            "the token may not {verb} the namespace {namespace:?}; grant that with `quorate token change`"
        );
        Err(Forbidden { message })
    }

    fn require_unlimited(&self) -> Result<(), Forbidden> {
        match self {
            Self::Unlimited => Ok(()),
            Self::Limited(_) => Err(Forbidden {
                message: "this request needs a token that is not limited to namespaces".to_owned(),
            }),
        }
    }

    /// Authorizes an operation of the `naming` plugin.
    ///
    /// # Errors
    /// If a limited token lacks write access, or the operation involves a lease or a limit.
    pub fn check_naming_operation(&self, operation: &naming::Operation) -> Result<(), Forbidden> {
        use naming::Operation;
        match operation {
            Operation::Register { service, gateway: None, .. }
            | Operation::Deregister { service, .. }
            | Operation::Override { service, .. }
            | Operation::Checked { service, .. }
            | Operation::CreateService { service, .. }
            | Operation::UpdateService { service, .. }
            | Operation::UpdateCluster { service, .. }
            | Operation::RemoveService { service } => self.require(&service.namespace, Level::Write),
            Operation::Register { gateway: Some(_), .. }
            | Operation::Timed { .. }
            | Operation::Alive { .. }
            | Operation::Advertise { .. }
            | Operation::Publish { .. }
            | Operation::Close { .. }
            | Operation::TakeOver { .. }
            | Operation::LimitInstances { .. } => self.require_unlimited(),
        }
    }

    /// Authorizes a query of the `naming` plugin. The answer to `Namespaces` must still be filtered.
    ///
    /// # Errors
    /// If a limited token lacks read access, or the query spans namespaces.
    pub fn check_naming_query(&self, query: &naming::Query) -> Result<(), Forbidden> {
        use naming::Query;
        let read = |service: &naming::ServiceName| self.require(&service.namespace, Level::Read);
        match query {
            Query::Version | Query::Namespaces => Ok(()),
            Query::Services { names } => names.iter().try_for_each(read),
            Query::Instances { service, .. } | Query::Inspect { service } => read(service),
            Query::List { namespace, .. } | Query::Labels { namespace, .. } | Query::Usage { namespace } => {
                self.require(namespace, Level::Read)
            }
            Query::Search(search) => {
                self.require(&search.namespace, Level::Read)?;
                search.after.iter().try_for_each(read)
            }
            Query::Gateways | Query::Persistent { .. } | Query::Changes { .. } => self.require_unlimited(),
        }
    }

    /// Authorizes a command of the `config` plugin.
    ///
    /// # Errors
    /// If a limited token lacks write access, or the command is a report or manages a namespace.
    pub fn check_config_command(&self, command: &config::Command) -> Result<(), Forbidden> {
        use config::Command;
        match command {
            Command::Publish { config, .. }
            | Command::Remove { config, .. }
            | Command::Promote { config, .. } => self.require(&config.namespace, Level::Write),
            Command::ReportListeners(_)
            | Command::ReportPushes { .. }
            | Command::SetLimits { .. }
            | Command::LimitHistory { .. }
            | Command::DescribeNamespace { .. }
            | Command::RemoveNamespace { .. } => self.require_unlimited(),
        }
    }

    /// Authorizes a query of the `config` plugin. The answers to `Namespaces` and `Limits` must still be
    /// filtered.
    ///
    /// # Errors
    /// If a limited token lacks read access, or the query spans namespaces.
    pub fn check_config_query(&self, query: &config::Query) -> Result<(), Forbidden> {
        use config::Query;
        let read = |config: &config::ConfigName| self.require(&config.namespace, Level::Read);
        match query {
            Query::Version | Query::Namespaces | Query::Limits => Ok(()),
            Query::Get { config, .. }
            | Query::GetGray { config, .. }
            | Query::Grays { config }
            | Query::Listeners(Subject::Config(config))
            | Query::Pushes { config, .. }
            | Query::Past { config, .. }
            | Query::GrayPast { config, .. }
            | Query::PastContent { config, .. } => read(config),
            Query::Listeners(Subject::Service(service)) => self.require(&service.namespace, Level::Read),
            Query::ClientListeners { namespace, .. } | Query::HistoryUsage { namespace } => {
                self.require(namespace, Level::Read)
            }
            Query::Md5s { configs, .. } => configs.iter().try_for_each(read),
            Query::Search(search) => {
                self.require(&search.namespace, Level::Read)?;
                search.after.iter().try_for_each(read)
            }
            Query::Changes { .. } => self.require_unlimited(),
        }
    }
}
