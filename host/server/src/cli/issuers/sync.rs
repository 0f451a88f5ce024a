//! Implements `quorate issuer sync`.

use super::{parse_name, parse_period, read_keys, report::IssuerReport, usage};
use crate::cli::{
    arguments::ServerArguments,
    exit::Exit,
    failure::Failure,
    oidc::{ProviderArguments, ProviderClient},
    output::{Output, note},
    server,
    stop::{SIGNAL_DEBOUNCE, stop_on_signals_debounced},
};
use clap::Args;
use futures::future::try_join_all;
use quorate_client::{Client, ClientConfig, Issuer, SetIssuerKeysRequest};
use quorate_proto::reason;
use std::{
    convert::Infallible,
    path::{Path, PathBuf},
    time::Duration,
};
use tokio::time::sleep;

/// The delay after a failure, unless the period is shorter.
const RETRY_DELAY: Duration = Duration::from_secs(30);

/// `quorate issuer sync`
#[derive(Args, Debug)]
pub(crate) struct SyncArguments {
    /// The issuers: tenant/name or name.
    #[arg(value_name = "NAME", required = true, value_parser = parse_name)]
    names: Vec<String>,
    /// Read the public keys from this JSON Web Key Set, and do not contact the provider.
    #[arg(long, value_name = "FILE", conflicts_with = "provider_authorities")]
    keys: Option<PathBuf>,
    /// Repeat at this interval, such as 5m, until stopped. Failures are retried, and the old keys stay in use.
    #[arg(long, value_name = "TIME", value_parser = parse_period)]
    every: Option<Duration>,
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

pub(super) async fn run(arguments: &SyncArguments, output: Output) -> Result<Exit, Failure> {
    let reads_repeatedly = arguments.every.is_some() || arguments.names.len() > 1;
    if reads_repeatedly && arguments.keys.as_deref() == Some(Path::new("-")) {
        return Err(usage("standard input can be read only once", "pass a file to --keys"));
    }
    let client = server::client(&arguments.server, ClientConfig::default())?;
    if let Some(period) = arguments.every {
        let stop = stop_on_signals_debounced(SIGNAL_DEBOUNCE)?;
        stop.run_until_cancelled(run_periodically(arguments, &client, period, output)).await.transpose()?;
        return Ok(Exit::Success);
    }
    let mut exit = Exit::Success;
    for target in targets(arguments, &client.list_issuers(None).await?)? {
        match target.sync(&client).await {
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
    try_join_all(targets.iter().map(|target| target.repeat(client, period, output))).await.map(drop)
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
                return Err(usage("--keys cannot apply to different providers", "run one command for each"));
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
    async fn sync(&self, client: &Client) -> Result<Issuer, Failure> {
        let keys = match &self.source {
            KeySource::File(file) => read_keys(file)?,
            KeySource::Provider(provider) => provider.discover().await?.1,
        };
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
    async fn repeat(&self, client: &Client, period: Duration, output: Output) -> Result<Infallible, Failure> {
        let mut printed_ids = None;
        loop {
            match self.sync(client).await {
                Ok(issuer) => {
                    if printed_ids.as_ref() != Some(&issuer.key_ids) {
                        printed_ids = Some(issuer.key_ids.clone());
                        output.print(&IssuerReport::from(issuer))?;
                    }
                    sleep(period).await;
                }
                Err(failure) => {
                    printed_ids = None;
                    let message = format!("cannot synchronize {}: {}", self.name, failure.message);
                    output.print_failure(&Failure { message, ..failure });
                    sleep(period.min(RETRY_DELAY)).await;
                }
            }
        }
    }
}
