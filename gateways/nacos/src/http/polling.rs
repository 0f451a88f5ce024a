//! Handles long polls: a client lists the MD5 of each configuration that it has, and is answered once any is
//! outdated.

use super::reply::{Reply, response};
use super::request::{Asked, decode};
use crate::configs::Held;
use crate::grpc::unchecked_name;
use crate::refusal::{Kind, Refusal};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};

/// The separator between the fields of a record, and the terminator of a record.
const FIELD: char = '\u{2}';
const RECORD: char = '\u{1}';
const RECORDS_MAX: usize = 10_000;
const WAIT_MIN: Duration = Duration::from_secs(10);
const WAIT_MAX: Duration = Duration::from_secs(120);
/// A long poll is answered this long before the client's own timeout.
const ANSWERED_BEFORE: Duration = Duration::from_millis(500);

/// Parses the records of a listen request, each of the form `dataId group md5 [tenant]`.
pub(super) fn records(text: &str) -> Result<Vec<Held>, Refusal> {
    let records: Vec<&str> = text.split(RECORD).filter(|record| !record.is_empty()).collect();
    if records.len() > RECORDS_MAX {
        return Err(Kind::TooLarge.because(format!("a request can listen to at most {RECORDS_MAX} configs")));
    }
    let record = |record: &&str| {
        let mut fields = record.split(FIELD);
        let (Some(data_id), Some(group), Some(md5)) = (fields.next(), fields.next(), fields.next()) else {
            return Err(Kind::Invalid.because("invalid probeModify"));
        };
        let namespace = fields.next().map(str::to_owned);
        let config = unchecked_name(namespace.as_deref().unwrap_or_default(), group, data_id);
        Ok(Held { config, namespace, md5: md5.to_owned() })
    };
    records.iter().map(record).collect()
}

/// Encodes the names of the changed configurations as URL-encoded records.
pub(super) fn changed(held: &[Held]) -> String {
    let mut text = String::new();
    for held in held {
        text.extend([held.config.data_id.as_str(), "\u{2}", held.config.group.as_str()]);
        text.extend(held.namespace.iter().flat_map(|namespace| ["\u{2}", namespace.as_str()]));
        text.push(RECORD);
    }
    // Leave the same characters unescaped as Java's `URLEncoder`.
    const KEPT: percent_encoding::AsciiSet =
        NON_ALPHANUMERIC.remove(b'.').remove(b'-').remove(b'_').remove(b'*');
    utf8_percent_encode(&text, &KEPT).to_string()
}

impl Asked<'_> {
    pub(crate) async fn listen(&self) -> Result<Reply, Refusal> {
        self.refuse_gray()?;
        let text = self.fields().given("Listening-Configs");
        let text = text.ok_or_else(|| Kind::Missing.because("invalid probeModify"))?;
        // Some clients URL-encode the parameter twice.
        let held = if text.contains(FIELD) { records(text)? } else { records(&decode(text))? };
        let wait = self.header("Long-Pulling-Timeout").map(str::parse).transpose();
        let wait =
            wait.map_err(|_| Kind::Invalid.because("Long-Pulling-Timeout must be a number of milliseconds"))?;
        let Some(wait) = wait.map(Duration::from_millis) else {
            let identity = self.identity().await?;
            let changed = changed(&self.gateway.configs.differing(&identity, &self.profile(), &held).await?);
            let mut response = response(200, "text/plain;charset=UTF-8", "");
            if let Ok(value) = changed.parse() {
                response.headers_mut().insert("Probe-Modify-Response-New", value);
            }
            return Ok(Reply::Whole(response));
        };
        let may_wait = !self
            .header("Long-Pulling-Timeout-No-Hangup")
            .is_some_and(|text| text.eq_ignore_ascii_case("true"));
        let wait = wait.saturating_sub(ANSWERED_BEFORE).clamp(WAIT_MIN, WAIT_MAX);
        let until = if may_wait { Instant::now() + wait } else { Instant::now() };
        let poll = Poll { asked: self, held: &held, number: self.gateway.next_number() };
        Ok(Reply::Whole(response(200, "text/plain;charset=UTF-8", poll.wait(until).await?)))
    }
}

/// A waiting long poll. Dropping it, as happens when the client disconnects, removes its listeners.
struct Poll<'asked> {
    asked: &'asked Asked<'asked>,
    held: &'asked [Held],
    number: u64,
}

impl Poll<'_> {
    async fn wait(&self, until: Instant) -> Result<String, Refusal> {
        let configs = &self.asked.gateway.configs;
        let woken = Arc::new(Notify::new());
        let profile = Arc::new(self.asked.profile());
        configs.wait_for(&profile, self.held, self.number, &woken);
        loop {
            // Authenticate on every pass, because the token may have been revoked during the wait.
            let identity = self.asked.identity().await?;
            let differing = configs.differing(&identity, &profile, self.held).await?;
            if !differing.is_empty() {
                return Ok(changed(&differing));
            }
            let stopping = self.asked.gateway.stopping.cancelled();
            let waited = tokio::select! {
                waited = timeout_at(until, woken.notified()) => waited.is_ok(),
                () = stopping => false,
            };
            if !waited {
                return Ok(String::new());
            }
        }
    }
}

impl Drop for Poll<'_> {
    fn drop(&mut self) {
        self.asked.gateway.configs.wait_no_more(self.held, self.number);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_are_read_with_and_without_a_namespace_and_named_likewise() {
        let held = records("a\u{2}g\u{2}m\u{2}dev\u{1}b\u{2}g\u{2}\u{1}").expect("two records");
        assert_eq!((held[0].namespace.as_deref(), held[0].md5.as_str()), (Some("dev"), "m"));
        assert_eq!((held[1].namespace.as_deref(), held[1].config.namespace.as_str()), (None, "public"));
        assert_eq!(changed(&held), "a%02g%02dev%01b%02g%01");
        assert!(records("a\u{2}g\u{1}").is_err());
        let many = "a\u{2}g\u{2}\u{1}".repeat(RECORDS_MAX + 1);
        assert_eq!(records(&many).expect_err("too many").kind, Kind::TooLarge);
    }
}
