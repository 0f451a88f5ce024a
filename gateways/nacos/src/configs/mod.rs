//! Reads and writes the configurations in one `config` group, and notifies listeners of changes.

pub(crate) mod gray;
mod held;

pub(crate) use held::Held;

use crate::audience::{Audience, Listener, Presence};
use crate::callers::{Caller, Identity};
use crate::connections::{Connection, Subject};
use crate::division::{Data, Part};
use crate::refusal::{Kind, Refusal};
use crate::upstream::{News, ask, follow, read};
use bytes::Bytes;
use nacos_rules::config::{
    About, Answer, CONTENT_BYTES_MAX, Command, ConfigName, Found, Head, History, Namespace, Past, Query,
};
use nacos_rules::gray::{GrayName, Rule};
use nacos_rules::listeners::{self, Listeners, Profile, Report};
use nacos_rules::search::Search;
use std::sync::Arc;
use tokio::sync::Notify;

/// The maximum number of MD5 hashes requested in one query.
const MD5S_PER_QUERY: usize = 500;

/// The gateway's handle to one `config` group, with the local clients that listen to it.
#[derive(Debug)]
pub(crate) struct Configs {
    /// The gateway's own identity, used to watch for changes and to report listeners.
    itself: Arc<Identity>,
    group: String,
    audience: Audience<ConfigName>,
    gray_support: gray::Support,
}

/// Splits `bytes` into its first line and the remainder.
fn split(bytes: &Bytes) -> (Bytes, Bytes) {
    match bytes.iter().position(|byte| *byte == b'\n') {
        Some(end) => (bytes.slice(..end), bytes.slice(end + 1..)),
        None => (bytes.clone(), Bytes::new()),
    }
}

fn text(content: &[u8]) -> String {
    String::from_utf8_lossy(content).into_owned()
}

/// Parses the reply to `get` or `get-gray`.
fn version(answer: &Bytes) -> Result<Option<(Head, String)>, Refusal> {
    let (line, content) = split(answer);
    Ok(read::<Option<Head>>(&line)?.map(|head| (head, text(&content))))
}

impl Configs {
    pub(crate) fn new(itself: &Arc<Identity>, tenant: &str, part: Part) -> Self {
        let group = part.group(tenant, Data::Config);
        Self {
            itself: itself.clone(),
            group,
            audience: Audience::new(),
            gray_support: gray::Support::default(),
        }
    }

    pub(crate) fn audience(&self) -> &Audience<ConfigName> {
        &self.audience
    }

    async fn ask(&self, identity: &Identity, query: &Query) -> Result<Bytes, Refusal> {
        ask(identity.client(), &self.group, query).await
    }

    async fn submit(
        &self,
        identity: &Identity,
        command: &Command,
        content: &str,
        harmless: bool,
    ) -> Result<Answer, Refusal> {
        let line =
            serde_json::to_string(command).map_err(|error| Kind::Internal.because(error.to_string()))?;
        let submitter = identity.submitter(&self.group);
        match read(&submitter.submit(format!("{line}\n{content}").into(), harmless).await?)? {
            Answer::Refused(refused) => Err(refused.into()),
            answer => Ok(answer),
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
            let why = format!("the content is {} bytes; the limit is {CONTENT_BYTES_MAX}", content.len());
            return Err(Kind::TooLarge.because(why));
        }
        // A repeated compare-and-set would fail against its own result.
        let is_harmless = cas_md5.is_none();
        let identity = caller.identity.clone();
        let publish = Command::Publish { config, cas_md5, expect: None, gray, about, by: caller.into() };
        self.submit(&identity, &publish, content, is_harmless).await?;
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
        self.submit(&self.itself, &Command::ReportListeners(report), "", true).await.map(drop)
    }

    pub(crate) async fn listeners(
        &self,
        identity: &Identity,
        config: ConfigName,
    ) -> Result<Listeners, Refusal> {
        read(&self.ask(identity, &Query::Listeners(listeners::Subject::Config(config))).await?)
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
            let found: Found = read(&self.ask(identity, &search).await?)?;
            all.extend(found.configs);
            after = found.after;
            if after.is_none() {
                return Ok(all);
            }
        }
    }

    pub(crate) async fn past(
        &self,
        identity: &Identity,
        config: &ConfigName,
        skip: usize,
        limit: usize,
    ) -> Result<History, Refusal> {
        read(&self.ask(identity, &Query::Past { config: config.clone(), skip, limit }).await?)
    }

    pub(crate) async fn past_content(
        &self,
        identity: &Identity,
        config: &ConfigName,
        id: u64,
    ) -> Result<Option<(Past, String)>, Refusal> {
        let answer = self.ask(identity, &Query::PastContent { config: config.clone(), id }).await?;
        let (line, content) = split(&answer);
        let past: Option<Past> = read(&line)?;
        Ok(past.map(|past| (past, text(&content))))
    }

    pub(crate) async fn namespaces(&self, identity: &Identity) -> Result<Vec<Namespace>, Refusal> {
        read(&self.ask(identity, &Query::Namespaces).await?)
    }

    pub(crate) async fn describe_namespace(
        &self,
        identity: &Identity,
        namespace: Namespace,
        new: bool,
    ) -> Result<(), Refusal> {
        self.submit(identity, &Command::DescribeNamespace { namespace, new }, "", true).await.map(drop)
    }

    pub(crate) async fn remove_namespace(&self, identity: &Identity, id: &str) -> Result<(), Refusal> {
        self.submit(identity, &Command::RemoveNamespace { id: id.to_owned() }, "", true).await.map(drop)
    }

    /// Returns the entries whose MD5 differs from that of the version that this client should receive.
    async fn differing(
        &self,
        identity: &Identity,
        profile: &Profile,
        held: &[Held],
    ) -> Result<Vec<Held>, Refusal> {
        let mut differing = Vec::new();
        for some in held.chunks(MD5S_PER_QUERY) {
            let query = |client| Query::Md5s {
                configs: some.iter().map(|held| held.config.clone()).collect(),
                client,
            };
            let md5s: Vec<String> = read(&self.ask_for(identity, &profile.labels, query).await?)?;
            let pairs = some.iter().zip(md5s);
            differing.extend(pairs.filter(|(held, md5)| held.md5 != *md5).map(|(held, _)| held.clone()));
        }
        Ok(differing)
    }

    /// Subscribes a connection to these configurations, and returns those that are already outdated.
    async fn listen(
        &self,
        identity: &Identity,
        connection: &Arc<Connection>,
        profile: &Arc<Profile>,
        held: &[Held],
    ) -> Result<Vec<Held>, Refusal> {
        for held in held {
            connection.listen(&held.config, held.namespace.clone());
            let listener = Listener::Connection(connection.clone());
            let presence = Presence::new(profile, &held.md5);
            self.audience.enter(&held.config, connection.number(), listener, presence);
        }
        let differing = self.differing(identity, profile, held).await;
        let is_refused = differing.as_ref().is_err_and(|refusal| refusal.kind == Kind::Forbidden);
        if is_refused || connection.ended().is_cancelled() {
            held.iter().for_each(|held| self.ignore(connection, &held.config));
        }
        differing
    }

    pub(crate) fn ignore(&self, connection: &Connection, config: &ConfigName) {
        connection.ignore(config);
        self.audience.leave(config, connection.number());
    }

    /// Registers a long poll, so that `changed` is notified when any of these configurations changes.
    fn wait_for(&self, profile: &Arc<Profile>, held: &[Held], number: u64, changed: &Arc<Notify>) {
        for held in held {
            let presence = Presence::new(profile, &held.md5);
            self.audience.enter(&held.config, number, Listener::Poll(changed.clone()), presence);
        }
    }

    fn wait_no_more(&self, held: &[Held], number: u64) {
        for held in held {
            self.audience.leave(&held.config, number);
        }
    }

    /// Watches the group, and notifies the listeners of each changed configuration. Never returns.
    pub(crate) async fn tell_news(&self) {
        let (client, group) = (self.itself.client().clone(), self.group.clone());
        follow(client, group, |news| {
            self.gray_support.invalidate();
            let names = match news {
                News::Changed(names) => Some(names),
                News::Anything => None,
            };
            for config in self.audience.heard(names) {
                for listener in self.audience.of(&config) {
                    match listener {
                        Listener::Connection(connection) => {
                            connection.has_changed(Subject::Config(config.clone()), 0);
                        }
                        Listener::Poll(changed) => changed.notify_one(),
                    }
                }
            }
        })
        .await;
    }
}
