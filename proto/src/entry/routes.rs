//! The routing keys of an entry's commands. They share one buffer, so a key needs no allocation of its own.

use super::{Command, EntryError, command::damaged};
use crate::log::v1 as wire;
use quorate_types::Route;

/// The most that protobuf adds to a routing key: three tags with their lengths, and the key's shape.
pub(super) const ROUTE_FRAME_BYTES_MAX: usize = 20;

const SHAPE_UNROUTED: u64 = 0;
const SHAPE_LOCAL: u64 = 1;
const SHAPE_FIRST_KEY: u64 = 2;

/// How a command relates to the bounds of a range.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Routing {
    /// It has no routing key, so a range must own all positions to apply it.
    #[default]
    Unrouted,
    /// The range's own plugin proposed it, so it needs no key.
    Local,
    /// Only the range that the route selects applies it.
    Key(Route),
}

impl Routing {
    /// The route, if the command has a routing key.
    #[must_use]
    pub fn route(&self) -> Option<&Route> {
        match self {
            Self::Key(route) => Some(route),
            Self::Unrouted | Self::Local => None,
        }
    }

    pub(super) fn stored_size(&self) -> usize {
        match self {
            Self::Unrouted => 0,
            Self::Local => ROUTE_FRAME_BYTES_MAX,
            Self::Key(route) => ROUTE_FRAME_BYTES_MAX + route.key.len(),
        }
    }
}

impl From<Option<Route>> for Routing {
    fn from(route: Option<Route>) -> Self {
        route.map_or(Self::Unrouted, Self::Key)
    }
}

/// Returns `None` if all commands are unrouted, so that the entry is encoded as in earlier releases.
pub(super) fn encode(commands: &[Command]) -> Option<wire::Routes> {
    commands.iter().find(|command| !matches!(command.routing(), Routing::Unrouted))?;
    let mut keys =
        Vec::with_capacity(commands.iter().filter_map(Command::route).map(|route| route.key.len()).sum());
    let shapes = commands.iter().map(|command| match command.routing() {
        Routing::Unrouted => SHAPE_UNROUTED,
        Routing::Local => SHAPE_LOCAL,
        Routing::Key(Route { key, before }) => {
            keys.extend_from_slice(key);
            SHAPE_FIRST_KEY + 2 * key.len() as u64 + u64::from(*before)
        }
    });
    Some(wire::Routes { shapes: shapes.collect(), keys: keys.into() })
}

/// Gives decoded commands their routing.
pub(super) fn decode(
    mut commands: Vec<Command>,
    routes: Option<wire::Routes>,
) -> Result<Vec<Command>, EntryError> {
    let Some(wire::Routes { shapes, mut keys }) = routes else { return Ok(commands) };
    if shapes.len() != commands.len() {
        return Err(damaged("the numbers of routes and commands differ"));
    }
    for (command, shape) in commands.iter_mut().zip(shapes) {
        command.set_routing(match shape {
            SHAPE_UNROUTED => continue,
            SHAPE_LOCAL => Routing::Local,
            _ => {
                let length = usize::try_from((shape - SHAPE_FIRST_KEY) / 2)
                    .ok()
                    .filter(|length| *length <= keys.len());
                let key = keys.split_to(length.ok_or_else(|| damaged("a routing key is truncated"))?);
                Routing::Key(Route { key, before: shape % 2 == 1 })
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
    fn routes_survive_both_encodings_within_the_size_bound() {
        let routed = |key: &str, before| {
            Command::new("x").with_route(Some(Route { key: key.to_owned().into(), before }))
        };
        let long = routed(&"k".repeat(4096), false);
        let plain = vec![routed("", false), Command::new("y"), routed("", true), Command::local("z"), long];
        let bytes_max =
            EntryBody::commands_bytes_max(plain.len(), plain.iter().map(Command::stored_size).sum());
        assert!(EntryBody::commands(u64::MAX, plain.clone()).encode().len() <= bytes_max);
        let keyed = Command::keyed("z", "key".parse().unwrap()).with_route(Some(Route::to("ada")));
        let mixed = [vec![Command::OpenSession { timeout_ms: 1, scope: 0 }, keyed], plain.clone()].concat();
        for body in [plain, mixed].map(|commands| EntryBody::commands(5, commands)) {
            assert_eq!(EntryBody::decode(&body.encode()), Ok(body));
        }
    }

    #[test]
    fn inconsistent_shapes_are_damage() {
        for shapes in [vec![], vec![4, 0], vec![2], vec![6], vec![u64::MAX]] {
            let decoded = decode(vec![Command::new("x")], Some(wire::Routes { shapes, keys: "k".into() }));
            assert!(matches!(decoded, Err(EntryError::Damaged { .. })));
        }
    }
}
