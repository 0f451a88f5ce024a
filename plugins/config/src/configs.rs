//! Configurations: what a command changes, and what is written behind it.

use crate::keys;
use crate::record::{Clock, line, read};
use change_index::Entry;
use nacos_rules::config::{
    About, Answer, Author, By, CONTENT_BYTES_MAX, Change, ConfigName, Head, Past, Refusal, Refused,
};
use quorate_guest::{Caller, Context, Store};

/// The one timer: for the history that is old first.
const TIMER: u64 = 0;

const KINDS: [&str; 7] = ["text", "json", "xml", "yaml", "html", "properties", "toml"];

/// All configurations at the time of a command.
pub(crate) struct Configs<'call> {
    pub(crate) context: &'call Context,
    pub(crate) store: &'call mut Store,
    pub(crate) clock: Clock,
    clock_before: Clock,
}

impl<'call> Configs<'call> {
    pub(crate) fn new(context: &'call Context, store: &'call mut Store) -> Self {
        let clock: Clock = read(store, keys::CLOCK).unwrap_or_default();
        Self { context, store, clock_before: clock.clone(), clock }
    }

    /// Writes what counts for all.
    pub(crate) fn finish(self) {
        if self.clock != self.clock_before {
            self.store.put(keys::CLOCK, line(&self.clock));
        }
    }

    /// Has the timer fire then, or earlier. One that is set is left alone: a busy group would put it off for ever.
    pub(crate) fn wake_at(&mut self, at_ms: u64) {
        if self.clock.timer_ms.is_none_or(|set_ms| set_ms > at_ms) {
            self.context.set_timer(TIMER, at_ms);
            self.clock.timer_ms = Some(at_ms);
        }
    }

    pub(crate) fn next_id(&mut self) -> u64 {
        self.clock.last_id += 1;
        self.clock.last_id
    }

    pub(crate) fn publish(
        &mut self,
        config: ConfigName,
        content: &[u8],
        cas_md5: Option<&str>,
        about: About,
        by: By,
    ) -> Result<Answer, Refused> {
        config.check().map_err(|why| Refusal::Invalid.because(why))?;
        check(content)?;
        let before: Option<Head> = read(self.store, &keys::head(&config));
        if let (Some(wanted), Some(head)) = (cas_md5, &before)
            && wanted != head.md5
        {
            let why = format!("the content of {} has the md5 {}, not {wanted}", config.data_id, head.md5);
            return Err(Refusal::OtherMd5.because(why));
        }
        let md5 = format!("{:x}", md5::compute(content));
        let now_ms = self.context.time_ms();
        let is_changed = before.as_ref().is_none_or(|before| before.md5 != md5);
        let mut head = Head {
            id: before.as_ref().map_or_else(|| self.next_id(), |before| before.id),
            md5: md5.clone(),
            bytes: content.len() as u64,
            created_ms: before.as_ref().map_or(now_ms, |before| before.created_ms),
            modified_ms: now_ms,
            revision: before.as_ref().map_or(0, |before| before.revision),
            about: complete(about, before.as_ref()),
            config,
        };
        if is_changed {
            self.tell_change(&mut head, true);
        }
        match before {
            Some(before) => {
                let old = self.store.get(keys::content(&head.config)).unwrap_or_default();
                self.remember(Change::Updated, by, before, &old);
            }
            None => {
                self.count(&head.config.namespace, 1);
                self.remember(Change::Created, by, head.clone(), content);
            }
        }
        self.store.put(keys::head(&head.config), line(&head));
        self.store.put(keys::content(&head.config), content);
        Ok(Answer::Published { md5 })
    }

    pub(crate) fn remove(&mut self, config: &ConfigName, by: By) -> Answer {
        let Some(mut head) = read::<Head>(self.store, &keys::head(config)) else { return Answer::Done };
        let content = self.store.get(keys::content(config)).unwrap_or_default();
        self.tell_change(&mut head, false);
        self.store.delete(keys::head(config));
        self.store.delete(keys::content(config));
        self.count(&config.namespace, -1);
        self.remember(Change::Removed, by, head, &content);
        Answer::Done
    }

    fn tell_change(&mut self, head: &mut Head, exists: bool) {
        let key = keys::name(&head.config);
        let entry = Entry { name: &head.config, key: &key, before: head.revision, exists };
        self.clock.revisions.change(self.context, self.store, &[entry]);
        head.revision = self.clock.revisions.last;
    }

    fn remember(&mut self, change: Change, by: By, head: Head, content: &[u8]) {
        let id = self.next_id();
        let author = self.context.caller().map(|Caller { tenant, name, role }| Author { tenant, name, role });
        self.add_to_history(&Past { id, change, at_ms: self.context.time_ms(), by, author, head }, content);
    }
}

fn check(content: &[u8]) -> Result<(), Refused> {
    if content.is_empty() {
        return Err(Refusal::Invalid.because("the content is empty"));
    }
    if content.len() > CONTENT_BYTES_MAX {
        let why = format!("the content has {} bytes; the most is {CONTENT_BYTES_MAX}", content.len());
        return Err(Refusal::TooLarge.because(why));
    }
    str::from_utf8(content).map(drop).map_err(|_| Refusal::Invalid.because("the content is not UTF-8"))
}

/// What is left out of `app` and `tags` stays as it was; the rest is replaced.
fn complete(about: About, before: Option<&Head>) -> About {
    let before = before.map(|head| &head.about);
    let kind = about.kind.to_ascii_lowercase();
    About {
        kind: if KINDS.contains(&kind.as_str()) { kind } else { KINDS[0].to_owned() },
        app: about.app.or_else(|| before.and_then(|before| before.app.clone())),
        tags: about.tags.or_else(|| before.and_then(|before| before.tags.clone())),
        ..about
    }
}
