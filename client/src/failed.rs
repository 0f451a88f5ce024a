//! Classifies failed attempts by whether the request may have been processed.

use crate::{ClientError, error::describe};
use std::error::Error;
use tonic::{Code, ConnectError, Status};

/// The failure of one attempt, classified to decide whether a retry is safe.
#[derive(Clone, Debug)]
pub(crate) enum Failed {
    /// The request never reached the node, so a retry is safe.
    Unsent(ClientError),
    /// The node responded with an error.
    Told(ClientError),
    /// The response was lost, so the request may have taken effect.
    Lost(ClientError),
}

/// An error that can be classified as an `AttemptError`.
pub(crate) trait Failure {
    /// Classifies this error of an attempt at the node at `address`.
    fn at(self, address: &str) -> Failed;
}

impl Failure for Status {
    fn at(self, address: &str) -> Failed {
        Failed::of(address, &self)
    }
}

impl Failure for Failed {
    fn at(self, _: &str) -> Failed {
        self
    }
}

impl Failed {
    pub(crate) fn of(address: &str, status: &Status) -> Self {
        if let Some(told) = ClientError::told(status) {
            return Self::Told(told);
        }
        let error = ClientError::of_grpc(address, status);
        let unsent = match status.code() {
            // The server's gRPC layer returns these codes before the node sees the request.
            Code::Unimplemented | Code::Unauthenticated | Code::PermissionDenied
                if status.source().is_none() =>
            {
                return Self::Told(error);
            }
            _ => never_processed(status),
        };
        if unsent {
            Self::Unsent(ClientError::unreachable(address, &describe(status)))
        } else {
            Self::Lost(error)
        }
    }

    /// Like [`AttemptError::from_status`], for a method that nodes before release 0.3.0 lack.
    pub(crate) fn of_feature(address: &str, status: &Status, feature: &str) -> Self {
        match Self::of(address, status) {
            Self::Told(_) if status.code() == Code::Unimplemented => {
                Self::Told(ClientError::unsupported(address, feature))
            }
            failed => failed,
        }
    }

    pub(crate) fn error(self) -> ClientError {
        match self {
            Self::Unsent(error) | Self::Told(error) | Self::Lost(error) => error,
        }
    }
}

/// Returns `true` if a gRPC status proves that no node started to process the request, so a retry is safe.
///
/// This is the case if connecting failed, the connection closed before the request was written, or the peer refused the
/// HTTP/2 stream.
#[must_use]
pub fn never_processed(status: &Status) -> bool {
    let mut source = status.source();
    while let Some(error) = source {
        // A channel reconnects automatically, so a call can fail with a connection error too.
        if error.is::<ConnectError>()
            // The connection was closed before the request was written.
            || error.downcast_ref::<hyper::Error>().is_some_and(hyper::Error::is_canceled)
            || error.downcast_ref::<h2::Error>().is_some_and(refused)
        {
            return true;
        }
        source = error.source();
    }
    false
}

/// Returns whether the HTTP/2 peer refused the stream, either with `REFUSED_STREAM` or with a `GOAWAY` whose
/// last stream ID is lower. Streams up to that ID fail with a different error when the connection closes.
fn refused(error: &h2::Error) -> bool {
    error.is_remote()
        && (error.is_go_away() || error.is_reset() && error.reason() == Some(h2::Reason::REFUSED_STREAM))
}
