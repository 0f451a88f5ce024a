//! Encodes the callers of an entry's commands. An entry stores each distinct caller once.

use super::{Command, EntryError, command::damaged};
use crate::log::v1 as wire;
use quorate_types::Caller;
use std::collections::BTreeMap;

/// The maximum protobuf overhead of a caller: six tags with their lengths, and the command's index into the
/// caller list.
pub(super) const CALLER_FRAME_BYTES_MAX: usize = 32;
/// The additional overhead of a user's claims: a tag and a length.
pub(super) const CLAIMS_FRAME_BYTES_MAX: usize = 4;

/// Encodes the callers of `commands`. Returns `None` if no command has a caller, so that the entry is encoded
/// as in earlier releases.
pub(super) fn encode(commands: &[Command]) -> Option<wire::Callers> {
    commands.iter().find_map(Command::caller)?;
    let (mut distinct, mut numbers) = (Vec::new(), Vec::with_capacity(commands.len()));
    let mut caller_numbers = BTreeMap::new();
    // The commands of a batch share one `Caller` pointer, so adjacent callers are cheap to compare.
    for run in commands.chunk_by(|previous, next| previous.caller() == next.caller()) {
        let number = run.first().and_then(Command::caller).map_or(0, |caller| {
            *caller_numbers.entry(caller).or_insert_with(|| {
                let tenant = caller.tenant().map(Into::into);
                distinct.push(wire::Caller {
                    tenant,
                    name: caller.name().into(),
                    role: caller.role().into(),
                    claims: caller.claims().map(Into::into),
                });
                distinct.len() as u64
            })
        });
        numbers.resize(numbers.len() + run.len(), number);
    }
    let has_users = caller_numbers.into_keys().any(Caller::is_user);
    let (distinct, with_users) = if has_users { (Vec::new(), distinct) } else { (distinct, Vec::new()) };
    Some(wire::Callers { distinct, numbers, with_users })
}

/// Attaches the callers to the decoded commands.
pub(super) fn decode(
    mut commands: Vec<Command>,
    callers: Option<wire::Callers>,
) -> Result<Vec<Command>, EntryError> {
    let Some(wire::Callers { distinct, numbers, with_users }) = callers else { return Ok(commands) };
    if numbers.len() != commands.len() {
        return Err(damaged("the numbers of callers and commands differ"));
    }
    let distinct: Vec<_> = distinct
        .iter()
        .chain(&with_users)
        .map(|wire::Caller { tenant, name, role, claims }| {
            Caller::with_claims(tenant.as_deref(), name, role, claims.as_deref())
        })
        .collect();
    for (command, number) in commands.iter_mut().zip(numbers).filter(|(_, number)| *number > 0) {
        let caller = usize::try_from(number - 1).ok().and_then(|index| distinct.get(index));
        command.set_caller(Some(caller.ok_or_else(|| damaged("a command has an unknown caller"))?.clone()));
    }
    Ok(commands)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::entry::EntryBody;
    use quorate_types::Level;

    fn command_from(tenant: Option<&str>, role: &str) -> Command {
        Command::new("x").with_caller(Some(Caller::new(tenant, "ada", role)))
    }

    #[test]
    fn caller_identities_round_trip_and_each_is_stored_once_per_entry() {
        let writer = || command_from(Some("shop"), "write");
        let plain = vec![writer(), writer(), Command::new("y"), command_from(None, "admin"), writer()];
        let keyed = Command::keyed("z", "key".parse().unwrap()).with_caller(writer().caller().cloned());
        let mixed = [vec![Command::OpenSession { timeout_ms: 1, scope: 0 }, keyed], plain.clone()].concat();
        for commands in [plain, mixed] {
            let body = EntryBody::commands(5, commands);
            let bytes = body.encode();
            assert_eq!(bytes.windows(3).filter(|window| window == b"ada").count(), 2);
            assert_eq!(EntryBody::decode(&bytes), Ok(body));
        }
    }

    #[test]
    fn users_keep_their_claims_and_are_unreadable_for_earlier_releases() {
        let user =
            |claims: &str| Command::new("x").with_caller(Some(Caller::user("shop", "login", "ada", claims)));
        let commands =
            vec![command_from(None, "admin"), user("{}"), user(&" ".repeat(Caller::CLAIMS_BYTES_MAX))];
        assert_eq!([commands[0].level(), commands[1].level()], [Level::FIRST, Level::RELEASE_0_4]);
        let body = EntryBody::commands(u64::MAX, commands.clone());
        let bytes_max = EntryBody::commands_bytes_max(3, commands.iter().map(Command::stored_size).sum());
        assert!(body.encode().len() <= bytes_max);
        assert_eq!(EntryBody::decode(&body.encode()), Ok(body));
        for (commands, is_readable) in [(&commands[..1], true), (&commands[..], false)] {
            let known = encode(commands).map(|callers| wire::Callers { with_users: Vec::new(), ..callers });
            assert_eq!(decode(commands.to_vec(), known).is_ok(), is_readable);
        }
    }

    #[test]
    fn encoding_without_callers_is_unchanged() {
        assert_eq!(EntryBody::commands(5, [Command::new("x")]).encode(), &b"\x01\x01\x08\x05\x12\x01x"[..]);
    }

    #[test]
    fn upper_bound_on_entry_size_accounts_for_caller_identities() {
        for count in [1, 300] {
            let commands: Vec<_> =
                (0..count).map(|number| command_from(Some("shop"), &format!("{number:200}"))).collect();
            let bytes_max =
                EntryBody::commands_bytes_max(count, commands.iter().map(Command::stored_size).sum());
            assert!(EntryBody::commands(u64::MAX, commands).encode().len() <= bytes_max);
        }
    }

    #[test]
    fn inconsistent_caller_indexes_are_rejected() {
        for numbers in [vec![], vec![1, 1], vec![2], vec![u64::MAX]] {
            let callers =
                wire::Callers { distinct: vec![wire::Caller::default()], numbers, with_users: Vec::new() };
            assert!(matches!(
                decode(vec![Command::new("x")], Some(callers)),
                Err(EntryError::Damaged { .. })
            ));
        }
    }
}
