//! Implements `quorate issuer sync`.
//!
//! Some providers, such as Dex, sign with a new key as soon as they publish it. So with `--every`, the command polls the
//! key set every few seconds, and writes it to the cluster when it has changed. It also writes unchanged keys once per
//! period, which tells the cluster that they are not stale.

use super::{parse_name, parse_period, read_keys, report::IssuerReport};
use crate::{
    access::oidc::{ProviderArguments, ProviderClient},
    arguments::ServerArguments,
    shared::connection,
};
use clap::Args;
use futures::future::try_join_all;
use quorate_client::{Client, ClientConfig, Issuer, SetIssuerKeysRequest};
use quorate_command::{
    exit::Exit,
    failure::Failure,
    output::{Output, note},
};
use quorate_jwt::KeySet;
use quorate_proto::reason;
use quorate_server::stop::{SIGNAL_DEBOUNCE, stop_on_signals_debounced};
use std::{
    convert::Infallible,
    path::{Path, PathBuf},
    time::Duration,
};
use tokio::time::{Instant, sleep};

/// The delay after a refusal, and between two reports of failures, unless the period is shorter.
const RETRY_DELAY: Duration = Duration::from_secs(30);
/// The failures that an early retry makes worse: the cluster audits each refusal, and a provider may count each
/// request towards its rate limit.
const REFUSALS: [&str; 5] = [
    reason::ISSUER_NOT_FOUND,
    reason::PERMISSION_DENIED,
    reason::QUOTA_EXCEEDED,
    reason::TOKEN_INVALID,
    reason::TOKEN_MISSING,
];

/// `quorate issuer sync`
#[derive(Args, Debug)]
pub(crate) struct SyncArguments {
    /// The issuers: tenant/name or name.
    #[arg(value_name = "NAME", required = true, value_parser = parse_name)]
    names: Vec<String>,
    /// Read the public keys from this JSON Web Key Set, and do not contact the provider.
    #[arg(long, value_name = "FILE", conflicts_with = "provider_authorities")]
    keys: Option<PathBuf>,
    /// Run until stopped. Copy changed keys at once, and confirm unchanged ones at this interval, such as 5m. Failures
    /// are retried, and the old keys stay in use.
    #[arg(long, value_name = "TIME", value_parser = parse_period)]
    every: Option<Duration>,
    /// With --every, check for changed keys at this interval.
    #[arg(long, value_name = "TIME", default_value = "4s", value_parser = parse_period, requires = "every")]
    poll: Duration,
    #[command(flatten)]
    provider: ProviderArguments,
    #[command(flatten)]
    server: ServerArguments,
}

/// An issuer, with the URL that it had at the start. Whoever replaces it later cannot redirect this process.
struct Target<'a> {
    name: &'a str,
    url: String,
    source: KeySource<'a>,
}

enum KeySource<'a> {
    File(&'a Path),
    Provider(ProviderClient),
}

/// The keys that a periodic run has last written.
struct Written {
    json: String,
    ids: Vec<String>,
    at: Instant,
}

pub(super) async fn run(arguments: &SyncArguments, output: Output) -> Result<Exit, Failure> {
    let reads_repeatedly = arguments.every.is_some() || arguments.names.len() > 1;
    if reads_repeatedly && arguments.keys.as_deref() == Some(Path::new("-")) {
        return Err(Failure::usage("standard input can be read only once").remedy("pass a file to --keys"));
    }
    let client = connection::client(&arguments.server, ClientConfig::default())?;
    if let Some(period) = arguments.every {
        let stop = stop_on_signals_debounced(SIGNAL_DEBOUNCE)?;
        stop.run_until_cancelled(run_periodically(arguments, &client, period, output)).await.transpose()?;
        return Ok(Exit::Success);
    }
    let mut exit = Exit::Success;
    for target in targets(arguments, &client.list_issuers(None).await?)? {
        match async { target.write(&client, &target.fetch(&mut None).await?).await }.await {
            Ok(issuer) => output.print(&IssuerReport::from(issuer))?,
            Err(failure) => {
                output.print_failure(&failure);
                exit = failure.exit;
            }
        }
    }
    Ok(exit)
}

async fn run_periodically(
    arguments: &SyncArguments,
    client: &Client,
    period: Duration,
    output: Output,
) -> Result<(), Failure> {
    let issuers = loop {
        match client.list_issuers(None).await {
            Err(error) if error.is_transient() => output.print_failure(&error.into()),
            listed => break listed?,
        }
        sleep(period.min(RETRY_DELAY)).await;
    };
    let targets = targets(arguments, &issuers)?;
    let poll = arguments.poll.min(period);
    try_join_all(targets.iter().map(|target| target.repeat(client, period, poll, output))).await.map(drop)
}

fn targets<'a>(arguments: &'a SyncArguments, issuers: &[Issuer]) -> Result<Vec<Target<'a>>, Failure> {
    let mut targets = Vec::<Target<'a>>::new();
    for name in &arguments.names {
        let issuer = issuers.iter().find(|issuer| issuer.name == *name);
        let settings = issuer.and_then(|issuer| issuer.settings.as_ref()).ok_or_else(|| {
            Failure::new(reason::ISSUER_NOT_FOUND, format!("issuer {name} not found"))
                .remedy("list the issuers with `quorate issuer list`")
        })?;
        let stale_after = Duration::from_millis(settings.keys_stale_after_ms);
        if !stale_after.is_zero() && arguments.every.is_some_and(|period| period >= stale_after) {
            note(&format!("warning: the keys of {name} become stale between updates; shorten --every"));
        }
        let url = settings.url.clone();
        let source = match &arguments.keys {
            // One provider could otherwise sign for the users of another.
            Some(_) if targets.iter().any(|other| other.url != url) => {
                return Err(Failure::usage("--keys cannot apply to different providers")
                    .remedy("run one command for each"));
            }
            Some(file) => KeySource::File(file),
            None => {
                let authorities = arguments.provider.provider_authorities.as_deref();
                KeySource::Provider(ProviderClient::new(&url, authorities, arguments.server.timeout)?)
            }
        };
        targets.push(Target { name, url, source });
    }
    Ok(targets)
}

impl Target<'_> {
    /// Fetches the keys from `keys_url`. If that is unknown, it is discovered first.
    async fn fetch(&self, keys_url: &mut Option<String>) -> Result<KeySet, Failure> {
        match (&self.source, &keys_url) {
            (KeySource::File(file), _) => read_keys(file),
            (KeySource::Provider(provider), Some(url)) => provider.fetch_keys(url).await,
            (KeySource::Provider(provider), None) => {
                let (discovery, keys) = provider.discover().await?;
                *keys_url = Some(discovery.jwks_uri);
                Ok(keys)
            }
        }
    }

    async fn write(&self, client: &Client, keys: &KeySet) -> Result<Issuer, Failure> {
        let request =
            SetIssuerKeysRequest { name: self.name.to_owned(), keys: keys.to_json(), url: self.url.clone() };
        client.set_issuer_keys(request).await.map_err(|error| {
            if error.reason == reason::ISSUER_NOT_FOUND {
                Failure::from(error).remedy("if the issuer has a new URL, restart this command")
            } else {
                error.into()
            }
        })
    }

    /// Prints the issuer at the start, when its key IDs change, and when an outage ends.
    async fn repeat(
        &self,
        client: &Client,
        period: Duration,
        poll: Duration,
        output: Output,
    ) -> Result<Infallible, Failure> {
        let (mut keys_url, mut written, mut reported) = (None, None::<Written>, None::<Instant>);
        let retry_delay = period.min(RETRY_DELAY);
        loop {
            let current = written.as_ref().filter(|written| written.at.elapsed() < period);
            if current.is_none() {
                keys_url = None;
            }
            let step = async {
                let keys = self.fetch(&mut keys_url).await?;
                let json = keys.to_json();
                if current.is_some_and(|written| written.json == json) {
                    return Ok(None);
                }
                Ok::<_, Failure>(Some((json, self.write(client, &keys).await?)))
            };
            let delay = match step.await {
                Ok(None) => poll,
                Ok(Some((json, issuer))) => {
                    let ids = issuer.key_ids.clone();
                    if written.is_none_or(|written| written.ids != ids) {
                        output.print(&IssuerReport::from(issuer))?;
                    }
                    (written, reported) = (Some(Written { json, ids, at: Instant::now() }), None);
                    poll
                }
                Err(failure) => {
                    let is_refusal = REFUSALS.iter().any(|reason| failure.reason == *reason);
                    written = None;
                    if reported.is_none_or(|at| at.elapsed() >= retry_delay) {
                        let message = format!("cannot synchronize {}: {}", self.name, failure.message);
                        output.print_failure(&Failure { message, ..failure });
                        reported = Some(Instant::now());
                    }
                    if is_refusal { retry_delay.max(poll) } else { poll.min(retry_delay) }
                }
            };
            sleep(delay).await;
        }
    }
}
