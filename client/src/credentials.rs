use crate::ClientError;
use quorate_tls::Authorities;
use std::sync::{Arc, PoisonError, RwLock};
use tonic::{
    Request, Status,
    metadata::{Ascii, MetadataValue},
    service::{Interceptor, interceptor::InterceptedService},
    transport::Channel,
};

/// A channel that shows the client's token with every call, streams included.
pub(crate) type Authorized = InterceptedService<Channel, Credentials>;

/// What a client shows to say who it is, and whom it believes. Clones share it, so that all have another at
/// once.
#[derive(Clone, Debug, Default)]
pub(crate) struct Credentials {
    shown: Arc<RwLock<Option<MetadataValue<Ascii>>>>,
    /// The authorities of the nodes; none: they are spoken to without TLS.
    believed: Arc<RwLock<Option<Authorities>>>,
}

impl Credentials {
    /// Connections from now on are over TLS, with nodes that these authorities in PEM have certified.
    pub(crate) fn believe(&self, authorities: &[u8]) -> Result<(), ClientError> {
        let read =
            Authorities::from_pem(authorities).map_err(|error| ClientError::invalid(error.to_string()))?;
        *self.believed.write().unwrap_or_else(PoisonError::into_inner) = Some(read);
        Ok(())
    }

    /// The authorities of the nodes, if they are spoken to over TLS.
    pub(crate) fn believed(&self) -> Option<Authorities> {
        self.believed.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Calls from now on show this token.
    pub(crate) fn replace(&self, token: &str) -> Result<(), ClientError> {
        // The error does not say the text, which is a secret.
        let text = format!("Bearer {}", token.trim());
        let mut value: MetadataValue<Ascii> =
            text.parse().map_err(|_| ClientError::invalid("the token is malformed"))?;
        value.set_sensitive(true);
        *self.shown.write().unwrap_or_else(PoisonError::into_inner) = Some(value);
        Ok(())
    }
}

impl Interceptor for Credentials {
    fn call(&mut self, mut request: Request<()>) -> Result<Request<()>, Status> {
        if let Some(value) = &*self.shown.read().unwrap_or_else(PoisonError::into_inner) {
            request.metadata_mut().insert("authorization", value.clone());
        }
        Ok(request)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_is_shown_with_each_call_and_printed_by_none() {
        let credentials = Credentials::default();
        let shown = || {
            let request = credentials.clone().call(Request::new(())).expect("it is let through");
            request.metadata().get("authorization").map(|value| value.to_str().expect("plain").to_owned())
        };
        assert_eq!(shown(), None);
        for token in ["quorate_1\n", "quorate_2"] {
            credentials.replace(token).expect("a token");
            assert_eq!(shown(), Some(format!("Bearer {}", token.trim())));
            assert!(!format!("{credentials:?}").contains("quorate"), "{credentials:?}");
        }
        let error = credentials.replace("quorate\n3").expect_err("two lines");
        assert!(!error.message.contains("quorate"), "{error}");
    }
}
