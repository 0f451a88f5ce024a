//! Tests of single requests, against servers on the loopback interface.

use super::{BODY_BYTES_MAX, PostError, Receiver, ReceiverOptions};
use bytes::Bytes;
use quorate_tls::{CertificateAndKey, CertificateAuthority};
use reqwest::header::HeaderMap;
use std::{sync::Arc, time::Duration};
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt},
    net::{TcpListener, TcpSocket},
};
use tokio_rustls::{
    TlsAcceptor,
    rustls::{
        ServerConfig,
        pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject},
    },
};

/// A timeout that only ends a test that would otherwise hang.
const LONG: Duration = Duration::from_secs(120);
const BODY: &str = "{}";

async fn post(url: &str, authority: Option<&str>, timeout: Duration) -> Result<(), PostError> {
    let authorities =
        authority.map(|pem| vec![CertificateDer::from_pem_slice(pem.as_bytes()).unwrap().to_vec()]);
    let url = url.parse().unwrap();
    let options =
        ReceiverOptions { url, secrets: Vec::new(), headers: HeaderMap::new(), authorities, timeout };
    Receiver::new(options).unwrap().post("id", Bytes::from(BODY)).await
}

async fn listen(scheme: &str) -> (TcpListener, String) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("{scheme}://{}/hook", listener.local_addr().unwrap());
    (listener, url)
}

async fn respond(stream: &mut (impl AsyncRead + AsyncWrite + Unpin), response: &str) {
    let mut request = Vec::new();
    while !request.ends_with(BODY.as_bytes()) {
        request.push(stream.read_u8().await.unwrap());
    }
    stream.write_all(response.as_bytes()).await.unwrap();
    stream.flush().await.unwrap();
}

#[tokio::test]
async fn only_a_2xx_status_is_a_success() {
    for (status, is_success) in
        [(200, true), (204, true), (299, true), (304, false), (410, false), (503, false)]
    {
        let (listener, url) = listen("http").await;
        tokio::spawn(async move {
            let response = format!("HTTP/1.1 {status} X\r\nretry-after: 7\r\ncontent-length: 0\r\n\r\n");
            respond(&mut listener.accept().await.unwrap().0, &response).await;
        });
        let result = post(&url, None, LONG).await;
        assert_eq!(result.is_ok(), is_success, "{status}: {result:?}");
        if let Err(error) = result {
            assert!(error.message.contains(&format!("status {status}")), "{error:?}");
            assert_eq!(error.retry_after, Some(Duration::from_secs(7)));
        }
    }
}

#[tokio::test]
async fn endless_response_body_is_not_read_to_its_end() {
    let (listener, url) = listen("http").await;
    let server = tokio::spawn(async move {
        let (mut stream, _) = listener.accept().await.unwrap();
        respond(&mut stream, "HTTP/1.1 200 OK\r\n\r\n").await;
        let chunk = vec![b'x'; BODY_BYTES_MAX];
        while stream.write_all(&chunk).await.is_ok() {}
    });
    tokio::time::timeout(LONG / 2, post(&url, None, LONG)).await.unwrap().unwrap();
    server.await.unwrap();
}

#[tokio::test]
async fn silent_receiver_times_out() {
    let (_listener, url) = listen("http").await;
    let error = post(&url, None, Duration::from_millis(50)).await.unwrap_err();
    assert_eq!(error.message, "no response within 50ms");
}

#[tokio::test]
async fn connection_error_does_not_quote_the_url() {
    // Keep the socket bound, so that no other test listens on its port.
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let url = format!("http://{}/private?key=private", socket.local_addr().unwrap());
    let error = post(&url, None, LONG).await.unwrap_err();
    assert!(error.message.contains("refused") && !error.message.contains("private"), "{error:?}");
}

/// Starts a server with this certificate, and returns its URL.
async fn serve_tls(issued: &CertificateAndKey) -> String {
    quorate_tls::install_default_provider();
    let chain = vec![CertificateDer::from_pem_slice(issued.certificate.as_bytes()).unwrap()];
    let key = PrivateKeyDer::from_pem_slice(issued.key.as_bytes()).unwrap();
    let provider = Arc::clone(tokio_rustls::rustls::crypto::CryptoProvider::get_default().unwrap());
    let config = ServerConfig::builder_with_provider(provider).with_safe_default_protocol_versions().unwrap();
    let config = config.with_no_client_auth().with_single_cert(chain, key).unwrap();
    let acceptor = TlsAcceptor::from(Arc::new(config));
    let (listener, url) = listen("https").await;
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            if let Ok(mut stream) = acceptor.accept(stream).await {
                respond(&mut stream, "HTTP/1.1 204 No Content\r\n\r\n").await;
            }
        }
    });
    url
}

#[tokio::test]
async fn self_signed_ca_certificate_of_a_server_is_named_as_the_cause() {
    let (_, root) = CertificateAuthority::create("receiver").unwrap();
    let error = post(&serve_tls(&root).await, Some(&root.certificate), LONG).await.unwrap_err();
    assert!(error.message.contains("it is a CA certificate (CA:TRUE), as self-signed"), "{error:?}");
}

#[tokio::test]
async fn certificate_must_come_from_a_configured_authority() {
    let (authority, root) = CertificateAuthority::create("receiver").unwrap();
    let (_, other_root) = CertificateAuthority::create("other").unwrap();
    let issued = authority.issue(vec!["127.0.0.1".to_owned()], Duration::from_secs(86_400)).unwrap();
    let url = serve_tls(&issued).await;
    post(&url, Some(&root.certificate), LONG).await.unwrap();
    let error = post(&url, Some(&other_root.certificate), LONG).await.unwrap_err();
    assert!(error.message.contains("its issuer is not a trusted CA"), "{error:?}");
}
