//! Builds the object store client for an archive location. No other module builds such a client.
//!
//! A builder without credentials falls back to the cloud's metadata service. Only [`Credentials::Instance`]
//! may cause that.

#[cfg(test)]
mod tests;

use super::{credentials_file::Settings, objects::error_chain, secret_file};
use crate::{BackupError, Result};
use object_store::{
    ClientOptions, ObjectStore, RetryConfig,
    aws::{AmazonS3Builder, AmazonS3ConfigKey as S3Key, Checksum},
    azure::{AzureConfigKey as AzureKey, MicrosoftAzureBuilder},
    gcp::GoogleCloudStorageBuilder,
    local::LocalFileSystem,
    path::Path,
    prefix::PrefixStore,
};
use quorate_proto::errors;
use reqwest::Url;
use std::{
    collections::BTreeMap, env, error::Error, fmt::Display, fs, os::unix::fs::DirBuilderExt, path::PathBuf,
    sync::Arc, time::Duration,
};

/// The time limit of one request, which may share a slow link with dozens of others.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(120);
/// How long a failing request is retried. The timeout starts with the first attempt, and so must allow for
/// slow failures.
const RETRY_TIMEOUT: Duration = Duration::from_secs(300);

const S3_KEYS: [&str; 7] = [
    "access_key_id",
    "secret_access_key",
    "session_token",
    "region",
    "endpoint",
    "allow_http",
    "virtual_hosted",
];
const AZURE_KEYS: [&str; 4] = ["account", "access_key", "endpoint", "allow_http"];

/// The environment variables that configure an EKS or ECS workload identity, and the address of the metadata
/// service.
const S3_IDENTITY_VARIABLES: [(&str, S3Key); 8] = [
    ("AWS_WEB_IDENTITY_TOKEN_FILE", S3Key::WebIdentityTokenFile),
    ("AWS_ROLE_ARN", S3Key::RoleArn),
    ("AWS_ROLE_SESSION_NAME", S3Key::RoleSessionName),
    ("AWS_ENDPOINT_URL_STS", S3Key::StsEndpoint),
    ("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", S3Key::ContainerCredentialsRelativeUri),
    ("AWS_CONTAINER_CREDENTIALS_FULL_URI", S3Key::ContainerCredentialsFullUri),
    ("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", S3Key::ContainerAuthorizationTokenFile),
    ("AWS_EC2_METADATA_SERVICE_ENDPOINT", S3Key::MetadataEndpoint),
];
/// The environment variables that configure an AKS workload identity.
const AZURE_IDENTITY_VARIABLES: [(&str, AzureKey); 4] = [
    ("AZURE_CLIENT_ID", AzureKey::ClientId),
    ("AZURE_TENANT_ID", AzureKey::AuthorityId),
    ("AZURE_FEDERATED_TOKEN_FILE", AzureKey::FederatedTokenFile),
    ("AZURE_AUTHORITY_HOST", AzureKey::AuthorityHost),
];

/// The source of an object store's credentials.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Credentials {
    /// A file in one of the formats that `docs/reference/archive.md` lists. It is read again when it changes.
    File {
        path: PathBuf,
        /// The profile to use, if the file is an AWS CLI credentials file.
        profile: Option<String>,
    },
    /// The identity of the pod, the task or the machine.
    Instance,
}

/// Environment variables, by name.
pub(super) type Variables = BTreeMap<String, String>;

/// Returns the process's environment variables that may configure a cloud provider.
pub(super) fn cloud_variables() -> Variables {
    let variables = env::vars_os()
        .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)));
    let is_cloud_variable =
        |name: &str| ["AWS_", "AZURE_", "GOOGLE_"].iter().any(|prefix| name.starts_with(prefix));
    variables.filter(|(name, value)| is_cloud_variable(name) && !value.is_empty()).collect()
}

/// A validated archive location.
pub(super) enum Location {
    Directory(PathBuf),
    Bucket(Box<Bucket>),
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Cloud {
    S3,
    Google,
    Azure,
}

/// The settings from which a client for a bucket is built.
#[derive(Clone)]
pub(super) struct Bucket {
    cloud: Cloud,
    name: String,
    prefix: Path,
    credentials: Credentials,
    /// The content of the credentials file.
    file: Option<String>,
    variables: Variables,
    sends_checksums: bool,
}

enum Builder {
    S3(Box<AmazonS3Builder>),
    Google(Box<GoogleCloudStorageBuilder>),
    Azure(Box<MicrosoftAzureBuilder>),
}

impl Location {
    /// Parses and validates a location. Errors never quote the URL, because it may contain a secret.
    pub(super) fn parse(
        location: &str,
        credentials: Option<&Credentials>,
        variables: Variables,
    ) -> Result<Self> {
        let Some((scheme, rest)) = location.split_once("://") else {
            return match credentials {
                _ if location.is_empty() => Err(bad_location("the archive location is empty")),
                Some(_) => Err(bad_location("credentials were given, but the archive is a directory")),
                None => Ok(Self::Directory(location.into())),
            };
        };
        let (name, prefix) = rest.split_once('/').unwrap_or((rest, ""));
        if !is_identifier(name) || prefix.contains(['?', '#', '@']) {
            return Err(bad_location("the archive URL must consist of only a bucket name and a prefix"));
        }
        let prefix =
            Path::parse(prefix).map_err(|_| bad_location("the archive URL has an invalid prefix"))?;
        let cloud = match scheme {
            "s3" => Cloud::S3,
            "gs" => Cloud::Google,
            "az" => Cloud::Azure,
            _ => return Err(bad_location("the archive URL has an unsupported scheme")),
        };
        let credentials =
            credentials.ok_or_else(|| bad_credentials("an object store needs --credentials"))?.clone();
        let file = match &credentials {
            Credentials::File { path, .. } => Some(secret_file::read(path).map_err(bad_credentials_file)?),
            Credentials::Instance => None,
        };
        let (name, sends_checksums) = (name.to_owned(), cloud == Cloud::S3);
        Ok(Self::Bucket(Box::new(Bucket {
            cloud,
            name,
            prefix,
            credentials,
            file,
            variables,
            sends_checksums,
        })))
    }
}

impl Bucket {
    /// Builds a client, without any network request.
    pub(super) fn connect(&self) -> Result<Arc<dyn ObjectStore>> {
        quorate_tls::install_default_provider();
        let (retry, prefix) =
            (RetryConfig { retry_timeout: RETRY_TIMEOUT, ..RetryConfig::default() }, self.prefix.clone());
        match self.builder()? {
            Builder::S3(builder) => with_prefix(builder.with_retry(retry).build(), prefix),
            Builder::Google(builder) => with_prefix(builder.with_retry(retry).build(), prefix),
            Builder::Azure(builder) => with_prefix(builder.with_retry(retry).build(), prefix),
        }
    }

    /// Reads the credentials file again. Returns `None` if the file is unchanged, or is a pipe that can be
    /// read only once.
    pub(super) fn reload_credentials(&self) -> Result<Option<Self>> {
        let Credentials::File { path, .. } = &self.credentials else { return Ok(None) };
        if !path.is_file() {
            return Ok(None);
        }
        let file = Some(secret_file::read(path).map_err(bad_credentials_file)?);
        if file == self.file {
            return Ok(None);
        }
        let reloaded = Self { file, ..self.clone() };
        // A half-written file that lacks its endpoint must not send the backup to another store.
        if reloaded.builder()?.destination() != self.builder()?.destination() {
            return Err(bad_credentials_file(
                "it now names another endpoint, region or account, which needs a restart",
            ));
        }
        Ok(Some(reloaded))
    }

    /// Returns a copy of this bucket with upload checksums disabled, or `None` if they are already disabled.
    pub(super) fn without_checksums(&self) -> Option<Self> {
        self.sends_checksums.then(|| Self { sends_checksums: false, ..self.clone() })
    }

    fn builder(&self) -> Result<Builder> {
        let has_profiles =
            self.cloud == Cloud::S3 && self.file.as_deref().is_some_and(Settings::is_aws_format);
        if self.profile().is_some() && !has_profiles {
            return Err(bad_credentials_file("it has no profiles, but --credentials-profile was given"));
        }
        let built = match self.cloud {
            Cloud::S3 => self.s3_builder().map(|builder| Builder::S3(builder.into())),
            Cloud::Google => Ok(Builder::Google(self.google_builder().into())),
            Cloud::Azure => self.azure_builder().map(|builder| Builder::Azure(builder.into())),
        };
        built.map_err(|problem| match self.file {
            Some(_) => bad_credentials_file(problem),
            None => bad_credentials(format!("cannot use instance credentials: {problem}"))
                .with_remedy("correct the environment variables that the archive reference lists"),
        })
    }

    fn profile(&self) -> Option<&str> {
        match &self.credentials {
            Credentials::File { profile, .. } => profile.as_deref(),
            Credentials::Instance => None,
        }
    }

    fn variable(&self, name: &str) -> Option<&str> {
        self.variables.get(name).map(String::as_str)
    }

    /// Fails if the variable `present` is set but `needed` is not. With an incomplete workload identity,
    /// `object_store` would silently use the machine's identity.
    fn require_with(&self, present: &str, needed: &str) -> Result<(), String> {
        match (self.variable(present), self.variable(needed)) {
            (Some(_), None) => Err(format!("{present} is set, but {needed} is not")),
            _ => Ok(()),
        }
    }

    fn s3_builder(&self) -> Result<AmazonS3Builder, String> {
        let mut builder = AmazonS3Builder::new().with_bucket_name(&self.name);
        let environment =
            || Settings::from_variables(self.variables.iter().map(|(name, value)| (&**name, &**value)));
        let (settings, default_region) = match &self.file {
            // The AWS CLI stores the region in another file, so fall back to the environment.
            Some(text) if Settings::is_aws_format(text) => (
                Settings::from_aws(text, self.profile())?,
                environment().optional("region")?.map(str::to_owned),
            ),
            Some(text) => (Settings::from_toml(text, &S3_KEYS)?, None),
            None => (environment(), None),
        };
        let region = settings.optional("region")?.or(default_region.as_deref());
        if self.file.is_some() {
            builder = builder
                .with_access_key_id(settings.required("access_key_id")?)
                .with_secret_access_key(settings.required("secret_access_key")?);
            if let Some(token) = settings.optional("session_token")? {
                builder = builder.with_token(token);
            }
        } else {
            region.ok_or("AWS_REGION is not set")?;
            self.require_with("AWS_WEB_IDENTITY_TOKEN_FILE", "AWS_ROLE_ARN")?;
            self.require_with(
                "AWS_CONTAINER_CREDENTIALS_FULL_URI",
                "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE",
            )?;
            for (name, key) in S3_IDENTITY_VARIABLES {
                if let Some(value) = self.variable(name) {
                    builder = builder.with_config(key, value.trim_end_matches('/'));
                }
            }
        }
        match region {
            Some(region) if !is_identifier(region) => return Err("`region` is not a region name".to_owned()),
            Some(region) => builder = builder.with_region(region),
            None => {}
        }
        let ((endpoint, options), is_virtual) = (self.endpoint(&settings)?, settings.flag("virtual_hosted")?);
        if let Some(mut url) = endpoint {
            // `object_store` expects the endpoint of virtual-hosted requests to include the bucket.
            if is_virtual {
                let host = url.domain().map(|domain| format!("{}.{domain}", self.name));
                host.and_then(|host| url.set_host(Some(&host)).ok())
                    .ok_or("`virtual_hosted` needs an endpoint with a host name")?;
            }
            builder = builder.with_endpoint(url.as_str().trim_end_matches('/'));
        }
        if self.sends_checksums {
            builder = builder.with_checksum_algorithm(Checksum::SHA256);
        }
        Ok(builder.with_virtual_hosted_style_request(is_virtual).with_client_options(options))
    }

    fn google_builder(&self) -> GoogleCloudStorageBuilder {
        let builder = GoogleCloudStorageBuilder::new()
            .with_bucket_name(&self.name)
            .with_client_options(client_options());
        match (&self.file, self.variable("GOOGLE_APPLICATION_CREDENTIALS")) {
            (Some(json), _) => builder.with_service_account_key(json),
            (None, Some(path)) => builder.with_application_credentials(path),
            (None, None) => builder,
        }
    }

    fn azure_builder(&self) -> Result<MicrosoftAzureBuilder, String> {
        let mut builder = MicrosoftAzureBuilder::new().with_container_name(&self.name);
        let Some(text) = &self.file else {
            let account = self.variable("AZURE_STORAGE_ACCOUNT").filter(|account| is_identifier(account));
            builder = builder.with_account(account.ok_or("AZURE_STORAGE_ACCOUNT is not set")?);
            self.require_with("AZURE_FEDERATED_TOKEN_FILE", "AZURE_CLIENT_ID")?;
            self.require_with("AZURE_FEDERATED_TOKEN_FILE", "AZURE_TENANT_ID")?;
            for (name, key) in AZURE_IDENTITY_VARIABLES {
                if let Some(value) = self.variable(name) {
                    builder = builder.with_config(key, value.trim_end_matches('/'));
                }
            }
            return Ok(builder.with_client_options(client_options()));
        };
        let settings = Settings::from_toml(text, &AZURE_KEYS)?;
        let (endpoint, options) = self.endpoint(&settings)?;
        if let Some(url) = endpoint {
            builder = builder.with_endpoint(url.into());
        }
        Ok(builder
            .with_account(settings.required("account")?)
            .with_access_key(settings.required("access_key")?)
            .with_client_options(options))
    }

    fn endpoint(&self, settings: &Settings) -> Result<(Option<Url>, ClientOptions), String> {
        let allow_http = settings.flag("allow_http")?;
        let Some(endpoint) = settings.optional("endpoint")? else { return Ok((None, client_options())) };
        let url = Url::parse(endpoint).ok().filter(|_| !endpoint.contains(['@', '?', '#']));
        let options = match url.as_ref().map(Url::scheme) {
            Some("https") => client_options(),
            // A workload identity still needs CA certificates for its token service.
            Some("http") if allow_http => {
                client_options().with_allow_http(true).with_no_system_certificates(self.file.is_some())
            }
            Some("http") => return Err("an http:// endpoint needs `allow_http = true`".to_owned()),
            _ => return Err("`endpoint` must have the form https://HOST[:PORT]".to_owned()),
        };
        Ok((url, options))
    }
}

impl Builder {
    /// Returns the settings that determine where requests are sent.
    fn destination(&self) -> [Option<String>; 2] {
        match self {
            Self::S3(builder) => [S3Key::Endpoint, S3Key::Region].map(|key| builder.get_config_value(&key)),
            Self::Google(_) => [None, None],
            Self::Azure(builder) => {
                [AzureKey::Endpoint, AzureKey::AccountName].map(|key| builder.get_config_value(&key))
            }
        }
    }
}

pub(super) fn open_directory(path: &std::path::Path, create: bool) -> Result<Arc<dyn ObjectStore>> {
    let failed = |error: &dyn Display| {
        BackupError::new(
            errors::ARCHIVE_UNAVAILABLE,
            format!("cannot open the archive {}: {error}", path.display()),
        )
    };
    if create && !path.exists() {
        let created = fs::DirBuilder::new().recursive(true).mode(0o700).create(path);
        created.and_then(|()| fs::File::open(path.join(".."))?.sync_all()).map_err(|error| failed(&error))?;
    }
    fs::read_dir(path).map_err(|error| failed(&error))?;
    Ok(Arc::new(LocalFileSystem::new_with_prefix(path).map_err(|error| failed(&error))?.with_fsync(true)))
}

fn with_prefix(store: object_store::Result<impl ObjectStore>, prefix: Path) -> Result<Arc<dyn ObjectStore>> {
    // Discard the error message of `object_store`, because it may quote the credentials.
    let store = store.map_err(|error| {
        if error_chain(&error).any(<dyn Error>::is::<reqwest::Error>) {
            BackupError::new(errors::ARCHIVE_UNAVAILABLE, "cannot set up TLS for the object store")
                .with_cause("the system has no CA certificates")
                .with_remedy(
                    "install the package ca-certificates, or name a CA bundle in the variable SSL_CERT_FILE",
                )
        } else {
            bad_credentials("cannot create a client for the object store")
                .with_cause("the key in the credentials file is malformed, or of an unsupported type")
        }
    })?;
    Ok(Arc::new(PrefixStore::new(store, prefix)))
}

fn client_options() -> ClientOptions {
    ClientOptions::new().with_timeout(REQUEST_TIMEOUT)
}

fn is_identifier(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._".contains(&byte))
}

fn bad_location(message: &str) -> BackupError {
    BackupError::new(errors::INVALID_ARGUMENT, message)
        .with_cause("an archive is a directory, or a bucket with separate credentials")
        .with_remedy("give a directory, or s3://BUCKET/PREFIX, gs://BUCKET/PREFIX or az://CONTAINER/PREFIX with --credentials")
}

fn bad_credentials(message: impl Into<String>) -> BackupError {
    BackupError::new(errors::ARCHIVE_CREDENTIALS_INVALID, message)
}

fn bad_credentials_file(problem: impl Display) -> BackupError {
    bad_credentials(format!("cannot use the credentials file: {problem}"))
        .with_remedy("correct the file; `quorate backup --help` shows its format")
}
