//! Parses and applies the commands that acquire, renew and release locks.

use crate::keys;
use crate::locks::{Locks, WAITERS_MAX};
use crate::record::{Holder, Waiter};
use words::{Word, format_word, parse_number};

/// The bounds of a lease and of a wait timeout: from ten milliseconds to one day.
pub(crate) const DURATION_MS_MIN: u64 = 10;
pub(crate) const DURATION_MS_MAX: u64 = 24 * 60 * 60 * 1000;

/// The command syntax, listed in the rejection of a malformed command.
const USAGE: &str = "`acquire NAME OWNER LEASE-MS [WAIT-MS]`, `renew NAME TOKEN LEASE-MS`, `release NAME TOKEN`, \
    `give-up NAME OWNER`";

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Command<'text> {
    Acquire { name: Word<'text>, owner: Word<'text>, lease_ms: u64, wait_ms: Option<u64> },
    Renew { name: Word<'text>, token: u64, lease_ms: u64 },
    Release { name: Word<'text>, token: u64 },
    CancelWait { name: Word<'text>, owner: Word<'text> },
}

impl<'text> Command<'text> {
    pub(crate) fn parse(line: &'text [u8]) -> Result<Self, String> {
        let words = words::split(line)?;
        let (verb, parameters) =
            words.split_first().map_or((&b""[..], &[][..]), |(verb, rest)| (&**verb, rest));
        let command = match (verb, parameters) {
            (b"acquire", [name, owner, lease]) => {
                let (name, owner) = (name.clone(), owner.clone());
                Self::Acquire { name, owner, lease_ms: parse_duration(lease)?, wait_ms: None }
            }
            (b"acquire", [name, owner, lease, wait]) => {
                let (name, owner) = (name.clone(), owner.clone());
                Self::Acquire {
                    name,
                    owner,
                    lease_ms: parse_duration(lease)?,
                    wait_ms: Some(parse_duration(wait)?),
                }
            }
            (b"renew", [name, token, lease]) => Self::Renew {
                name: name.clone(),
                token: parse_number(token)?,
                lease_ms: parse_duration(lease)?,
            },
            (b"release", [name, token]) => Self::Release { name: name.clone(), token: parse_number(token)? },
            (b"give-up", [name, owner]) => Self::CancelWait { name: name.clone(), owner: owner.clone() },
            _ => return Err(format!("unknown command `{}`; expected one of {USAGE}", format_word(verb))),
        };
        match &command {
            Self::Acquire { name, owner, .. } | Self::CancelWait { name, owner } => {
                keys::check_name(name)?;
                keys::check_name(owner)?;
            }
            Self::Renew { name, .. } | Self::Release { name, .. } => keys::check_name(name)?,
        }
        Ok(command)
    }

    pub(crate) fn name(&self) -> &[u8] {
        let (Self::Acquire { name, .. }
        | Self::Renew { name, .. }
        | Self::Release { name, .. }
        | Self::CancelWait { name, .. }) = self;
        name
    }

    pub(crate) fn apply(&self, locks: &mut Locks<'_>) -> Result<String, String> {
        match self {
            Self::Acquire { name, owner, lease_ms, wait_ms } => {
                acquire(locks, name, owner, *lease_ms, *wait_ms)
            }
            Self::Renew { name, token, lease_ms } => {
                let holder = require_holder(locks, name, *token)?;
                Ok(held_reply(&locks.renew(name, holder, *lease_ms)))
            }
            Self::Release { name, token } => {
                let holder = require_holder(locks, name, *token)?;
                locks.end_lease(name, &holder, "released");
                Ok("ok".to_owned())
            }
            Self::CancelWait { name, owner } => {
                // End an expired lease first. If the lock passes to this owner, the owner is no longer
                // waiting.
                locks.holder(name);
                let waiting = locks.waiters(name).into_iter().find(|(_, waiter)| waiter.owner == **owner);
                let (sequence, waiter) = waiting.ok_or_else(|| {
                    format!("{} is not waiting for {}", format_word(owner), format_word(name))
                })?;
                locks.remove_waiter(name, sequence, &waiter);
                Ok("ok".to_owned())
            }
        }
    }
}

fn parse_duration(word: &[u8]) -> Result<u64, String> {
    let milliseconds = parse_number(word)?;
    if (DURATION_MS_MIN..=DURATION_MS_MAX).contains(&milliseconds) {
        return Ok(milliseconds);
    }
    Err(format!(
        "a duration must be from {DURATION_MS_MIN} to {DURATION_MS_MAX} milliseconds, not {milliseconds}"
    ))
}

fn held_reply(holder: &Holder) -> String {
    format!("held {} {}", holder.token, holder.until_ms)
}

fn acquire(
    locks: &mut Locks<'_>,
    name: &[u8],
    owner: &[u8],
    lease_ms: u64,
    wait_ms: Option<u64>,
) -> Result<String, String> {
    let Some(holder) = locks.holder(name) else {
        return Ok(held_reply(&locks.grant(name, owner, lease_ms)));
    };
    // The holder is retrying, for example because the first reply was lost.
    if holder.owner == owner {
        return Ok(held_reply(&holder));
    }
    let Some(wait_ms) = wait_ms else {
        let (name, owner) = (format_word(name), format_word(&holder.owner));
        return Err(format!("{name} is held by {owner} until {}", holder.until_ms));
    };
    let waiters = locks.waiters(name);
    if let Some(index) = waiters.iter().position(|(_, waiter)| waiter.owner == owner) {
        return Ok(format!("waiting {}", index + 1));
    }
    if waiters.len() >= WAITERS_MAX {
        return Err(format!("the limit of {WAITERS_MAX} waiters for {} is reached", format_word(name)));
    }
    let until_ms = locks.now_ms().saturating_add(wait_ms);
    locks.push_waiter(name, &Waiter { lease_ms, until_ms, owner: owner.to_vec() });
    Ok(format!("waiting {}", waiters.len() + 1))
}

/// Returns the lock's holder, or a rejection message if the lock is not held with `token`.
fn require_holder(locks: &mut Locks<'_>, name: &[u8], token: u64) -> Result<Holder, String> {
    match locks.holder(name) {
        Some(holder) if holder.token == token => Ok(holder),
        Some(holder) => {
            Err(format!("{} is held with the token {}, not {token}", format_word(name), holder.token))
        }
        None => Err(format!("{} is free: the lease of the token {token} has ended", format_word(name))),
    }
}
