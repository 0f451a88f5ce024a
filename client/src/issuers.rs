//! The client's methods for issuers: the OpenID Connect providers whose JWTs the cluster accepts.

use crate::{
    Client, ClientError, CreateIssuerRequest, Issuer, SetIssuerKeysRequest, SignInProvider, attempt::Attempt,
    retry::RetryPolicy,
};
use quorate_proto::v1::{DeleteIssuerRequest, ListIssuersRequest, ListSignInProvidersRequest};

fn missing_issuer_error() -> ClientError {
    ClientError::unexpected("the node's response contains no issuer")
}

impl Client {
    /// Registers an issuer and returns it. Has no effect if it exists with the same settings.
    ///
    /// # Errors
    /// Fails if the issuer exists with other settings and `replace` is not set, the cluster is not finalized, or the
    /// catalog cannot be updated before the deadline.
    pub async fn create_issuer(&self, request: CreateIssuerRequest) -> Result<Issuer, ClientError> {
        let run = |attempt: Attempt| {
            let request = attempt.request(request.clone());
            async move { attempt.issuers().create_issuer(request).await }
        };
        let response = self.call(self.any_node_call(RetryPolicy::Idempotent), run).await?.into_inner();
        response.issuer.ok_or_else(missing_issuer_error)
    }

    /// Replaces an issuer's keys, records that they are current, and returns the issuer.
    ///
    /// # Errors
    /// Fails if the issuer does not exist, the keys are unusable, or the catalog cannot be updated before the deadline.
    pub async fn set_issuer_keys(&self, request: SetIssuerKeysRequest) -> Result<Issuer, ClientError> {
        let run = |attempt: Attempt| {
            let request = attempt.request(request.clone());
            async move { attempt.issuers().set_issuer_keys(request).await }
        };
        let response = self.call(self.any_node_call(RetryPolicy::Idempotent), run).await?.into_inner();
        response.issuer.ok_or_else(missing_issuer_error)
    }

    /// Lists all issuers that the caller may see, or only those of `tenant`, sorted by tenant and name.
    ///
    /// # Errors
    /// Fails if no node can respond before the deadline.
    pub async fn list_issuers(&self, tenant: Option<&str>) -> Result<Vec<Issuer>, ClientError> {
        let run = |attempt: Attempt| {
            let tenant = tenant.unwrap_or_default().to_owned();
            let request = attempt.request(ListIssuersRequest { tenant });
            async move { attempt.issuers().list_issuers(request).await }
        };
        Ok(self.call(self.any_node_call(RetryPolicy::Read), run).await?.into_inner().issuers)
    }

    /// Deletes an issuer, so that its JWTs are no longer accepted.
    ///
    /// # Errors
    /// Fails if the issuer does not exist. If the response is lost, the call returns `OUTCOME_UNKNOWN` and is not
    /// retried.
    pub async fn delete_issuer(&self, name: &str) -> Result<(), ClientError> {
        let run = |attempt: Attempt| {
            let request = attempt.request(DeleteIssuerRequest { name: name.to_owned() });
            async move { attempt.issuers().delete_issuer(request).await }
        };
        self.call(self.any_node_call(RetryPolicy::AtMostOnce), run).await.map(drop)
    }

    /// Lists the providers with which operators can sign in, sorted by name. Needs no token and no quorum.
    ///
    /// # Errors
    /// Fails if no node can respond before the deadline.
    pub async fn list_sign_in_providers(&self) -> Result<Vec<SignInProvider>, ClientError> {
        let run = |attempt: Attempt| {
            let request = attempt.request(ListSignInProvidersRequest {});
            async move { attempt.issuers().list_sign_in_providers(request).await }
        };
        Ok(self.call(self.any_node_call(RetryPolicy::Read), run).await?.into_inner().providers)
    }
}
