//! The three baseline processes. Each writes a received message into a zero-filled file, as a real node does,
//! and syncs it. The leader first forwards the message to the followers, and replies once one of them has
//! synced it too, so that it is on two of three disks.
//!
//! Followers acknowledge over UDP, so that the leader can wait for the first acknowledgment with a single
//! call.

use crate::figures::print_line;
use clap::Args;
use std::{
    env,
    fs::File,
    io::{BufRead, BufReader, Read, Seek, Write},
    net::{SocketAddr, TcpListener, TcpStream, UdpSocket},
    path::PathBuf,
    process::{Child, Command, Stdio},
    time::Duration,
};
use tempfile::TempDir;

/// How long the leader waits for a follower's acknowledgment.
const ACK_TIMEOUT: Duration = Duration::from_secs(30);
/// The size of the zero-filled file, and of the writes that fill it. Writing wraps around at the end of the
/// file.
const FILE_BYTES: usize = 8 << 20;
const CHUNK_BYTES: usize = 16 << 10;

#[derive(Args)]
pub(crate) struct NodeArguments {
    /// File to write to
    #[arg(long)]
    file: PathBuf,
    /// Followers, if this process is the leader
    #[arg(long)]
    follower: Vec<SocketAddr>,
}

/// Runs a baseline process, which serves a single connection until it closes.
pub(crate) fn run_node(arguments: &NodeArguments) {
    let mut file = File::create(&arguments.file).expect("the file is created");
    (0..FILE_BYTES / CHUNK_BYTES)
        .try_for_each(|_| file.write_all(&[0; CHUNK_BYTES]))
        .expect("the file is filled with zeros");
    file.sync_all().expect("the file is synced");
    let mut written = FILE_BYTES;
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    print_line(&listener.local_addr().expect("an address").to_string());
    let mut followers: Vec<TcpStream> = arguments.follower.iter().map(connect).collect();
    let ack_socket = UdpSocket::bind("127.0.0.1:0").expect("a port");
    ack_socket.set_read_timeout(Some(ACK_TIMEOUT)).expect("a valid timeout");
    let (mut stream, _) = listener.accept().expect("a client connects");
    stream.set_nodelay(true).expect("TCP_NODELAY is set");
    let port = ack_socket.local_addr().expect("an address").port();
    let mut message = Vec::new();
    while let Some(header) = read_message(&mut stream, &mut message) {
        for follower in &mut followers {
            write_message(follower, Header { ack_port: port, ..header }, &message);
        }
        written += message.len();
        if written > FILE_BYTES {
            file.rewind().expect("the file is seekable");
            written = message.len();
        }
        file.write_all(&message).and_then(|()| file.sync_data()).expect("the message is written and synced");
        if followers.is_empty() {
            let leader = SocketAddr::from(([127, 0, 0, 1], header.ack_port));
            ack_socket.send_to(&header.sequence.to_le_bytes(), leader).expect("the leader listens");
            continue;
        }
        let mut ack = [0; 8];
        // Skip the slower follower's acknowledgments of earlier messages.
        while u64::from_le_bytes(ack) != header.sequence {
            ack_socket.recv(&mut ack).expect("a follower acknowledges");
        }
        stream.write_all(&ack).expect("the client is still connected");
    }
}

fn connect(address: &SocketAddr) -> TcpStream {
    let stream = TcpStream::connect(address).expect("the process listens");
    stream.set_nodelay(true).expect("TCP_NODELAY is set");
    stream
}

/// The header that follows the length prefix of each message.
#[derive(Clone, Copy)]
struct Header {
    sequence: u64,
    /// The leader's UDP port, to which followers send acknowledgments.
    ack_port: u16,
}

fn write_message(stream: &mut TcpStream, header: Header, message: &[u8]) {
    let length = u32::try_from(message.len()).expect("a message of less than 4 GiB");
    let head = [&length.to_le_bytes()[..], &header.sequence.to_le_bytes(), &header.ack_port.to_le_bytes()];
    stream.write_all(&[&head.concat(), message].concat()).expect("the receiving process is running");
}

/// Reads one message into `message`, and returns its header. Returns `None` when the connection closes.
fn read_message(stream: &mut TcpStream, message: &mut Vec<u8>) -> Option<Header> {
    let (mut length, mut sequence, mut ack_port) = ([0; 4], [0; 8], [0; 2]);
    stream.read_exact(&mut length).ok()?;
    stream.read_exact(&mut sequence).ok()?;
    stream.read_exact(&mut ack_port).ok()?;
    message.resize(u32::from_le_bytes(length) as usize, 0);
    stream.read_exact(message).ok()?;
    Some(Header { sequence: u64::from_le_bytes(sequence), ack_port: u16::from_le_bytes(ack_port) })
}

/// The three processes, with the leader last. Each exits when its connection closes, so none outlives this
/// program.
pub(super) struct BaselineNodes {
    nodes: Vec<(Child, SocketAddr)>,
    _directory: TempDir,
}

impl BaselineNodes {
    pub(super) fn start() -> Self {
        let directory = TempDir::new().expect("a temporary directory");
        let mut nodes = Vec::<(Child, SocketAddr)>::new();
        for index in 0..3 {
            let mut command = Command::new(env::current_exe().expect("the path of this program"));
            command.arg("floor-node").arg("--file").arg(directory.path().join(format!("log-{index}")));
            if index == 2 {
                command.args(nodes.iter().map(|(_, address)| format!("--follower={address}")));
            }
            let mut node = command.stdout(Stdio::piped()).spawn().expect("the process starts");
            let mut address = String::new();
            let output = node.stdout.take().expect("stdout is piped");
            BufReader::new(output).read_line(&mut address).expect("the process prints its address");
            nodes.push((node, address.trim().parse().expect("an address")));
        }
        Self { nodes, _directory: directory }
    }

    pub(super) fn processes(&self) -> impl Iterator<Item = u32> {
        self.nodes.iter().map(|(node, _)| node.id())
    }

    pub(super) fn connect(&self) -> LeaderConnection {
        let (_, address) = self.nodes.last().expect("a leader");
        LeaderConnection { stream: connect(address), sequence: 0 }
    }
}

impl Drop for BaselineNodes {
    fn drop(&mut self) {
        for (node, _) in &mut self.nodes {
            // The process may have exited already.
            let _ = node.kill();
            let _ = node.wait();
        }
    }
}

/// A connection to the leader.
pub(super) struct LeaderConnection {
    stream: TcpStream,
    sequence: u64,
}

impl LeaderConnection {
    /// Sends a message, and waits until it is on two disks.
    pub(super) fn commit(&mut self, message: &[u8]) {
        self.sequence += 1;
        write_message(&mut self.stream, Header { sequence: self.sequence, ack_port: 0 }, message);
        let mut answer = [0; 8];
        self.stream.read_exact(&mut answer).expect("the leader answers");
        assert_eq!(u64::from_le_bytes(answer), self.sequence, "answers come in order");
    }
}
