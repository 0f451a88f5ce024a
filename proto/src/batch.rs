//! Limits of a `quorate.v1.Commands/Batch` stream, shared by clients and nodes.

/// The maximum number of commands and queries in flight on one stream. The node refuses any beyond that.
pub const UNANSWERED_MAX: usize = 16_384;
/// The maximum total size of the commands and queries in flight on one stream, in bytes.
pub const UNANSWERED_BYTES_MAX: usize = 64 * 1024 * 1024;
/// The maximum number of groups to which one stream may assign a stream-local ID.
pub const GROUPS_MAX: usize = 16_384;
/// The maximum size of a message, so that small requests do not wait long behind others. A larger request or
/// response is sent in a message of its own.
pub const MESSAGE_BYTES_MAX: usize = 256 * 1024;
