//! Imitates a payment provider: an HTTP server that makes one payment for each idempotency key.

use std::{
    collections::BTreeMap,
    mem,
    net::SocketAddr,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};
use tokio::{
    io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader},
    net::{TcpListener, TcpStream},
    task::JoinSet,
};

/// One in this many payments gets the status 503 although it was made, so that its call is repeated.
const PAYMENTS_PER_FAILURE: usize = 16;

/// A request that has reached the provider.
#[derive(Clone, Debug)]
pub struct PaymentRequest {
    /// The number in the configuration of the gateway that sent it.
    pub gateway: usize,
    /// The request's body, which identifies what is paid.
    pub id: usize,
    /// The header `Idempotency-Key`.
    pub key: String,
    /// The response's body, which identifies the payment.
    pub receipt: String,
}

#[derive(Debug, Default)]
struct Records {
    /// The number of each idempotency key's payment.
    payments: BTreeMap<String, usize>,
    requests: Vec<PaymentRequest>,
}

/// A provider on a loopback port. Dropping it stops the server.
#[derive(Debug)]
pub struct PaymentProvider {
    address: SocketAddr,
    records: Arc<Mutex<Records>>,
    _server: JoinSet<()>,
}

impl PaymentProvider {
    /// # Panics
    /// If there is no free port.
    pub async fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let address = listener.local_addr().expect("an address");
        let records = Arc::<Mutex<Records>>::default();
        let (mut server, shared) = (JoinSet::new(), records.clone());
        server.spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(serve(BufReader::new(stream), shared.clone()));
            }
        });
        Self { address, records, _server: server }
    }

    /// Returns the configuration of a gateway that serves `TENANT/payments`, and whose requests carry its number.
    #[must_use]
    pub fn gateway_configuration(&self, tenant: &str, gateway: usize) -> String {
        let url = format!("http://{}/{gateway}", self.address);
        format!("[[endpoint]]\nname = '{tenant}/payments'\nurl = '{url}'\nmethods = ['POST']\n")
    }

    /// Returns the requests since the last call. Each is recorded before its response is sent.
    #[must_use]
    pub fn take_requests(&self) -> Vec<PaymentRequest> {
        mem::take(&mut lock(&self.records).requests)
    }
}

fn lock(records: &Mutex<Records>) -> MutexGuard<'_, Records> {
    records.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Returns `None` for an incomplete request, such as that of a killed gateway.
async fn serve(mut stream: BufReader<TcpStream>, records: Arc<Mutex<Records>>) -> Option<()> {
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        stream.read_line(&mut head).await.ok().filter(|bytes| *bytes > 0)?;
    }
    let header = |name: &str| head.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(": "));
    let mut body = vec![0_u8; header("content-length")?.parse().ok()?];
    stream.read_exact(&mut body).await.ok()?;
    let gateway: usize = head.split(' ').nth(1)?.trim_matches('/').parse().ok()?;
    let id: usize = str::from_utf8(&body).ok()?.parse().ok()?;
    let key = header("idempotency-key")?.to_owned();
    let (status, receipt) = {
        let mut records = lock(&records);
        let next = records.payments.len() + 1;
        let payment = *records.payments.entry(key.clone()).or_insert(next);
        let receipt = format!("receipt-{payment}");
        records.requests.push(PaymentRequest { gateway, id, key, receipt: receipt.clone() });
        let fails = payment == next && payment.is_multiple_of(PAYMENTS_PER_FAILURE);
        (if fails { "503 Service Unavailable" } else { "200 OK" }, receipt)
    };
    let response = format!("HTTP/1.1 {status}\r\nconnection: close\r\n\r\n{receipt}");
    stream.write_all(response.as_bytes()).await.ok()
}
