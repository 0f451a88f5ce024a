//! Encodes and decodes entry bodies: a format byte, a kind byte, and the protobuf message for that kind.

use super::{Command, EntryBody, EntryError, callers, command::SESSION_FRAME_BYTES_MAX, routes};
use crate::log::v1 as wire;
use bytes::{BufMut, Bytes, BytesMut};
use prost::{Message, encoding::decode_varint};

/// The entry format version that this build writes. It reads no other version.
pub const ENTRY_FORMAT: u8 = 1;

pub(super) const KIND_COMMANDS: u8 = 1;
const KIND_CHECKPOINT: u8 = 2;
const KIND_CONFIGURATION: u8 = 3;
const KIND_TIMERS: u8 = 4;
const KIND_WITHHELD: u8 = 5;
const KIND_BACKGROUND_CHECKPOINT: u8 = 6;
const KIND_TAKE_OVER: u8 = 7;
const KIND_COMPUTE_DIGEST: u8 = 8;
const KIND_VERIFY_DIGEST: u8 = 9;
const KIND_ORDER: u8 = 10;
const KIND_SESSION_COMMANDS: u8 = 11;
/// The size of an entry's header: one byte for the format version, and one for the kind.
const HEADER_BYTES: usize = 2;
/// The protobuf tag of the timestamp: field 1, with wire type varint.
const TIME_TAG: u8 = 1 << 3;
/// The maximum protobuf overhead of a command: a tag, a length of at most four bytes, and two one-byte
/// placeholders for a missing caller and a missing routing key, which are needed if other commands in the
/// entry have them.
const COMMAND_FRAME_BYTES_MAX: usize = 7;
/// The maximum fixed overhead of a `Commands` entry: the header, and the timestamp with its tag.
const COMMANDS_FRAME_BYTES_MAX: usize = HEADER_BYTES + 11;

impl EntryBody {
    /// Encodes the body as it is stored in the log.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        match self {
            Self::Empty => Bytes::new(),
            Self::Commands { time_ms, commands } if commands.iter().any(Command::has_session) => {
                let (callers, routes) = (callers::encode(commands), routes::encode(commands));
                let commands = commands.iter().map(Into::into).collect();
                encode_with_header(
                    KIND_SESSION_COMMANDS,
                    &wire::SessionCommands { time_ms: *time_ms, commands, callers, routes },
                )
            }
            Self::Commands { time_ms, commands } => {
                let (callers, routes) = (callers::encode(commands), routes::encode(commands));
                let commands = commands.iter().filter_map(Command::bytes).cloned().collect();
                encode_with_header(
                    KIND_COMMANDS,
                    &wire::Commands { time_ms: *time_ms, commands, callers, routes },
                )
            }
            Self::Checkpoint { time_ms } => {
                encode_with_header(KIND_CHECKPOINT, &wire::Checkpoint { time_ms: *time_ms })
            }
            Self::BackgroundCheckpoint { time_ms } => encode_with_header(
                KIND_BACKGROUND_CHECKPOINT,
                &wire::BackgroundCheckpoint { time_ms: *time_ms },
            ),
            Self::TakeOver { time_ms, checkpoint } => encode_with_header(
                KIND_TAKE_OVER,
                &wire::TakeOver { time_ms: *time_ms, checkpoint: *checkpoint },
            ),
            Self::ComputeDigest { time_ms } => {
                encode_with_header(KIND_COMPUTE_DIGEST, &wire::Attest { time_ms: *time_ms })
            }
            Self::VerifyDigest { time_ms, index, digest, agreed } => {
                let digest = Bytes::copy_from_slice(digest);
                let (time_ms, index, agreed) = (*time_ms, *index, *agreed);
                encode_with_header(KIND_VERIFY_DIGEST, &wire::Verdict { time_ms, index, digest, agreed })
            }
            Self::Timers { time_ms } => encode_with_header(KIND_TIMERS, &wire::Timers { time_ms: *time_ms }),
            Self::Order { time_ms, order } => {
                encode_with_header(KIND_ORDER, &wire::Order { time_ms: *time_ms, order: Some(order.into()) })
            }
            Self::Withheld { kind } => {
                encode_with_header(KIND_WITHHELD, &wire::Withheld { kind: u32::from(*kind) })
            }
            Self::Configuration(configuration) => {
                encode_with_header(KIND_CONFIGURATION, &wire::Configuration::from(configuration))
            }
        }
    }

    /// Decodes the output of [`encode`](Self::encode). Command payloads reference `data` and are not copied.
    ///
    /// # Errors
    /// Fails if the format or kind is unknown, or if the bytes are corrupt.
    pub fn decode(data: &Bytes) -> Result<Self, EntryError> {
        let Some(kind) = kind(data)? else { return Ok(Self::Empty) };
        let message = data.slice(HEADER_BYTES..);
        match kind {
            KIND_COMMANDS => {
                let wire::Commands { time_ms, commands, callers, routes } = decode_message(message)?;
                if commands.is_empty() {
                    return Err(EntryError::Damaged { cause: "empty command list".into() });
                }
                let commands = commands.into_iter().map(Command::new).collect();
                Ok(Self::Commands {
                    time_ms,
                    commands: routes::decode(callers::decode(commands, callers)?, routes)?,
                })
            }
            KIND_SESSION_COMMANDS => {
                let wire::SessionCommands { time_ms, commands, callers, routes } = decode_message(message)?;
                if commands.is_empty() {
                    return Err(EntryError::Damaged { cause: "empty command list".into() });
                }
                let commands = commands.into_iter().map(TryInto::try_into).collect::<Result<_, _>>()?;
                Ok(Self::Commands {
                    time_ms,
                    commands: routes::decode(callers::decode(commands, callers)?, routes)?,
                })
            }
            KIND_CHECKPOINT => {
                let wire::Checkpoint { time_ms } = decode_message(message)?;
                Ok(Self::Checkpoint { time_ms })
            }
            KIND_TIMERS => {
                let wire::Timers { time_ms } = decode_message(message)?;
                Ok(Self::Timers { time_ms })
            }
            KIND_ORDER => {
                let wire::Order { time_ms, order } = decode_message(message)?;
                let unknown = || EntryError::Damaged { cause: "unknown control entry type".into() };
                Ok(Self::Order { time_ms, order: order.ok_or_else(unknown)?.try_into()? })
            }
            KIND_BACKGROUND_CHECKPOINT => {
                let wire::BackgroundCheckpoint { time_ms } = decode_message(message)?;
                Ok(Self::BackgroundCheckpoint { time_ms })
            }
            KIND_TAKE_OVER => {
                let wire::TakeOver { time_ms, checkpoint } = decode_message(message)?;
                Ok(Self::TakeOver { time_ms, checkpoint })
            }
            KIND_COMPUTE_DIGEST => {
                let wire::Attest { time_ms } = decode_message(message)?;
                Ok(Self::ComputeDigest { time_ms })
            }
            KIND_VERIFY_DIGEST => {
                let wire::Verdict { time_ms, index, digest, agreed } = decode_message(message)?;
                let digest = digest.as_ref().try_into().map_err(|_| EntryError::Damaged {
                    cause: format!("the digest of a consistency check has {} bytes", digest.len()),
                })?;
                Ok(Self::VerifyDigest { time_ms, index, digest, agreed })
            }
            KIND_CONFIGURATION => {
                let message = decode_message::<wire::Configuration>(message)?;
                Ok(Self::Configuration(message.try_into()?))
            }
            KIND_WITHHELD => {
                let wire::Withheld { kind } = decode_message(message)?;
                let kind = u8::try_from(kind).map_err(|_| EntryError::Damaged {
                    cause: format!("invalid withheld entry kind {kind}"),
                })?;
                Ok(Self::Withheld { kind })
            }
            kind => Err(EntryError::Kind { kind }),
        }
    }

    /// Returns whether `data` encodes a configuration entry. Reads only the header.
    #[must_use]
    pub fn is_configuration(data: &Bytes) -> bool {
        matches!(kind(data), Ok(Some(KIND_CONFIGURATION)))
    }

    /// Returns whether `data` encodes a control entry (`Order`). Reads only the header.
    #[must_use]
    pub fn is_order(data: &Bytes) -> bool {
        matches!(kind(data), Ok(Some(KIND_ORDER)))
    }

    /// Returns whether `data` encodes a witness's placeholder for an entry. Reads only the header.
    #[must_use]
    pub fn is_withheld(data: &Bytes) -> bool {
        matches!(kind(data), Ok(Some(KIND_WITHHELD)))
    }

    /// Returns the entry that a witness receives instead of `data`. Configuration entries and empty entries
    /// are unchanged, and all others are reduced to their kind.
    ///
    /// # Errors
    /// Fails if the header is truncated or has an unknown format.
    pub fn withhold(data: &Bytes) -> Result<Bytes, EntryError> {
        Ok(match kind(data)? {
            None | Some(KIND_CONFIGURATION | KIND_WITHHELD) => data.clone(),
            Some(kind) => Self::Withheld { kind }.encode(),
        })
    }

    /// Returns the log time of an encoded entry without decoding the rest, or `None` if it has no readable
    /// timestamp.
    #[must_use]
    pub fn peek_time_ms(data: &Bytes) -> Option<u64> {
        let Ok(Some(
            KIND_COMMANDS
            | KIND_SESSION_COMMANDS
            | KIND_CHECKPOINT
            | KIND_TIMERS
            | KIND_BACKGROUND_CHECKPOINT
            | KIND_TAKE_OVER
            | KIND_COMPUTE_DIGEST
            | KIND_VERIFY_DIGEST
            | KIND_ORDER,
        )) = kind(data)
        else {
            return None;
        };
        // Protobuf fields are encoded in field number order, and a timestamp of 0 is omitted.
        match data.get(HEADER_BYTES) {
            Some(&TIME_TAG) => decode_varint(&mut data.get(HEADER_BYTES + 1..)?).ok(),
            _ => Some(0),
        }
    }

    /// Returns an upper bound on the encoded size of an entry with `commands` commands that total
    /// `command_bytes` bytes, so that a size limit can be enforced before encoding.
    #[must_use]
    pub fn commands_bytes_max(commands: usize, command_bytes: usize) -> usize {
        COMMANDS_FRAME_BYTES_MAX + commands * COMMAND_FRAME_BYTES_MAX + command_bytes
    }

    /// Returns an upper bound on the encoded size of an entry in which some commands involve a session, an
    /// idempotency key or a consumer.
    #[must_use]
    pub fn session_commands_bytes_max(commands: usize, command_bytes: usize) -> usize {
        COMMANDS_FRAME_BYTES_MAX + commands * SESSION_FRAME_BYTES_MAX + command_bytes
    }
}

fn encode_with_header(kind: u8, message: &impl Message) -> Bytes {
    let mut bytes = BytesMut::with_capacity(HEADER_BYTES + message.encoded_len());
    bytes.put_u8(ENTRY_FORMAT);
    bytes.put_u8(kind);
    message.encode_raw(&mut bytes);
    bytes.freeze()
}

fn kind(data: &Bytes) -> Result<Option<u8>, EntryError> {
    match data.as_ref() {
        [] => Ok(None),
        [ENTRY_FORMAT, kind, ..] => Ok(Some(*kind)),
        [ENTRY_FORMAT] => Err(EntryError::Damaged { cause: "truncated after the first byte".into() }),
        [format, ..] => Err(EntryError::Format { format: *format }),
    }
}

fn decode_message<M: Message + Default>(bytes: Bytes) -> Result<M, EntryError> {
    M::decode(bytes).map_err(|error| EntryError::Damaged { cause: error.to_string() })
}
