//! Reloads this node's TLS certificates and trusted CAs when their files change, and raises alarms about
//! them.

use quorate_tls::{Certificates, Lifetime, Role};
use std::{
    sync::Arc,
    time::{Duration, SystemTime},
};
use tokio::task::spawn_blocking;
use tokio_util::sync::CancellationToken;

/// The interval at which the TLS files are checked for changes.
const RELOAD_INTERVAL: Duration = Duration::from_secs(10);

/// Periodically reloads the TLS files until the node stops. A repeated error is logged only once.
pub(crate) async fn reload_periodically(certificates: Arc<Certificates>, stopping: CancellationToken) {
    let reload_loop = async {
        let mut logged_error = None;
        loop {
            tokio::time::sleep(RELOAD_INTERVAL).await;
            let reloading = certificates.clone();
            match spawn_blocking(move || reloading.reload()).await {
                Ok(Ok(has_changed)) => {
                    logged_error = None;
                    if has_changed {
                        tracing::info!("reloaded the TLS certificates");
                    }
                }
                Ok(Err(error)) => {
                    if logged_error.as_ref() != Some(&error) {
                        tracing::error!(%error, "cannot reload the TLS certificates; the previous ones stay in use");
                        logged_error = Some(error);
                    }
                }
                Err(_) => return,
            }
        }
    };
    stopping.run_until_cancelled(reload_loop).await;
}

/// Returns alarms for a rejected reload and for overdue renewals, at most one per file.
pub(crate) fn alarms(certificates: &Certificates, now: SystemTime) -> impl Iterator<Item = String> {
    let rejected = certificates
        .reload_error()
        .map(|error| format!("the TLS files cannot be reloaded; correct them before a restart: {error}"));
    [
        (Role::Node, "tls.certificate"),
        (Role::Public, "tls.public_certificate"),
        (Role::Authority, "tls.authorities"),
    ]
    .into_iter()
    .filter_map(move |(role, key)| expiry_alarm(key, &certificates.lifetimes(role), now))
    .chain(rejected)
}

fn expiry_alarm(key: &str, lifetimes: &[Lifetime], now: SystemTime) -> Option<String> {
    let overdue = lifetimes.iter().filter(|lifetime| lifetime.renew_by() < now);
    let Lifetime { subject, not_after, .. } = overdue.min_by_key(|lifetime| lifetime.not_after)?;
    let state = match not_after.duration_since(now).map(|remaining| remaining.as_secs() / 60) {
        Ok(minutes) if minutes >= 48 * 60 => format!("expires in {} days", minutes / (24 * 60)),
        Ok(minutes) if minutes >= 2 * 60 => format!("expires in {} hours", minutes / 60),
        Ok(minutes) => format!("expires in {minutes} min"),
        Err(_) => "has expired".to_owned(),
    };
    Some(format!("certificate {subject:?} in {key} {state}; renew it"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn expiry_warning_period_depends_on_certificate_lifetime() {
        const HOUR: Duration = Duration::from_secs(3_600);
        let now = SystemTime::now();
        let lifetime = |hours: u32, remaining: u32| {
            let not_after = now + remaining * HOUR;
            Lifetime { subject: "CN=a".to_owned(), not_before: not_after - hours * HOUR, not_after }
        };
        let expected = |state| Some(format!("certificate \"CN=a\" in file {state}; renew it"));
        assert_eq!(expiry_alarm("file", &[lifetime(24, 8), lifetime(365 * 24, 14 * 24)], now), None);
        assert_eq!(expiry_alarm("file", &[lifetime(24, 4)], now), expected("expires in 4 hours"));
        assert_eq!(expiry_alarm("file", &[lifetime(24, 4)], now + 5 * HOUR), expected("has expired"));
        // A fresh short-lived certificate must not hide its expiring intermediate.
        let chain = [lifetime(24, 23), lifetime(365 * 24, 13 * 24)];
        assert_eq!(expiry_alarm("file", &chain, now), expected("expires in 13 days"));
    }
}
