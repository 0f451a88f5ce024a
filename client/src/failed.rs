use crate::{ClientError, error::describe};
use std::error::Error;
use tonic::{Code, ConnectError, Status};

/// How an attempt failed, which decides what may come next.
#[derive(Clone, Debug)]
pub(crate) enum Failed {
    /// The request never left.
    Unsent(ClientError),
    /// A node said what is wrong.
    Told(ClientError),
    /// The answer is lost; what was asked for may have been done.
    Lost(ClientError),
}

/// What an attempt fails with, before it is known what that means.
pub(crate) trait Failure {
    /// What it means when it comes from the node at this address.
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
            // gRPC says these before a node sees the request.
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

    /// Like [`Failed::of`], for a method that nodes before release 0.3.0 lack.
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
        // A channel connects again by itself, so a call may still find out that nobody is there.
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

/// Whether the other side of an HTTP/2 connection refused a stream: by name, or since it came after the last
/// one that a connection which is going away still served. Streams before that one end with the connection,
/// by another error.
fn refused(error: &h2::Error) -> bool {
    error.is_remote()
        && (error.is_go_away() || error.is_reset() && error.reason() == Some(h2::Reason::REFUSED_STREAM))
}
