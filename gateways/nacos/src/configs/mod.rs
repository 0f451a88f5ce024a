//! Reads and writes the configurations in one `config` group, and notifies listeners of changes.

mod cached;
mod deliveries;
pub(crate) mod gray;
mod listened;

pub(crate) use cached::SavedConfigs;
pub(crate) use listened::{ListenedConfig, listened_namespaces};

use crate::admission::Admission;
use crate::callers::Caller;
use crate::connections::{Connection, Subject};
use crate::guarded::Guarded;
use crate::listener_index::{Listener, ListenerIndex, ListenerInfo};
use crate::refusal::{Refusal, RefusalKind};
use crate::upstream::{ChangeNotice, Group, Identity, Read, parse_reply};
use bytes::Bytes;
use nacos_rules::config::{
    About, Answer, CONTENT_BYTES_MAX, Command, ConfigName, Head, HistoryEntry, HistoryPage, Namespace, Query,
    SearchPage,
};
use nacos_rules::gray::{GrayName, Rule};
use nacos_rules::listeners::{self, Listeners, Profile, Report};
use nacos_rules::search::Search;
use quorate_nacos_decisions::last_known::LastKnown;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;
use tokio::sync::Notify;

/// The maximum number of MD5 hashes requested in one query.
const MD5S_PER_QUERY: usize = 500;
const LIMITS_POLL_INTERVAL: Duration = Duration::from_secs(2);

/// The gateway's handle to one `config` group, with the local clients that listen to it.
#[derive(Debug)]
pub(crate) struct Configs {
    /// The gateway's own identity, used to watch for changes and to tell the group which clients are
    /// listening.
    gateway_identity: Arc<Identity>,
    pub(crate) group: Arc<Group>,
    pub(crate) admission: Admission,
    cache: Guarded<LastKnown<ConfigName, quorate_nacos_decisions::versions::Versions>>,
    /// The cached configurations that must be read again.
    refresh_due: Guarded<BTreeSet<ConfigName>>,
    has_served_stale: AtomicBool,
    deliveries: Guarded<deliveries::Deliveries>,
    listener_index: ListenerIndex<ConfigName>,
    gray_support: gray::GraySupport,
}

/// Splits `bytes` into its first line and the remainder.
fn split_first_line(bytes: &Bytes) -> (Bytes, Bytes) {
    match bytes.iter().position(|byte| *byte == b'\n') {
        Some(end) => (bytes.slice(..end), bytes.slice(end + 1..)),
        None => (bytes.clone(), Bytes::new()),
    }
}

fn decode_content(content: &[u8]) -> String {
    String::from_utf8_lossy(content).into_owned()
}

/// Parses the reply to `get` or `get-gray`.
fn parse_version(reply: &Bytes) -> Result<Option<(Head, String)>, Refusal> {
    let (line, content) = split_first_line(reply);
    Ok(parse_reply::<Option<Head>>(&line)?.map(|head| (head, decode_content(&content))))
}

impl Configs {
    pub(crate) fn new(gateway_identity: &Arc<Identity>, group: Group) -> Self {
        Self {
            gateway_identity: gateway_identity.clone(),
            group: Arc::new(group),
            admission: Admission::default(),
            cache: Guarded::new(LastKnown::new(cached::CACHE_BYTES_MAX)),
            refresh_due: Guarded::default(),
            has_served_stale: AtomicBool::new(false),
            deliveries: Guarded::default(),
            listener_index: ListenerIndex::new(),
            gray_support: gray::GraySupport::default(),
        }
    }

    pub(crate) fn listener_index(&self) -> &ListenerIndex<ConfigName> {
        &self.listener_index
    }

    pub(crate) async fn query(&self, identity: &Identity, query: &Query) -> Result<Bytes, Refusal> {
        self.group.query(identity, query).await
    }

    /// Submits a client's command. It is refused in an outage.
    pub(crate) async fn submit(
        &self,
        identity: &Identity,
        command: &Command,
        content: &str,
        is_idempotent: bool,
    ) -> Result<Answer, Refusal> {
        let (answer, index) = self
            .group
            .change(Box::pin(self.submit_and_wait(identity, command, content, is_idempotent)))
            .await?;
        // The event may never arrive, and the gateway must not deny what it has acknowledged.
        self.group.record_change(index);
        if let Command::Publish { config, .. } | Command::Promote { config, .. } = command {
            self.doubt(Some(std::slice::from_ref(config)), index);
        }
        Ok(answer)
    }

    /// Submits a command, and waits through any outage. Also returns its log index.
    async fn submit_and_wait(
        &self,
        identity: &Identity,
        command: &Command,
        content: &str,
        is_idempotent: bool,
    ) -> Result<(Answer, u64), Refusal> {
        let line = serde_json::to_string(command)
            .map_err(|error| RefusalKind::Internal.with_message(error.to_string()))?;
        let (reply, index) =
            identity.submit(&self.group.name, format!("{line}\n{content}").into(), is_idempotent).await?;
        match parse_reply(&reply)? {
            Answer::Refused(refused) => Err(refused.into()),
            answer => Ok((answer, index)),
        }
    }

    pub(crate) async fn publish(
        &self,
        config: ConfigName,
        gray: Option<Rule>,
        content: &str,
        cas_md5: Option<String>,
        about: About,
        caller: Caller,
    ) -> Result<(), Refusal> {
        if content.len() > CONTENT_BYTES_MAX {
            let message = format!("the content is {} bytes; the limit is {CONTENT_BYTES_MAX}", content.len());
            return Err(RefusalKind::TooLarge.with_message(message));
        }
        // A compare-and-set is not idempotent: a retry would fail, because the first attempt has changed the
        // MD5.
        let is_idempotent = cas_md5.is_none();
        let identity = caller.identity.clone();
        let publish = Command::Publish { config, cas_md5, expect: None, gray, about, by: caller.into() };
        self.submit(&identity, &publish, content, is_idempotent).await?;
        self.gray_support.invalidate();
        Ok(())
    }

    pub(crate) async fn remove(
        &self,
        config: ConfigName,
        gray: Option<GrayName>,
        caller: Caller,
    ) -> Result<(), Refusal> {
        let identity = caller.identity.clone();
        let remove = Command::Remove { config, cas_md5: None, expect: None, gray, by: caller.into() };
        self.submit(&identity, &remove, "", true).await.map(drop)
    }

    pub(crate) async fn get(
        &self,
        identity: &Identity,
        config: &ConfigName,
    ) -> Result<Option<(Head, String)>, Refusal> {
        self.select(identity, config, None, None).await
    }

    pub(crate) async fn report_listeners(&self, report: Report) -> Result<(), Refusal> {
        self.submit_and_wait(&self.gateway_identity, &Command::ReportListeners(report), "", true)
            .await
            .map(drop)
    }

    pub(crate) async fn listeners(
        &self,
        identity: &Identity,
        config: ConfigName,
    ) -> Result<Listeners, Refusal> {
        parse_reply(&self.query(identity, &Query::Listeners(listeners::Subject::Config(config))).await?)
    }

    /// Returns all configurations that match the patterns, fetching every page.
    pub(crate) async fn search(
        &self,
        identity: &Identity,
        namespace: &str,
        data_id: &str,
        group: &str,
    ) -> Result<Vec<Head>, Refusal> {
        let mut all = Vec::new();
        let mut after = None;
        loop {
            let (namespace, data_id, group) = (namespace.to_owned(), data_id.to_owned(), group.to_owned());
            let search = Query::Search(Search { namespace, data_id, group, after, ..Search::default() });
            let found: SearchPage = parse_reply(&self.query(identity, &search).await?)?;
            all.extend(found.configs);
            after = found.after;
            if after.is_none() {
                return Ok(all);
            }
        }
    }

    pub(crate) async fn history(
        &self,
        identity: &Identity,
        config: &ConfigName,
        skip: usize,
        limit: usize,
    ) -> Result<HistoryPage, Refusal> {
        parse_reply(&self.query(identity, &Query::Past { config: config.clone(), skip, limit }).await?)
    }

    pub(crate) async fn history_entry(
        &self,
        identity: &Identity,
        config: &ConfigName,
        id: u64,
    ) -> Result<Option<(HistoryEntry, String)>, Refusal> {
        let reply = self.query(identity, &Query::PastContent { config: config.clone(), id }).await?;
        let (line, content) = split_first_line(&reply);
        let entry: Option<HistoryEntry> = parse_reply(&line)?;
        Ok(entry.map(|entry| (entry, decode_content(&content))))
    }

    pub(crate) async fn namespaces(&self, identity: &Identity) -> Result<Vec<Namespace>, Refusal> {
        parse_reply(&self.query(identity, &Query::Namespaces).await?)
    }

    pub(crate) async fn describe_namespace(
        &self,
        identity: &Identity,
        namespace: Namespace,
        is_new: bool,
    ) -> Result<(), Refusal> {
        self.submit(identity, &Command::DescribeNamespace { namespace, new: is_new }, "", true)
            .await
            .map(drop)
    }

    pub(crate) async fn remove_namespace(&self, identity: &Identity, id: &str) -> Result<(), Refusal> {
        self.submit(identity, &Command::RemoveNamespace { id: id.to_owned() }, "", true).await.map(drop)
    }

    /// Returns the listened configurations for which the client's MD5 differs from that of the version that
    /// it should receive.
    async fn outdated(
        &self,
        identity: &Identity,
        profile: &Profile,
        listened: &[ListenedConfig],
    ) -> Result<Vec<ListenedConfig>, Refusal> {
        let stale = self.outdated_stale(identity, &profile.labels, listened);
        self.group.or_stale(self.outdated_current(identity, profile, listened), stale).await
    }

    async fn outdated_current(
        &self,
        identity: &Identity,
        profile: &Profile,
        listened: &[ListenedConfig],
    ) -> Result<Vec<ListenedConfig>, Refusal> {
        let mut outdated = Vec::new();
        for chunk in listened.chunks(MD5S_PER_QUERY) {
            let query = |client| Query::Md5s {
                configs: chunk.iter().map(|listened| listened.config.clone()).collect(),
                client,
            };
            let md5s: Vec<String> =
                parse_reply(&self.query_with_labels(identity, &profile.labels, query).await?.0)?;
            for listened in chunk {
                self.track(&listened.config);
            }
            let pairs = chunk.iter().zip(md5s);
            outdated.extend(
                pairs.filter(|(listened, md5)| listened.md5 != *md5).map(|(listened, _)| listened.clone()),
            );
        }
        Ok(outdated)
    }

    /// Subscribes a connection to these configurations, and returns those that are already outdated.
    async fn listen(
        &self,
        identity: &Identity,
        connection: &Arc<Connection>,
        profile: &Arc<Profile>,
        listened: &[ListenedConfig],
    ) -> Result<Vec<ListenedConfig>, Refusal> {
        // Notifications do not pass the cluster's permission check.
        for listened in listened {
            self.group.authorize(identity, &listened.config.namespace, false)?;
        }
        for listened in listened {
            connection.listen(&listened.config, listened.namespace.clone());
            let listener = Listener::Connection(connection.clone());
            let info = ListenerInfo::new(profile, &listened.md5);
            self.listener_index.insert(&listened.config, connection.local_id(), listener, info);
        }
        let outdated = self.outdated(identity, profile, listened).await;
        let is_refused = outdated.as_ref().is_err_and(|refusal| refusal.kind == RefusalKind::Forbidden);
        if is_refused || connection.closed().is_cancelled() {
            listened.iter().for_each(|listened| self.unlisten(connection, &listened.config));
        }
        outdated
    }

    pub(crate) fn unlisten(&self, connection: &Connection, config: &ConfigName) {
        connection.unlisten(config);
        self.listener_index.remove(config, connection.local_id());
    }

    /// Registers a long poll, so that `changed` is notified when any of these configurations changes.
    fn add_long_poll(
        &self,
        profile: &Arc<Profile>,
        listened: &[ListenedConfig],
        poll_id: u64,
        changed: &Arc<Notify>,
    ) {
        for listened in listened {
            let info = ListenerInfo::new(profile, &listened.md5);
            self.listener_index.insert(&listened.config, poll_id, Listener::Poll(changed.clone()), info);
        }
    }

    fn remove_long_poll(&self, listened: &[ListenedConfig], poll_id: u64) {
        for listened in listened {
            self.listener_index.remove(&listened.config, poll_id);
        }
    }

    /// Notifies the listeners of these configurations, or of all.
    fn notify(&self, names: Option<Vec<ConfigName>>) {
        for config in self.listener_index.names_with_listeners(names) {
            for listener in self.listener_index.listeners(&config) {
                match listener {
                    Listener::Connection(connection) => {
                        connection.schedule_push(Subject::Config(config.clone()), 0);
                    }
                    Listener::Poll(changed) => changed.notify_one(),
                }
            }
        }
    }

    async fn follow_limits(&self) {
        loop {
            let read = self.group.read(&self.gateway_identity, &Query::Limits, Read::Current).await;
            match read.and_then(|(reply, _)| parse_reply(&reply)) {
                Ok(limits) => self.admission.set_limits(limits),
                Err(refusal) if refusal.needs_upgrade() => self.admission.set_limits(BTreeMap::new()),
                Err(refusal) => tracing::debug!("failed to read the limits of namespaces: {refusal}"),
            }
            self.group.sleep(LIMITS_POLL_INTERVAL).await;
        }
    }

    /// Runs the background work for this group. `address` identifies the gateway in reports. Never returns.
    pub(crate) async fn run(self: Arc<Self>, address: String) {
        let watch = self.group.follow(&self.gateway_identity, |notice, index| {
            self.gray_support.invalidate();
            let names: Option<Vec<ConfigName>> = match notice {
                ChangeNotice::Changed(names) => Some(names),
                ChangeNotice::All => None,
            };
            self.doubt(names.as_deref(), index);
            self.notify(names);
        });
        tokio::join!(
            watch,
            self.group.monitor(&self.gateway_identity),
            self.refresh_cache(),
            self.recheck_listeners(),
            self.follow_limits(),
            self.report_deliveries(&address)
        );
    }
}
