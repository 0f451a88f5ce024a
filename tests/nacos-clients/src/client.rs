//! A minimal Nacos gRPC client, with which tests send individual requests and inspect pushes.

use quorate_cluster::wait::{self, WAIT_TIMEOUT};
use quorate_nacos::wire::{
    Body, Metadata, Payload, bi_request_stream_client::BiRequestStreamClient, request_client::RequestClient,
};
use serde_json::{Value, json};
use tokio::sync::mpsc;
use tokio::time::timeout;
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::task::AbortOnDropHandle;
use tonic::Status;
use tonic::transport::{Channel, Endpoint};

/// A Nacos gRPC client. It acknowledges pushes automatically, and closes its connection when dropped.
#[derive(Debug)]
pub struct Client {
    requests: RequestClient<Channel>,
    pushes: mpsc::UnboundedReceiver<(String, Value)>,
    /// The features that the server advertised in its Nacos `abilityTable`.
    pub abilities: Value,
    /// The access token to send with each request. If empty, none is sent.
    pub token: String,
    _push_task: AbortOnDropHandle<()>,
}

fn payload(name: &str, fields: &Value) -> Payload {
    Payload {
        metadata: Some(Metadata { r#type: name.to_owned(), ..Metadata::default() }),
        body: Some(Body { type_url: String::new(), value: fields.to_string().into() }),
    }
}

fn decode(payload: Payload) -> (String, Value) {
    let name = payload.metadata.expect("metadata").r#type;
    (name, serde_json::from_slice(&payload.body.expect("a body").value).expect("JSON"))
}

/// Returns the ports of the instances in a `serviceInfo` object.
///
/// # Panics
/// If it has no `hosts` array.
#[must_use]
pub fn ports(service_info: &Value) -> Vec<u64> {
    let hosts = service_info["hosts"].as_array().expect("a list");
    hosts.iter().filter_map(|host| host["port"].as_u64()).collect()
}

async fn open_channel(host: &str, port: u16) -> Channel {
    let endpoint = Endpoint::from_shared(format!("http://{host}:{}", port + 1000)).expect("an address");
    endpoint.connect().await.expect("the server accepts connections")
}

/// Sends a `ServerCheckRequest`, a client's first request, to the local gateway whose HTTP port is `port`.
///
/// # Errors
/// Returns the gRPC status if the gateway refuses the client.
///
/// # Panics
/// If the connection fails.
pub async fn check_server(port: u16) -> Result<Value, Status> {
    let mut requests = RequestClient::new(open_channel("127.0.0.1", port).await);
    Ok(decode(requests.request(payload("ServerCheckRequest", &json!({}))).await?.into_inner()).1)
}

impl Client {
    /// Connects to the local gateway whose HTTP port is `port`.
    ///
    /// # Panics
    /// If the connection setup fails.
    pub async fn connect(port: u16) -> Self {
        Self::connect_to("127.0.0.1", port).await
    }

    /// Connects to any server whose HTTP port is `port`, such as a real Nacos server.
    ///
    /// # Panics
    /// If the connection setup fails.
    pub async fn connect_to(host: &str, port: u16) -> Self {
        let channel = open_channel(host, port).await;
        let (outgoing, outgoing_receiver) = mpsc::channel(16);
        // A Nacos server accepts instances only from a client that has these labels.
        let labels = json!({ "source": "sdk", "module": "naming" });
        let setup = json!({ "clientVersion": "test", "labels": labels, "abilityTable": {} });
        outgoing.send(payload("ConnectionSetupRequest", &setup)).await.expect("the channel has capacity");
        let mut streams = BiRequestStreamClient::new(channel.clone());
        let stream =
            streams.request_bi_stream(ReceiverStream::new(outgoing_receiver)).await.expect("a stream");
        let mut stream = stream.into_inner();
        let (push_sender, pushes) = mpsc::unbounded_channel();
        let push_task = tokio::spawn(async move {
            while let Ok(Some(message)) = stream.message().await {
                let (name, fields) = decode(message);
                let push_ack = json!({ "requestId": fields["requestId"], "resultCode": 200 });
                // The gateway or the test may have exited.
                let _ = outgoing.send(payload("NotifySubscriberResponse", &push_ack)).await;
                let _ = push_sender.send((name, fields));
            }
        });
        let push_task = AbortOnDropHandle::new(push_task);
        let requests = RequestClient::new(channel);
        let token = String::new();
        let mut client = Self { requests, pushes, abilities: Value::Null, token, _push_task: push_task };
        let (name, mut ack) = client.next_push().await;
        assert_eq!(name, "SetupAckRequest");
        client.abilities = ack["abilityTable"].take();
        client
    }

    /// Sends a request of type `name`, and returns the body of the response.
    ///
    /// # Panics
    /// If the call fails.
    pub async fn request(&self, name: &str, fields: &Value) -> Value {
        let mut request = payload(name, fields);
        if let Some(metadata) = request.metadata.as_mut().filter(|_| !self.token.is_empty()) {
            metadata.headers.insert("accessToken".to_owned(), self.token.clone());
        }
        decode(self.requests.clone().request(request).await.expect("a response").into_inner()).1
    }

    /// Returns the type and the body of the next push from the server.
    ///
    /// # Panics
    /// If the connection breaks or the wait times out.
    pub async fn next_push(&mut self) -> (String, Value) {
        let push = timeout(WAIT_TIMEOUT, self.pushes.recv()).await.expect("a push arrives in time");
        push.expect("the connection is open")
    }

    /// Waits until the server has closed the connection.
    ///
    /// # Panics
    /// If the wait times out.
    pub async fn wait_for_disconnect(&mut self) {
        let ended = async { while self.pushes.recv().await.is_some() {} };
        timeout(WAIT_TIMEOUT, ended).await.expect("the connection is closed");
    }

    /// Subscribes to a service, and returns its current `serviceInfo`.
    pub async fn subscribe(&self, service: &str) -> Value {
        let mut fields = service_fields(service);
        fields["clusters"] = json!("");
        fields["subscribe"] = json!(true);
        self.request("SubscribeServiceRequest", &fields).await["serviceInfo"].take()
    }

    /// Returns the ports of a service's instances.
    pub async fn query_ports(&self, service: &str) -> Vec<u64> {
        ports(&self.request("ServiceQueryRequest", &service_fields(service)).await["serviceInfo"])
    }

    /// Waits until a service has instances at exactly these ports. Polling is needed because the gateway
    /// answers from its cache while the cluster is unavailable.
    ///
    /// # Panics
    /// If the wait times out.
    pub async fn wait_for_ports(&self, service: &str, expected: &[u64]) {
        let found = wait::until("the expected instances are listed", WAIT_TIMEOUT, async || {
            let actual = self.query_ports(service).await;
            if actual == expected { Ok(()) } else { Err(format!("{service}: {actual:?}")) }
        });
        found.await.unwrap_or_else(|error| panic!("{error}"));
    }

    /// Waits for a change notification after which the configuration `data_id` in the group `g` has this
    /// content.
    ///
    /// # Panics
    /// If no such notification arrives.
    pub async fn wait_for_config(&mut self, data_id: &str, content: &str) {
        loop {
            let (name, push) = self.next_push().await;
            if name != "ConfigChangeNotifyRequest" || push["dataId"] != data_id {
                continue;
            }
            let request = json!({ "dataId": data_id, "group": "g", "tenant": "" });
            if self.request("ConfigQueryRequest", &request).await["content"] == content {
                return;
            }
        }
    }

    /// Registers an instance at 127.0.0.1, replacing this client's previous instance of the service.
    ///
    /// # Panics
    /// If the request is refused.
    pub async fn register(&self, service: &str, port: u16) {
        let instance = json!({ "ip": "127.0.0.1", "port": port });
        let mut fields = service_fields(service);
        fields["type"] = json!("registerInstance");
        fields["instance"] = instance;
        let response = self.request("InstanceRequest", &fields).await;
        assert_eq!(response["resultCode"], 200, "{response}");
    }
}

/// Returns the request fields that identify a service. A Nacos server has no defaults for them.
fn service_fields(service: &str) -> Value {
    json!({ "namespace": "public", "groupName": "DEFAULT_GROUP", "serviceName": service })
}
