//! An authoritative DNS server for the healthy instances of services. It never forwards a query.

mod message;
mod responder;
mod zone;

use crate::gateway::Gateway;
use hickory_proto::rr::Name;
use message::Transport;
use nacos_rules::naming::ServiceName;
use nacos_rules::{DEFAULT_GROUP, DEFAULT_NAMESPACE};
use responder::Responder;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::sync::Semaphore;
use tokio::time::{sleep, timeout};

const QUERY_BYTES_MAX: usize = 4096;
/// Further datagrams wait in the socket's buffer.
const UDP_QUERIES_IN_FLIGHT_MAX: usize = 256;
/// Further connections wait in the listener's backlog.
const TCP_CONNECTIONS_MAX: usize = 64;
/// The time in which a TCP client must send its next query and read the response.
const TCP_TIMEOUT: Duration = Duration::from_secs(10);
const SOCKET_RETRY_DELAY: Duration = Duration::from_millis(100);

#[derive(Clone, Debug, clap::Args)]
#[group(skip)]
pub(crate) struct Options {
    /// Answer DNS queries for healthy instances at this address, over UDP and TCP, without authentication
    #[arg(long, value_name = "IP:PORT")]
    dns_listen: Option<SocketAddr>,
    /// Namespaces whose services have DNS names
    #[arg(long, value_name = "ID", default_value = DEFAULT_NAMESPACE, value_delimiter = ',')]
    #[arg(value_parser = parse_namespace, requires = "dns_listen")]
    dns_namespace: Vec<String>,
    /// The domain of the DNS names, which have the form SERVICE.NAMESPACE.DOMAIN
    #[arg(long, value_name = "DOMAIN", default_value = "nacos")]
    #[arg(value_parser = parse_domain, requires = "dns_listen")]
    dns_domain: Name,
}

fn parse_namespace(id: &str) -> Result<String, String> {
    ServiceName { namespace: id.into(), group: DEFAULT_GROUP.into(), name: "any".into() }.check()?;
    Name::from_ascii(id).map_err(|error| format!("it cannot be part of a DNS name: {error}"))?;
    Ok(id.to_owned())
}

fn parse_domain(text: &str) -> Result<Name, String> {
    let mut domain = Name::from_ascii(text).map_err(|error| error.to_string())?;
    domain.set_fqdn(true);
    if domain.is_root() { Err("expected a domain such as nacos.internal".into()) } else { Ok(domain) }
}

#[derive(Debug)]
pub(crate) struct Server {
    options: Options,
    udp: UdpSocket,
    tcp: TcpListener,
}

impl Server {
    /// Returns `None` unless the operator has enabled DNS. An error comes with the address.
    pub(crate) async fn bind(options: &Options) -> Result<Option<Self>, (SocketAddr, io::Error)> {
        let Some(address) = options.dns_listen else { return Ok(None) };
        let (udp, tcp) = tokio::try_join!(UdpSocket::bind(address), TcpListener::bind(address))
            .map_err(|error| (address, error))?;
        Ok(Some(Self { options: options.clone(), udp, tcp }))
    }

    /// Answers queries. Never returns.
    pub(crate) async fn serve(self, gateway: Arc<Gateway>) {
        let responder = Arc::new(Responder::new(gateway, self.options.dns_domain));
        tokio::join!(
            responder.refresh_zone(&self.options.dns_namespace),
            serve_udp(Arc::new(self.udp), &responder),
            serve_tcp(self.tcp, &responder),
        );
    }
}

async fn serve_udp(socket: Arc<UdpSocket>, responder: &Arc<Responder>) {
    let permits = Arc::new(Semaphore::new(UDP_QUERIES_IN_FLIGHT_MAX));
    while let Ok(permit) = permits.clone().acquire_owned().await {
        let mut query = Vec::with_capacity(QUERY_BYTES_MAX);
        let Ok((_, client)) = socket.recv_buf_from(&mut query).await else {
            sleep(SOCKET_RETRY_DELAY).await;
            continue;
        };
        let (socket, responder) = (socket.clone(), responder.clone());
        tokio::spawn(async move {
            if let Some(response) = responder.respond(&query, client.ip(), Transport::Udp).await {
                // The client retries if the response is lost.
                socket.send_to(&response, client).await.ok();
            }
            drop(permit);
        });
    }
}

async fn serve_tcp(listener: TcpListener, responder: &Arc<Responder>) {
    let permits = Arc::new(Semaphore::new(TCP_CONNECTIONS_MAX));
    while let Ok(permit) = permits.clone().acquire_owned().await {
        let Ok((mut stream, client)) = listener.accept().await else {
            sleep(SOCKET_RETRY_DELAY).await;
            continue;
        };
        let responder = responder.clone();
        tokio::spawn(async move {
            while let Ok(Ok(())) = timeout(TCP_TIMEOUT, exchange(&mut stream, client.ip(), &responder)).await
            {
            }
            drop(permit);
        });
    }
}

/// Answers one length-prefixed query.
async fn exchange(stream: &mut TcpStream, client: IpAddr, responder: &Responder) -> io::Result<()> {
    let mut buffer = [0; QUERY_BYTES_MAX];
    let length = usize::from(stream.read_u16().await?);
    let query = buffer.get_mut(..length).ok_or(io::ErrorKind::InvalidData)?;
    stream.read_exact(query).await?;
    let response =
        responder.respond(query, client, Transport::Tcp).await.ok_or(io::ErrorKind::InvalidData)?;
    let length = u16::try_from(response.len()).map_err(io::Error::other)?;
    stream.write_all(&[&length.to_be_bytes()[..], &response].concat()).await
}
