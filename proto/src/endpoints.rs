//! Limits of a `quorate.v1.Endpoints/Serve` stream, shared by workers and nodes.

/// The maximum number of calls without a result on one stream.
pub const ENDPOINT_CONCURRENCY_MAX: u32 = 128;
/// The maximum size of the reply or rejection that returns to a message's sender, in bytes.
pub const ANSWER_BYTES_MAX: usize = 32 << 10;
