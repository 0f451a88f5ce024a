//! Builds the object store for a location. No other code builds one.
//!
//! A builder without credentials falls back to the cloud's metadata service. Only [`Credentials::Instance`] may cause that.

use super::secret_file;
use crate::{BackupError, Result};
use object_store::{
    ClientOptions, ObjectStore, RetryConfig, aws::AmazonS3Builder, azure::MicrosoftAzureBuilder,
    gcp::GoogleCloudStorageBuilder, local::LocalFileSystem, path::Path, prefix::PrefixStore,
};
use quorate_proto::errors;
use std::{env, fmt::Display, fs, os::unix::fs::DirBuilderExt, path::PathBuf, sync::Arc, time::Duration};

/// How long a failing request is retried.
const RETRY_TIMEOUT: Duration = Duration::from_secs(30);
/// The time limit of one request, which may share a slow link with dozens of others.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(120);

/// The source of an object store's credentials.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Credentials {
    /// A TOML file for S3 and Azure, or a service account's JSON key for Google Cloud Storage.
    File(PathBuf),
    /// The machine's own identity, from the cloud's metadata service.
    Instance,
}

/// A validated location, with the prefix inside its bucket.
pub(super) enum Location {
    Directory(PathBuf),
    S3(Box<AmazonS3Builder>, Path),
    Google(Box<GoogleCloudStorageBuilder>, Path),
    Azure(Box<MicrosoftAzureBuilder>, Path),
}

impl Location {
    /// Errors never quote a URL, because it may contain a secret.
    pub(super) fn parse(location: &str, credentials: Option<&Credentials>) -> Result<Self> {
        let Some((scheme, rest)) = location.split_once("://") else {
            return match credentials {
                _ if location.is_empty() => Err(bad_location("the archive location is empty")),
                Some(_) => Err(bad_location("credentials were given, but the archive is a directory")),
                None => Ok(Self::Directory(location.into())),
            };
        };
        let (bucket, prefix) = rest.split_once('/').unwrap_or((rest, ""));
        if !is_identifier(bucket) || prefix.contains(['?', '#', '@']) {
            return Err(bad_location("the archive URL must consist of only a bucket name and a prefix"));
        }
        let prefix =
            Path::parse(prefix).map_err(|_| bad_location("the archive URL has an invalid prefix"))?;
        let file = match credentials {
            Some(Credentials::Instance) => Ok(None),
            Some(Credentials::File(path)) => secret_file::read(path).map(Some).map_err(bad_file),
            None => Err(bad_credentials("an object store needs --credentials")),
        };
        match scheme {
            "s3" => Ok(Self::S3(s3(file?)?.with_bucket_name(bucket).into(), prefix)),
            "gs" => Ok(Self::Google(google(file?).with_bucket_name(bucket).into(), prefix)),
            "az" => Ok(Self::Azure(azure(file?)?.with_container_name(bucket).into(), prefix)),
            _ => Err(bad_location("the archive URL has an unsupported scheme")),
        }
    }

    pub(super) fn open(self, create: bool) -> Result<Arc<dyn ObjectStore>> {
        quorate_tls::install_default_provider();
        let retry = RetryConfig { retry_timeout: RETRY_TIMEOUT, ..RetryConfig::default() };
        match self {
            Self::Directory(path) => directory(&path, create),
            Self::S3(builder, prefix) => prefixed(builder.with_retry(retry).build(), prefix),
            Self::Google(builder, prefix) => prefixed(builder.with_retry(retry).build(), prefix),
            Self::Azure(builder, prefix) => prefixed(builder.with_retry(retry).build(), prefix),
        }
    }
}

fn directory(path: &std::path::Path, create: bool) -> Result<Arc<dyn ObjectStore>> {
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

fn prefixed(store: object_store::Result<impl ObjectStore>, prefix: Path) -> Result<Arc<dyn ObjectStore>> {
    // The library's message may quote the credentials.
    let store = store.map_err(|_| {
        bad_credentials("cannot create a client for the object store")
            .with_cause("the key in the credentials file is malformed, or the system has no CA certificates")
    })?;
    Ok(Arc::new(PrefixStore::new(store, prefix)))
}

fn client_options() -> ClientOptions {
    ClientOptions::new().with_timeout(REQUEST_TIMEOUT)
}

fn s3(file: Option<String>) -> Result<AmazonS3Builder> {
    let builder = AmazonS3Builder::new().with_client_options(client_options());
    let Some(text) = file else { return Ok(builder.with_region(instance_variable("AWS_REGION")?)) };
    let file = Settings::parse(&text, &["access_key_id", "secret_access_key", "session_token", "region"])?;
    let mut builder = builder
        .with_access_key_id(file.required("access_key_id")?)
        .with_secret_access_key(file.required("secret_access_key")?);
    if let Some(token) = file.optional("session_token")? {
        builder = builder.with_token(token);
    }
    if let Some(region) = file.optional("region")? {
        if !is_identifier(region) {
            return Err(bad_file("`region` is not a region name"));
        }
        builder = builder.with_region(region);
    }
    if let Some((endpoint, options)) = file.endpoint()? {
        builder = builder.with_endpoint(endpoint).with_client_options(options);
    }
    Ok(builder)
}

fn google(file: Option<String>) -> GoogleCloudStorageBuilder {
    let builder = GoogleCloudStorageBuilder::new().with_client_options(client_options());
    match file {
        Some(json) => builder.with_service_account_key(json),
        None => builder,
    }
}

fn azure(file: Option<String>) -> Result<MicrosoftAzureBuilder> {
    let builder = MicrosoftAzureBuilder::new().with_client_options(client_options());
    let Some(text) = file else {
        return Ok(builder.with_account(instance_variable("AZURE_STORAGE_ACCOUNT")?));
    };
    let file = Settings::parse(&text, &["account", "access_key"])?;
    let builder =
        builder.with_account(file.required("account")?).with_access_key(file.required("access_key")?);
    Ok(match file.endpoint()? {
        Some((endpoint, options)) => builder.with_endpoint(endpoint).with_client_options(options),
        None => builder,
    })
}

fn instance_variable(name: &str) -> Result<String> {
    env::var(name).ok().filter(|value| is_identifier(value)).ok_or_else(|| {
        bad_credentials(format!("instance credentials need the environment variable {name}"))
            .with_remedy(format!("set {name}"))
    })
}

fn is_identifier(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._".contains(&byte))
}

/// A TOML credentials file. It is not deserialized with serde, whose errors quote values.
struct Settings(toml::Table);

impl Settings {
    fn parse(text: &str, keys: &[&str]) -> Result<Self> {
        let table: toml::Table = text.parse().map_err(|error: toml::de::Error| {
            let before = text.bytes().take(error.span().map_or(0, |span| span.start));
            let line = before.filter(|byte| *byte == b'\n').count() + 1;
            bad_file(format!("line {line} is not valid TOML; expected key = \"value\""))
        })?;
        let keys = [keys, &["endpoint", "allow_http"]].concat();
        if table.keys().any(|key| !keys.contains(&key.as_str())) {
            return Err(bad_file(format!("it has a section or a key other than {}", keys.join(", "))));
        }
        Ok(Self(table))
    }

    fn optional(&self, key: &str) -> Result<Option<&str>> {
        let Some(value) = self.0.get(key) else { return Ok(None) };
        let text = value
            .as_str()
            .filter(|text| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_graphic()));
        text.map(Some)
            .ok_or_else(|| bad_file(format!("`{key}` must be a non-empty ASCII string without spaces")))
    }

    fn required(&self, key: &str) -> Result<&str> {
        self.optional(key)?.ok_or_else(|| bad_file(format!("`{key}` is missing")))
    }

    fn endpoint(&self) -> Result<Option<(String, ClientOptions)>> {
        let allow_http = self.0.get("allow_http").map_or(Some(false), toml::Value::as_bool);
        let allow_http = allow_http.ok_or_else(|| bad_file("`allow_http` must be true or false"))?;
        let Some(endpoint) = self.optional("endpoint")? else { return Ok(None) };
        let url = reqwest::Url::parse(endpoint).ok().filter(|_| !endpoint.contains(['@', '?', '#']));
        let options = match url.as_ref().map(reqwest::Url::scheme) {
            Some("https") => client_options(),
            Some("http") if allow_http => {
                client_options().with_allow_http(true).with_no_system_certificates(true)
            }
            Some("http") => return Err(bad_file("an http:// endpoint needs `allow_http = true`")),
            _ => return Err(bad_file("`endpoint` must have the form https://HOST[:PORT]")),
        };
        Ok(url.map(|url| (url.into(), options)))
    }
}

fn bad_location(message: &str) -> BackupError {
    BackupError::new(errors::INVALID_ARGUMENT, message)
        .with_cause("an archive is a directory, or a bucket with separate credentials")
        .with_remedy("give a directory, or s3://BUCKET/PREFIX, gs://BUCKET/PREFIX or az://CONTAINER/PREFIX with --credentials")
}

fn bad_credentials(message: impl Into<String>) -> BackupError {
    BackupError::new(errors::ARCHIVE_CREDENTIALS_INVALID, message)
}

fn bad_file(problem: impl Display) -> BackupError {
    bad_credentials(format!("cannot use the credentials file: {problem}"))
        .with_remedy("correct the file; `quorate backup --help` shows its format")
}

#[cfg(test)]
mod tests {
    use super::*;

    // These tests only parse. They build no store, and so cannot send a request.
    #[test]
    fn a_bucket_without_credentials_is_refused() {
        for url in ["s3://bucket", "gs://bucket/a", "az://bucket/a/b/"] {
            assert_eq!(Location::parse(url, None).err().unwrap().reason, "ARCHIVE_CREDENTIALS_INVALID");
        }
    }

    #[test]
    fn invalid_urls_are_refused_without_being_quoted() {
        for url in
            ["", "s3://", "s3://id:SECRET@bucket", "az://bucket/a?sig=SECRET", "ftp://SECRET", "s3://a/../b"]
        {
            let error = Location::parse(url, None).err().unwrap();
            assert!(
                error.is(errors::INVALID_ARGUMENT) && !error.message.contains("SECRET"),
                "{url}: {error}"
            );
        }
    }

    #[test]
    fn invalid_credentials_are_refused_without_being_quoted() {
        let valid = "access_key_id = 'id'\r\nsecret_access_key = 'SECRET'\r\n";
        assert!(s3(Some(valid.to_owned())).is_ok());
        assert!(s3(Some(String::new())).is_err() && azure(Some("account = 'a'".to_owned())).is_err());
        for (line, expected) in [
            ("session_token = SECRET", "line 3"),
            ("SECRET = 1", "key other than"),
            ("allow_http = 'SECRET'", "true or false"),
            ("endpoint = 'http://127.0.0.1:1'", "allow_http"),
            ("endpoint = 'https://id:SECRET@127.0.0.1:1'", "https://HOST"),
        ] {
            let message = s3(Some(format!("{valid}{line}"))).err().unwrap().message;
            assert!(message.contains(expected) && !message.contains("SECRET"), "{message}");
        }
    }
}
