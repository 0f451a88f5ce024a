//! Generates the default commands for the determinism check.

use crate::random::Random;
use bytes::Bytes;

/// The number of generated commands.
const COUNT: u64 = 48;
/// Commands that many plugins understand.
const COMMON_COMMANDS: [&str; 12] = [
    "get a",
    "set a 1",
    "set b 2",
    "add a 1",
    "add n 5",
    "put a 1",
    "delete a",
    "increment",
    "list",
    "{}",
    "null",
    "a",
];

/// Returns commands for a plugin whose protocol is unknown: common words and random bytes of various lengths,
/// with some duplicates. The result is the same on every node.
#[must_use]
pub fn derived_commands() -> Vec<Bytes> {
    let random = &mut Random::new(1);
    let byte = |random: &mut Random| u8::try_from(random.below(256)).unwrap_or_default();
    let mut commands = vec![Bytes::new()];
    for index in 1..COUNT {
        let word =
            COMMON_COMMANDS.get(random.below_usize(COMMON_COMMANDS.len())).copied().unwrap_or_default();
        commands.push(match index % 4 {
            0 => (0..random.below(40)).map(|_| byte(random)).collect(),
            1 => Bytes::from(vec![byte(random)]),
            _ => Bytes::from(word),
        });
    }
    commands
}
