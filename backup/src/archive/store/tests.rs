//! Tests of the store client against a mock of S3 on loopback. Every test names that mock as its endpoint.

use super::*;
use crate::archive::{Credentials, location::Variables, objects::store_error};
use hyper::{Request, Response, body::Incoming, server::conn::http1, service::service_fn};
use hyper_util::rt::TokioIo;
use object_store::{RetryConfig, aws::AmazonS3Builder};
use std::{
    convert::Infallible,
    env, fs, future,
    process::Command,
    sync::atomic::{AtomicU32, Ordering},
};
use tempfile::NamedTempFile;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpSocket},
    time::sleep,
};

const CHECKSUM: &str = "x-amz-checksum-sha256";

/// Starts the mock, which serves until the test ends, and returns its URL.
async fn serve(
    respond: impl Fn(&Request<Incoming>) -> (u16, &'static str) + Send + Sync + 'static,
) -> String {
    let (listener, respond) = (TcpListener::bind("127.0.0.1:0").await.unwrap(), Arc::new(respond));
    let url = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let respond = respond.clone();
            let service = service_fn(move |request| {
                let (status, body) = respond(&request);
                let response = Response::builder().status(status).header("etag", "1").body(body.to_owned());
                future::ready(Ok::<_, Infallible>(response.unwrap()))
            });
            tokio::spawn(http1::Builder::new().serve_connection(TokioIo::new(stream), service));
        }
    });
    url
}

fn credentials(id: &str, url: &str) -> String {
    format!("access_key_id = '{id}'\nsecret_access_key = 'secret'\nendpoint = '{url}'\nallow_http = true\n")
}

fn open(url: &str) -> Result<(Store, NamedTempFile)> {
    let file = NamedTempFile::new().unwrap();
    fs::write(&file, credentials("first", url)).unwrap();
    let credentials = Credentials::File { path: file.path().into(), profile: None };
    Ok((Store::open(Location::parse("s3://bucket", Some(&credentials), Variables::new())?, false)?, file))
}

async fn put(store: &Store) -> Result<()> {
    store
        .put(&"object".into(), "content".into())
        .await
        .map_err(|error| store_error("write", "object", &error))
}

fn authorization(request: &Request<Incoming>) -> &str {
    request.headers().get("authorization").map_or("", |value| value.to_str().unwrap())
}

#[tokio::test]
async fn only_an_unreachable_or_busy_store_counts_as_an_outage() {
    quorate_tls::install_default_provider();
    let is_outage = async |url: String| {
        let store = AmazonS3Builder::new()
            .with_endpoint(url)
            .with_allow_http(true)
            .with_bucket_name("bucket")
            .with_access_key_id("id")
            .with_secret_access_key("secret")
            .with_retry(RetryConfig { max_retries: 0, ..RetryConfig::default() });
        let error = store.build().unwrap().put(&"object".into(), "content".into()).await.unwrap_err();
        store_error("write", "object", &error).is_outage()
    };
    for (status, expected) in
        [(429, true), (503, true), (400, false), (403, false), (404, false), (507, false)]
    {
        assert_eq!(is_outage(serve(move |_| (status, "")).await).await, expected, "{status}");
    }
    let not_listening = TcpSocket::new_v4().unwrap();
    not_listening.bind(([127, 0, 0, 1], 0).into()).unwrap();
    assert!(is_outage(format!("http://{}", not_listening.local_addr().unwrap())).await);

    let other_protocol = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", other_protocol.local_addr().unwrap());
    let answer = async {
        let (mut stream, _) = other_protocol.accept().await.unwrap();
        stream.read_u8().await.unwrap();
        stream.write_all(b"not HTTP\r\n").await.unwrap();
        stream
    };
    assert!(!tokio::join!(is_outage(url), answer).0);
}

#[tokio::test]
async fn upload_includes_checksum_required_by_bucket_with_object_lock() {
    let url = serve(|request| match request.headers().get(CHECKSUM) {
        Some(digest) if digest == "7XACtDnprIRfIjV9giusFERzD722AW0+yUMil7nsn3M=" => (200, ""),
        _ => (400, "<Error><Code>InvalidRequest</Code></Error>"),
    });
    put(&open(&url.await).unwrap().0).await.unwrap();
}

#[tokio::test]
async fn upload_checksums_are_disabled_after_object_store_first_refuses_one() {
    static REFUSALS: AtomicU32 = AtomicU32::new(0);
    let url = serve(|request| {
        let has_checksum = request.headers().contains_key(CHECKSUM);
        REFUSALS.fetch_add(has_checksum.into(), Ordering::Relaxed);
        if has_checksum { (400, "<Error><Code>InvalidArgument</Code></Error>") } else { (200, "") }
    });
    let (store, _file) = open(&url.await).unwrap();
    put(&store).await.unwrap();
    put(&store).await.unwrap();
    assert_eq!(REFUSALS.load(Ordering::Relaxed), 1);
}

#[tokio::test]
#[ignore = "endurance"]
async fn request_is_retried_even_if_object_store_takes_long_to_fail() {
    static REQUESTS: AtomicU32 = AtomicU32::new(0);
    let url = serve(|_| {
        if REQUESTS.fetch_add(1, Ordering::Relaxed) > 0 {
            return (200, "");
        }
        std::thread::sleep(Duration::from_secs(31));
        (503, "")
    });
    put(&open(&url.await).unwrap().0).await.unwrap();
}

#[tokio::test]
async fn rotated_credentials_are_used_unless_incomplete_or_for_another_store() {
    let url =
        serve(|request| (if authorization(request).contains("=second/") { 200 } else { 403 }, "")).await;
    let (store, file) = open(&url).unwrap();
    let error = put(&store).await.unwrap_err();
    assert!(error.reason == "ARCHIVE_CREDENTIALS_INVALID" && error.remedy.contains("policy"), "{error:?}");
    let other = serve(|_| (404, "")).await;
    for text in
        [credentials("second", &url), "access_key_id = 'thi".to_owned(), credentials("second", &other)]
    {
        fs::write(&file, text).unwrap();
        sleep(REREAD_INTERVAL).await;
        put(&store).await.unwrap();
    }
}

#[tokio::test]
async fn a_pod_identity_provides_the_credentials() {
    const KEYS: &str = r#"{"AccessKeyId":"pod","SecretAccessKey":"secret","Token":"token","Expiration":"2999-01-01T00:00:00Z"}"#;
    let url = serve(|request| match (request.uri().path(), authorization(request)) {
        ("/identity", "pod-token") => (200, KEYS),
        ("/bucket/object", signature) if signature.contains("=pod/") => (200, ""),
        _ => (403, ""),
    })
    .await;
    let token = NamedTempFile::new().unwrap();
    fs::write(&token, "pod-token").unwrap();
    let variables = [
        ("AWS_REGION", "eu-west-1"),
        ("AWS_ENDPOINT_URL", &url),
        ("AWS_ALLOW_HTTP", "true"),
        ("AWS_EC2_METADATA_SERVICE_ENDPOINT", &url),
        ("AWS_CONTAINER_CREDENTIALS_FULL_URI", &format!("{url}/identity")),
        ("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", token.path().to_str().unwrap()),
    ];
    let variables = variables.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
    let location = Location::parse("s3://bucket", Some(&Credentials::Instance), variables).unwrap();
    // Checked before any request, so that a regression cannot reach a real metadata service.
    let Location::Bucket(bucket) = &location else { panic!("not a bucket") };
    assert!(!format!("{:?}", bucket.connect().unwrap()).contains("InstanceCredentialProvider"));
    put(&Store::open(location, false).unwrap()).await.unwrap();
}

#[tokio::test]
async fn a_full_bucket_or_volume_is_recognized() {
    let url = serve(|_| (403, "<Error><Code>QuotaExceeded</Code></Error>")).await;
    let source = Box::new(std::io::Error::from(std::io::ErrorKind::StorageFull));
    let volume = store_error("write", "object", &StoreError::Generic { store: "LocalFileSystem", source });
    for error in [put(&open(&url).unwrap().0).await.unwrap_err(), volume] {
        assert!(error.is_archive_full() && error.reason == "ARCHIVE_UNAVAILABLE", "{error:?}");
    }
}

/// This test reruns itself in a child process, because the certificates are selected by environment
/// variables.
#[test]
fn missing_ca_certificates_are_reported_as_a_tls_problem() {
    const CHILD: &str = "QUORATE_TEST_WITHOUT_CERTIFICATES";
    if env::var_os(CHILD).is_some() {
        let error = open("https://127.0.0.1:1").err().unwrap();
        assert!(error.message.contains("TLS") && error.remedy.contains("ca-certificates"), "{error:?}");
        return assert_eq!(error.reason, "ARCHIVE_UNAVAILABLE");
    }
    let (file, directory) = (NamedTempFile::new().unwrap(), tempfile::tempdir().unwrap());
    let mut child = Command::new(env::current_exe().unwrap());
    child.arg("missing_ca_certificates").env(CHILD, "1").env("SSL_CERT_FILE", file.path());
    let output = child.env("SSL_CERT_DIR", directory.path()).output().unwrap();
    assert!(String::from_utf8_lossy(&output.stdout).contains("ok. 1 passed"), "{output:?}");
}
