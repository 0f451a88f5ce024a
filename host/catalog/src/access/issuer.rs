//! The catalog's records of OpenID Connect providers, and the choice of the one that must verify a JWT.

use super::{AccessState, IssuerSettings, ResourceScope, Scoped};
use quorate_types::{NameError, TenantName, check_name_part};
use std::{fmt, str::FromStr, sync::Arc};

/// `tenant/name` for an issuer of end users, or `name` for an issuer of operators.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct IssuerName {
    tenant: Option<TenantName>,
    name: Arc<str>,
}

impl IssuerName {
    /// The tenant, or `None` for an issuer of the cluster.
    #[must_use]
    pub fn tenant(&self) -> Option<&TenantName> {
        self.tenant.as_ref()
    }

    /// The tenant's name, or an empty string for an issuer of the cluster.
    #[must_use]
    pub fn owner(&self) -> &str {
        self.tenant().map_or("", TenantName::as_str)
    }

    /// The name without the tenant.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }
}

impl FromStr for IssuerName {
    type Err = NameError;

    fn from_str(text: &str) -> Result<Self, NameError> {
        let (tenant, name) = text.split_once('/').map_or((None, text), |(tenant, name)| (Some(tenant), name));
        check_name_part(name)?;
        Ok(Self { tenant: tenant.map(str::parse).transpose()?, name: name.into() })
    }
}

impl fmt::Display for IssuerName {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.tenant {
            Some(tenant) => write!(formatter, "{tenant}/{}", self.name),
            None => formatter.write_str(&self.name),
        }
    }
}

impl Scoped for IssuerName {
    fn resource_scope(&self) -> ResourceScope<'_> {
        self.tenant.resource_scope()
    }
}

/// A provider whose JWTs the cluster accepts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Issuer {
    /// Never reused. It changes whenever the settings do, so whatever was derived from them is valid for one ID.
    pub id: u64,
    pub name: IssuerName,
    pub settings: IssuerSettings,
    /// A JSON Web Key Set in canonical form. The catalog does not parse it.
    pub keys: String,
    /// The number of times that the keys have changed.
    pub keys_version: u64,
    /// When the keys were last set, even to the same ones, in milliseconds since the Unix epoch.
    pub keys_synced_ms: u64,
}

impl Issuer {
    /// Whether the keys have not been set for longer than the settings allow.
    #[must_use]
    pub fn has_stale_keys(&self, now_ms: u64) -> bool {
        let age_ms_max = self.settings.keys_stale_after_ms;
        age_ms_max > 0 && now_ms.saturating_sub(self.keys_synced_ms) > age_ms_max
    }
}

/// The parameters of an issuer to register.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewIssuer {
    pub name: IssuerName,
    /// They must have passed [`IssuerSettings::validate`].
    pub settings: IssuerSettings,
    /// See [`Issuer::keys`].
    pub keys: String,
    /// Whether to replace an issuer of this name.
    pub replace: bool,
}

impl AccessState {
    /// Returns the cluster's issuers and then the tenants', sorted by name.
    pub fn issuers(&self) -> impl Iterator<Item = &Issuer> {
        self.issuers.values().flatten().map(Arc::as_ref)
    }

    /// Whether the cluster or any tenant has an issuer.
    #[must_use]
    pub fn has_issuers(&self) -> bool {
        !self.issuers.is_empty()
    }

    /// Whether any issuer was ever registered, including deleted ones.
    #[must_use]
    pub fn has_ever_had_issuers(&self) -> bool {
        self.last_issuer_id > 0
    }

    /// Returns a tenant's issuers, or the cluster's if `owner` is empty, sorted by name.
    pub fn issuers_of<'a>(&'a self, owner: &str) -> impl Iterator<Item = &'a Issuer> + use<'a> {
        self.issuers.get(owner).into_iter().flatten().map(Arc::as_ref)
    }

    #[must_use]
    pub fn issuer(&self, name: &IssuerName) -> Option<&Issuer> {
        self.issuers_of(name.owner()).find(|issuer| issuer.name == *name)
    }

    /// Chooses the issuer of a JWT, among those whose URL and audience it names. The cluster's issuers take
    /// precedence. Otherwise only the tenant of the addressed `group` counts, so that no tenant can affect the
    /// users of another.
    pub fn choose_issuer(&self, group: Option<&str>, is_named: impl Fn(&Issuer) -> bool) -> Option<&Issuer> {
        self.issuers_of("").find(|issuer| is_named(issuer)).or_else(|| {
            let group = group?;
            let named = self.issuers_of(group.split_once('/')?.0).filter(|issuer| is_named(issuer));
            named.min_by_key(|issuer| !issuer.settings.covers(group))
        })
    }

    pub(crate) fn insert_issuer(&mut self, issuer: Arc<Issuer>) {
        let issuers = self.issuers.entry(issuer.name.owner().to_owned()).or_default();
        match issuers.binary_search_by(|other| other.name.cmp(&issuer.name)) {
            Ok(index) => issuers[index] = issuer,
            Err(index) => issuers.insert(index, issuer),
        }
    }
}
