//! Keeps a copy of the configurations that clients use, and answers from it without a quorum.

use super::{Configs, ListenedConfig, parse_version};
use crate::refusal::Refusal;
use crate::upstream::{Identity, Read, parse_reply, unless_forbidden};
use nacos_rules::config::{ConfigName, Query};
use nacos_rules::gray::{Gray, Labels};
use nacos_rules::limits::Limits;
use quorate_nacos_decisions::freshness::Origin;
use quorate_nacos_decisions::last_known::Saved;
use quorate_nacos_decisions::versions::{Version, Versions, Wanted};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::mem;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

pub(super) const CACHE_BYTES_MAX: usize = 128 * 1024 * 1024;
const REFRESH_INTERVAL: Duration = Duration::from_millis(200);
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// A listen request spends at most this long on stale reads, and uses only the cache afterwards.
const LISTEN_READ_TIME: Duration = Duration::from_millis(400);

/// A `config` group's part of the cache file.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct SavedConfigs {
    /// Only release 0.4.0 reads it.
    changed_index: u64,
    limits: BTreeMap<String, Limits>,
    configs: Vec<Saved<ConfigName, Versions>>,
}

impl Configs {
    /// Returns a value that differs whenever there is something new to save.
    pub(crate) fn revision(&self) -> (u64, u64, BTreeMap<String, Limits>) {
        (self.group.floor(), self.cache.lock().revision(), self.admission.limits())
    }

    pub(crate) fn save(&self) -> SavedConfigs {
        let (changed_index, limits) = (self.group.watermark.lock().index(), self.admission.limits());
        let floor = self.group.floor();
        SavedConfigs { changed_index, limits, configs: self.cache.lock().save(floor) }
    }

    pub(crate) fn restore(&self, saved: SavedConfigs) {
        self.admission.set_limits(saved.limits);
        self.cache.lock().restore(saved.configs);
    }

    fn store(&self, config: &ConfigName, versions: Versions, origin: Origin) {
        let mut cache = self.cache.lock();
        cache.store(config.clone(), Arc::new(versions), origin, self.group.now());
        cache.trim(|_| false);
    }

    /// Returns the cached versions of a configuration, and keeps them current from now on.
    pub(super) fn track(&self, config: &ConfigName) -> Arc<Versions> {
        let cached = self.cache.lock().get(config).cloned();
        cached.unwrap_or_else(|| {
            self.store(config, Versions::default(), Origin::default());
            self.refresh_due.lock().insert(config.clone());
            Arc::default()
        })
    }

    /// Records an answer before the client gets it, so that an outage cannot bring back an older one.
    pub(super) fn remember(
        &self,
        config: &ConfigName,
        wanted: Wanted<'_>,
        found: Option<&Version>,
        origin: Origin,
    ) {
        let cached = self.track(config);
        if cached.select(wanted) != Some(found) {
            self.store(config, cached.corrected(wanted, found), origin);
            self.refresh_due.lock().insert(config.clone());
        }
    }

    /// Reads all versions of a configuration into the cache.
    async fn load(&self, identity: &Identity, config: &ConfigName, read: Read) -> Result<(), Refusal> {
        let get = Query::Get { config: config.clone(), client: None };
        let (reply, mut origin) = self.group.read(identity, &get, read).await?;
        let mut all = Vec::from_iter(parse_version(&reply)?);
        let grays: Vec<Gray> =
            match self.group.read(identity, &Query::Grays { config: config.clone() }, read).await {
                Err(refusal) if refusal.needs_upgrade() => Vec::new(),
                result => {
                    let (reply, later) = result?;
                    origin = origin.combine(later);
                    parse_reply(&reply)?
                }
            };
        for gray in grays {
            let Some(rule) = gray.head.gray else { continue };
            let get = Query::GetGray { config: config.clone(), gray: rule.name() };
            let (reply, later) = self.group.read(identity, &get, read).await?;
            origin = origin.combine(later);
            all.extend(parse_version(&reply)?);
        }
        let is_complete = !origin.is_behind();
        if is_complete || self.cache.lock().peek(config).is_none_or(|cached| cached.is_improved_by(&all)) {
            self.store(config, Versions { all, is_complete }, origin);
            if read != Read::Current {
                self.refresh_due.lock().insert(config.clone());
            }
        }
        Ok(())
    }

    fn cached(&self, config: &ConfigName, wanted: Wanted<'_>) -> Option<Option<Version>> {
        let (floor, mut cache) = (self.group.floor(), self.cache.lock());
        let is_doubtful = cache.is_doubtful(config, floor);
        cache.get(config)?.answer(wanted, is_doubtful).map(Option::<&Version>::cloned)
    }

    /// Returns the newer of the cached version and a surviving replica's.
    pub(super) async fn select_stale(
        &self,
        identity: &Identity,
        config: &ConfigName,
        wanted: Wanted<'_>,
    ) -> Result<Option<Version>, Refusal> {
        self.group.authorize(identity, &config.namespace, false)?;
        let is_optional = self.cached(config, wanted).is_some();
        unless_forbidden(self.load(identity, config, Read::Stale { is_optional }).await)?;
        self.has_served_stale.store(true, Ordering::SeqCst);
        self.cached(config, wanted).ok_or_else(|| self.group.unknown())
    }

    /// Returns the configurations of which the client has no content although there is some. Any other
    /// difference waits for the quorum, because the client's copy may be the newer one.
    pub(super) async fn outdated_stale(
        &self,
        identity: &Identity,
        client: &Labels,
        listened: &[ListenedConfig],
    ) -> Result<Vec<ListenedConfig>, Refusal> {
        let (wanted, started) = (Wanted { gray: None, client: Some(client) }, self.group.now());
        let mut outdated = Vec::new();
        for entry @ ListenedConfig { config, md5, .. } in listened {
            self.group.authorize(identity, &config.namespace, false)?;
            if !md5.is_empty() {
                continue;
            }
            if self.group.now() < started + LISTEN_READ_TIME && self.cached(config, wanted).is_none() {
                unless_forbidden(self.load(identity, config, Read::Stale { is_optional: true }).await)?;
            }
            if self.cached(config, wanted).flatten().is_some() {
                outdated.push(entry.clone());
            }
        }
        self.has_served_stale.store(true, Ordering::SeqCst);
        Ok(outdated)
    }

    /// Records that the configurations in `names`, or all, have changed at `index`, and schedules a refresh of the cached ones.
    pub(super) fn doubt(&self, names: Option<&[ConfigName]>, index: u64) {
        let (mut cache, now) = (self.cache.lock(), self.group.now());
        let mut names =
            names.map_or_else(|| cache.iter().map(|(name, _)| name.clone()).collect(), <[_]>::to_vec);
        names.retain(|name| cache.doubt(name, index, now));
        self.refresh_due.lock().extend(names);
    }

    /// Reloads the cached configurations that have changed. Never returns.
    pub(super) async fn refresh_cache(&self) {
        loop {
            self.group.sleep(REFRESH_INTERVAL).await;
            let due = mem::take(&mut *self.refresh_due.lock());
            for config in due {
                let is_cached = self.cache.lock().peek(&config).is_some();
                if is_cached
                    && let Err(refusal) = self.load(&self.gateway_identity, &config, Read::Current).await
                {
                    tracing::debug!(data_id = config.data_id, "failed to refresh the cache: {refusal}");
                    self.refresh_due.lock().insert(config);
                    self.group.sleep(RETRY_DELAY).await;
                }
            }
        }
    }

    /// After stale answers, makes all listeners compare again once the quorum is back. Never returns.
    pub(super) async fn recheck_listeners(&self) {
        loop {
            self.group.sleep(RETRY_DELAY).await;
            if self.has_served_stale.load(Ordering::SeqCst)
                && self.group.probe(&self.gateway_identity).await.is_ok()
            {
                self.has_served_stale.store(false, Ordering::SeqCst);
                self.notify(None);
            }
        }
    }
}
