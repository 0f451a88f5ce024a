//! Gray releases: their request parameters, and reads on behalf of a client.

use super::{Configs, parse_version};
use crate::refusal::{Refusal, RefusalKind};
use crate::upstream::{Identity, Read};
use bytes::Bytes;
use nacos_rules::config::{ConfigName, Head, Query};
use nacos_rules::gray::{GrayName, Labels, Rule};
use quorate_nacos_decisions::freshness::Origin;
use quorate_nacos_decisions::versions::Wanted;
use std::sync::atomic::{AtomicU64, Ordering};

/// Part of the message with which version 1 of the plugin rejects a client's labels.
const LABELS_REJECTED: &str = "unknown field `client`";

/// Returns the gray release rule in a publish request. Empty parameters count as absent.
pub(crate) fn requested_rule(is_beta: bool, beta_ips: &str, tag: &str) -> Result<Option<Rule>, Refusal> {
    if is_beta && beta_ips.is_empty() {
        return Err(RefusalKind::MissingParameter.with_message("A beta release requires 'betaIps'."));
    }
    let rule = match requested_name(!beta_ips.is_empty(), beta_ips, tag)? {
        None => return Ok(None),
        Some(GrayName::Beta) => Rule::Beta(beta_ips.split_terminator(',').map(str::to_owned).collect()),
        Some(GrayName::Tag(tag)) => Rule::Tag(tag),
    };
    rule.normalized().map(Some).map_err(|reason| RefusalKind::Invalid.with_message(reason))
}

/// Returns the gray release that a request names, if any.
pub(crate) fn requested_name(is_beta: bool, beta_ips: &str, tag: &str) -> Result<Option<GrayName>, Refusal> {
    if !is_beta && !beta_ips.is_empty() {
        return Err(RefusalKind::Invalid
            .with_message("'betaIps' applies only to publishing; pass beta=true instead."));
    }
    match (is_beta, tag) {
        (_, "") => Ok(is_beta.then_some(GrayName::Beta)),
        (true, _) => {
            Err(RefusalKind::Invalid.with_message("Param 'tag' cannot be combined with a beta release."))
        }
        (false, _) => {
            let rule = Rule::Tag(tag.to_owned())
                .normalized()
                .map_err(|reason| RefusalKind::Invalid.with_message(reason))?;
            Ok(Some(rule.name()))
        }
    }
}

/// Caches the finding that the group's plugin lacks gray releases, so that reads do not need two queries
/// each. The finding expires with the next change to a configuration, because a group that was upgraded in
/// the meantime has no gray release before then.
#[derive(Debug, Default)]
pub(super) struct GraySupport {
    changes: AtomicU64,
    /// The plugin counts as version 1 while `changes` is below this.
    unsupported_until: AtomicU64,
}

impl GraySupport {
    pub(super) fn invalidate(&self) {
        self.changes.fetch_add(1, Ordering::SeqCst);
    }
}

impl Configs {
    /// Runs a linearizable query with the client's labels, or without them on version 1 of the plugin.
    pub(super) async fn query_with_labels(
        &self,
        identity: &Identity,
        client: &Labels,
        query: impl Fn(Option<Labels>) -> Query,
    ) -> Result<(Bytes, Origin), Refusal> {
        let GraySupport { changes, unsupported_until } = &self.gray_support;
        let changes = changes.load(Ordering::SeqCst);
        if changes >= unsupported_until.load(Ordering::SeqCst) {
            match self.group.read(identity, &query(Some(client.clone())), Read::Current).await {
                Err(refusal) if refusal.message.contains(LABELS_REJECTED) => {
                    unsupported_until.store(changes + 1, Ordering::SeqCst);
                }
                result => return result,
            }
        }
        self.group.read(identity, &query(None), Read::Current).await
    }

    /// Reads the named gray release, or else the version for the client, or else the published version.
    /// Without a quorum, returns the last known answer.
    pub(crate) async fn select(
        &self,
        identity: &Identity,
        config: &ConfigName,
        gray: Option<GrayName>,
        client: Option<&Labels>,
    ) -> Result<Option<(Head, String)>, Refusal> {
        let get = |client| Query::Get { config: config.clone(), client };
        let wanted = Wanted { gray: gray.as_ref(), client };
        let current = async {
            let (reply, origin) = match (gray.clone(), client) {
                (Some(gray), _) => {
                    self.group
                        .read(identity, &Query::GetGray { config: config.clone(), gray }, Read::Current)
                        .await?
                }
                (None, Some(client)) => self.query_with_labels(identity, client, get).await?,
                (None, None) => self.group.read(identity, &get(None), Read::Current).await?,
            };
            let found = parse_version(&reply)?;
            self.remember(config, wanted, found.as_ref(), origin);
            Ok(found)
        };
        self.group.or_stale(current, self.select_stale(identity, config, wanted)).await
    }
}
