use super::{Grant, Quotas, Token, Who};
use quorate_types::{
    GroupLimits, GroupName, Level, NodeId, PerNode, Rates, SecretDigest, SecurityStep, TenantName, TokenId,
};

/// By whose right a change is asked for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Requester {
    /// The token; none: none was shown.
    pub token: Option<TokenId>,
    /// The address that the call came from; empty, of somebody without a token: the node's own machine, and the
    /// user that the node runs as.
    pub from: String,
}

impl Requester {
    /// Who that is.
    #[must_use]
    pub fn who(&self) -> Who {
        match self.token {
            Some(token) => Who::Token(token),
            None if self.from.is_empty() => Who::Local,
            None => Who::Anyone,
        }
    }
}

/// What is to change about tenants, tokens and who is served.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AccessChange {
    /// A tenant is to be there. Doing it again is no change.
    CreateTenant { name: TenantName },
    /// A tenant is changed. What is missing stays.
    ChangeTenant {
        name: TenantName,
        shares_plugins: Option<bool>,
        paused: Option<bool>,
        quotas: Option<Quotas>,
    },
    /// A tenant without groups is deleted, with its plugins and tokens.
    DeleteTenant { name: TenantName },
    /// A group takes no commands and no queries from now on, or takes them again.
    PauseGroup { name: GroupName, paused: bool },
    /// A token is made.
    CreateToken(NewToken),
    /// Restores tokens, ordered by ID. Those that already exist with the same secret are skipped.
    ImportTokens(Vec<Token>),
    /// A token may do something else where it is.
    ChangeToken { token: TokenId, grant: Grant },
    /// A token is of no use any more.
    RevokeToken { token: TokenId },
    /// The cluster does something else with clients that show no token.
    SetSecurity { step: SecurityStep },
    /// A node has on its disk that clients may be asked for tokens.
    NoteSecurityKept { node: NodeId },
}

impl AccessChange {
    /// What a node has to read to know this change.
    #[must_use]
    pub fn level(&self) -> Level {
        let quotas = match self {
            Self::ChangeTenant { quotas: Some(quotas), .. } => quotas,
            Self::ImportTokens(_)
            | Self::CreateToken(NewToken { grant: Grant::Backup { .. }, .. })
            | Self::ChangeToken { grant: Grant::Backup { .. }, .. } => return Level::BACKUPS,
            Self::ChangeToken { .. } | Self::NoteSecurityKept { .. } => return Level::NOTED,
            _ => return Level::TENANTS,
        };
        let of_limits = quotas.limits_max.keys().map(|name| GroupLimits::level_of(name)).max();
        if let Some(level) = of_limits.filter(|level| *level > Level::MEMORY) {
            level
        } else if quotas.per_node_max.memory_bytes.is_some() {
            Level::MEMORY
        } else if quotas.per_node_max != PerNode::default() {
            Level::PER_NODE
        } else if quotas.stored_bytes_max.is_some() || quotas.weight.is_some() {
            Level::FULL
        } else if quotas.rates_max != Rates::default() {
            Level::RATES
        } else {
            Level::TENANTS
        }
    }
}

/// A token that is to be made.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewToken {
    /// What people call it.
    pub name: String,
    /// What it may do, and where.
    pub grant: Grant,
    /// By this its secret is known.
    pub secret: SecretDigest,
    /// From when on it is of no use, in milliseconds since the Unix epoch.
    pub expires_ms: Option<u64>,
    /// A token that is revoked by this.
    pub replaces: Option<TokenId>,
}
