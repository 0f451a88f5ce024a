//! Gray releases: versions of a configuration that only some clients receive.

use crate::config::{Author, By, Head};
use crate::names::check_tag;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::net::IpAddr;

/// The maximum number of gray releases of one configuration, as in Nacos.
pub const GRAYS_MAX: usize = 10;
/// The maximum number of addresses in a beta release.
pub const BETA_ADDRESSES_MAX: usize = 256;

/// Identifies one of a configuration's gray releases.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum GrayName {
    /// The beta release. A configuration has at most one.
    Beta,
    /// The release for this tag.
    Tag(String),
}

impl fmt::Display for GrayName {
    /// Formats the name as Nacos' `grayName`. The text is also part of store keys.
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Beta => formatter.write_str("beta"),
            Self::Tag(tag) => write!(formatter, "tag_{tag}"),
        }
    }
}

/// Selects the clients that receive a gray release.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Rule {
    /// Clients at these IP addresses. Takes precedence over tags.
    Beta(Vec<String>),
    /// Clients with this tag.
    Tag(String),
}

impl Rule {
    /// Returns the name of the gray release that this rule belongs to.
    #[must_use]
    pub fn name(&self) -> GrayName {
        match self {
            Self::Beta(_) => GrayName::Beta,
            Self::Tag(tag) => GrayName::Tag(tag.clone()),
        }
    }

    /// Validates the rule and converts its addresses to their canonical form.
    ///
    /// # Errors
    /// If the tag, an address or the number of addresses is invalid.
    pub fn normalized(self) -> Result<Self, String> {
        match self {
            Self::Tag(tag) => check_tag(&tag).map(|()| Self::Tag(tag)),
            Self::Beta(ips) if ips.is_empty() || ips.len() > BETA_ADDRESSES_MAX => {
                Err(format!("a beta release needs 1 to {BETA_ADDRESSES_MAX} addresses, not {}", ips.len()))
            }
            Self::Beta(ips) => {
                let invalid =
                    |ip| format!("{ip:?} is not an IP address; list each client, without a port or mask");
                let canonical = ips.iter().map(|ip| canonical_ip(ip).ok_or_else(|| invalid(ip)));
                canonical.collect::<Result<_, _>>().map(Self::Beta)
            }
        }
    }

    /// Whether a normalized rule selects this client.
    #[must_use]
    pub fn matches(&self, client: &Labels) -> bool {
        match self {
            Self::Beta(ips) => canonical_ip(&client.ip).is_some_and(|ip| ips.contains(&ip)),
            Self::Tag(tag) => *tag == client.tag,
        }
    }
}

/// Returns the canonical form of an IP address. Accepts the brackets that Java puts around IPv6 addresses.
#[must_use]
pub fn canonical_ip(text: &str) -> Option<String> {
    let ip: IpAddr = text.trim().trim_matches(['[', ']']).parse().ok()?;
    Some(ip.to_canonical().to_string())
}

/// The properties of a client that gray release rules match. Clients report them unverified, so they provide
/// no access control.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Labels {
    /// The client's IP address.
    pub ip: String,
    /// The client's tag, or empty.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub tag: String,
}

/// A gray release without its content.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Gray {
    /// The metadata. Its `gray` field holds the rule.
    pub head: Head,
    /// The publisher, according to the client.
    pub by: By,
    /// The verified publisher. Absent without a token.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub author: Option<Author>,
}
