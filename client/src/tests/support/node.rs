//! Runs a fake node behind a TCP proxy that can cut or freeze its connections.

use super::fake::{FakeHandlers, Services};
use quorate_proto::v1::{
    commands_server::CommandsServer, groups_server::GroupsServer, nodes_server::NodesServer,
    plugins_server::PluginsServer,
};
use std::{ops::Deref, sync::Arc};
use tokio::{
    io::copy_bidirectional,
    net::{TcpListener, TcpStream},
    sync::watch,
};
use tokio_stream::wrappers::TcpListenerStream;
use tonic::transport::Server;

/// A scripted node, behind a proxy whose connections the test can cut or freeze.
pub(in crate::tests) struct FakeNode {
    pub(in crate::tests) address: String,
    fake: Arc<FakeHandlers>,
    /// Incremented to close all current connections.
    cuts: watch::Sender<u64>,
    frozen: watch::Sender<bool>,
}

impl FakeNode {
    pub(in crate::tests) async fn start() -> Self {
        let fake = Arc::new(FakeHandlers::default());
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let server_address = listener.local_addr().expect("an address");
        let services = Services(fake.clone());
        tokio::spawn(
            Server::builder()
                .add_service(CommandsServer::new(services.clone()))
                .add_service(GroupsServer::new(services.clone()))
                .add_service(NodesServer::new(services.clone()))
                .add_service(PluginsServer::new(services))
                .serve_with_incoming(TcpListenerStream::new(listener)),
        );
        let proxy = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = proxy.local_addr().expect("an address").to_string();
        let cuts = watch::Sender::new(0);
        let cuts_rx = cuts.subscribe();
        let frozen = watch::Sender::new(false);
        let frozen_rx = frozen.subscribe();
        tokio::spawn(async move {
            while let Ok((mut client_side, _)) = proxy.accept().await {
                let mut cut = cuts_rx.clone();
                cut.mark_unchanged();
                let mut frozen_rx = frozen_rx.clone();
                tokio::spawn(async move {
                    let Ok(mut server_side) = TcpStream::connect(server_address).await else { return };
                    tokio::select! {
                        biased;
                        () = async { drop(frozen_rx.wait_for(|frozen| *frozen).await) } => std::future::pending().await,
                        _ = cut.changed() => {}
                        _ = copy_bidirectional(&mut client_side, &mut server_side) => {}
                    }
                });
            }
        });
        Self { address, fake, cuts, frozen }
    }

    /// Simulates a suspended process: from now on, the node accepts connections but never responds.
    pub(in crate::tests) fn freeze(&self) {
        self.frozen.send_replace(true);
    }

    /// Closes all current connections. New connections still succeed.
    pub(in crate::tests) fn cut_connections(&self) {
        self.cuts.send_modify(|cuts| *cuts += 1);
    }
}

impl Deref for FakeNode {
    type Target = FakeHandlers;

    fn deref(&self) -> &FakeHandlers {
        &self.fake
    }
}
