//! Encodes the routing keys of an entry's commands. The keys share one buffer, so a key needs no allocation
//! of its own.

use super::{Command, EntryError, command::damaged};
use crate::log::v1 as wire;
use bytes::Bytes;
use quorate_types::Route;

/// The maximum protobuf overhead of a routing key: three tags with their lengths, and the key's element of
/// `shapes`.
pub(super) const ROUTE_FRAME_BYTES_MAX: usize = 20;
/// The maximum additional overhead of a retained key: a tag, a length and the flag.
const RETAINED_FRAME_BYTES_MAX: usize = 8;

const SHAPE_UNROUTED: u64 = 0;
const SHAPE_LOCAL: u64 = 1;
const SHAPE_FIRST_KEY: u64 = 2;

/// Determines which range of a sharded group may apply a command.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Routing {
    /// The command has no routing key, so a range must own all positions to apply it.
    #[default]
    Unrouted,
    /// The range's own plugin proposed the command, so it needs no key.
    Local,
    /// Only the range that the route selects applies the command.
    Key(Route),
    /// Like `Key`, but the group also stores the key with the command's retained events. Recorded in the log,
    /// because nodes before level 17 store no keys.
    RetainedKey(Route),
}

impl Routing {
    /// The route, if the command has a routing key.
    #[must_use]
    pub fn route(&self) -> Option<&Route> {
        match self {
            Self::Key(route) | Self::RetainedKey(route) => Some(route),
            Self::Unrouted | Self::Local => None,
        }
    }

    /// Returns the key that the command's events carry. A route with `before` has no such key, because its
    /// key may lie outside the selected range.
    #[must_use]
    pub fn event_key(&self) -> Option<&Bytes> {
        self.route().filter(|route| !route.before).map(|route| &route.key)
    }

    /// The key that the group stores with the command's retained events.
    #[must_use]
    pub fn retained_key(&self) -> Option<&Bytes> {
        self.event_key().filter(|_| matches!(self, Self::RetainedKey(_)))
    }

    pub(super) fn stored_size(&self) -> usize {
        match self {
            Self::Unrouted => 0,
            Self::Local => ROUTE_FRAME_BYTES_MAX,
            Self::Key(route) => ROUTE_FRAME_BYTES_MAX + route.key.len(),
            Self::RetainedKey(route) => ROUTE_FRAME_BYTES_MAX + RETAINED_FRAME_BYTES_MAX + route.key.len(),
        }
    }
}

impl From<Option<Route>> for Routing {
    fn from(route: Option<Route>) -> Self {
        route.map_or(Self::Unrouted, Self::Key)
    }
}

/// Encodes the routing of `commands`. Returns `None` if all commands are unrouted, so that the entry is
/// encoded as in earlier releases.
pub(super) fn encode(commands: &[Command]) -> Option<wire::Routes> {
    commands.iter().find(|command| !matches!(command.routing(), Routing::Unrouted))?;
    let mut keys =
        Vec::with_capacity(commands.iter().filter_map(Command::route).map(|route| route.key.len()).sum());
    let shapes = commands.iter().map(|command| match command.routing() {
        Routing::Unrouted => SHAPE_UNROUTED,
        Routing::Local => SHAPE_LOCAL,
        Routing::Key(Route { key, before }) | Routing::RetainedKey(Route { key, before }) => {
            keys.extend_from_slice(key);
            SHAPE_FIRST_KEY + 2 * key.len() as u64 + u64::from(*before)
        }
    });
    let is_retained = |command: &Command| matches!(command.routing(), Routing::RetainedKey(_));
    let retained = if commands.iter().any(is_retained) {
        commands.iter().map(is_retained).collect()
    } else {
        Vec::new()
    };
    Some(wire::Routes { shapes: shapes.collect(), keys: keys.into(), retained })
}

/// Attaches the routing to the decoded commands.
pub(super) fn decode(
    mut commands: Vec<Command>,
    routes: Option<wire::Routes>,
) -> Result<Vec<Command>, EntryError> {
    let Some(wire::Routes { shapes, mut keys, retained }) = routes else { return Ok(commands) };
    if shapes.len() != commands.len() || ![0, commands.len()].contains(&retained.len()) {
        return Err(damaged("the numbers of routes and commands differ"));
    }
    for (ordinal, (command, shape)) in commands.iter_mut().zip(shapes).enumerate() {
        command.set_routing(match shape {
            SHAPE_UNROUTED => continue,
            SHAPE_LOCAL => Routing::Local,
            _ => {
                let length = usize::try_from((shape - SHAPE_FIRST_KEY) / 2)
                    .ok()
                    .filter(|length| *length <= keys.len());
                let key = keys.split_to(length.ok_or_else(|| damaged("a routing key is truncated"))?);
                let route = Route { key, before: shape % 2 == 1 };
                if retained.get(ordinal) == Some(&true) {
                    Routing::RetainedKey(route)
                } else {
                    Routing::Key(route)
                }
            }
        });
    }
    if keys.is_empty() { Ok(commands) } else { Err(damaged("a routing key has no command")) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::entry::EntryBody;

    #[test]
    fn command_routing_keys_round_trip_and_fit_the_entry_size_bound() {
        let routed = |key: &str, before| {
            Command::new("x").with_route(Some(Route { key: key.to_owned().into(), before }))
        };
        let long = routed(&"k".repeat(4096), false);
        let plain = vec![routed("", false), Command::new("y"), routed("", true), Command::local("z"), long];
        let bytes_max =
            EntryBody::commands_bytes_max(plain.len(), plain.iter().map(Command::stored_size).sum());
        assert!(EntryBody::commands(u64::MAX, plain.clone()).encode().len() <= bytes_max);
        let keyed = Command::keyed("z", "key".parse().unwrap()).with_route(Some(Route::to("ada")));
        let mut retained = routed("bob", false);
        retained.retain_key();
        assert_eq!(retained.routing().retained_key(), Some(&"bob".into()));
        let open = Command::OpenSession { timeout_ms: 1, scope: 0 };
        let mixed = [vec![open, keyed, retained], plain.clone()].concat();
        for body in [plain, mixed].map(|commands| EntryBody::commands(5, commands)) {
            assert_eq!(EntryBody::decode(&body.encode()), Ok(body));
        }
    }

    #[test]
    fn inconsistent_routes_are_rejected() {
        for shapes in [vec![], vec![4, 0], vec![2], vec![6], vec![u64::MAX]] {
            let decoded = decode(
                vec![Command::new("x")],
                Some(wire::Routes { shapes, keys: "k".into(), retained: Vec::new() }),
            );
            assert!(matches!(decoded, Err(EntryError::Damaged { .. })));
        }
    }
}
