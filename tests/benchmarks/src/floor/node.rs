//! The three baseline processes. Each writes a received message into a zero-filled file, as a real node does,
//! and syncs it. The leader first forwards the message to the followers, and replies once one of them has
//! synced it too, so that it is on two of three disks.
//!
//! Followers acknowledge over UDP, so that the leader can wait for the first acknowledgment with a single
//! call.

use crate::figures::line;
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
const PATIENCE: Duration = Duration::from_secs(30);
/// The size of the zero-filled file, and of the writes that fill it. Writing wraps around at the end of the
/// file.
const FILE_BYTES: usize = 8 << 20;
const PIECE_BYTES: usize = 16 << 10;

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
pub(crate) fn node(arguments: &NodeArguments) {
    let mut file = File::create(&arguments.file).expect("the file is created");
    (0..FILE_BYTES / PIECE_BYTES).try_for_each(|_| file.write_all(&[0; PIECE_BYTES])).expect("the file is filled with zeros");
    file.sync_all().expect("the file is synced");
    let mut written = FILE_BYTES;
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    line(&listener.local_addr().expect("an address").to_string());
    let mut followers: Vec<TcpStream> = arguments.follower.iter().map(connect).collect();
    let acknowledged = UdpSocket::bind("127.0.0.1:0").expect("a port");
    acknowledged.set_read_timeout(Some(PATIENCE)).expect("a valid timeout");
    let (mut from, _) = listener.accept().expect("a client connects");
    from.set_nodelay(true).expect("TCP_NODELAY is set");
    let port = acknowledged.local_addr().expect("an address").port();
    let mut message = Vec::new();
    while let Some(header) = read(&mut from, &mut message) {
        for follower in &mut followers {
            write(follower, Header { answer_to: port, ..header }, &message);
        }
        written += message.len();
        if written > FILE_BYTES {
            file.rewind().expect("the file is seekable");
            written = message.len();
        }
        file.write_all(&message).and_then(|()| file.sync_data()).expect("the message is written and synced");
        if followers.is_empty() {
            let to = SocketAddr::from(([127, 0, 0, 1], header.answer_to));
            acknowledged.send_to(&header.number.to_le_bytes(), to).expect("the leader listens");
            continue;
        }
        let mut number = [0; 8];
        // Skip the slower follower's acknowledgments of earlier messages.
        while u64::from_le_bytes(number) != header.number {
            acknowledged.recv(&mut number).expect("a follower acknowledges");
        }
        from.write_all(&number).expect("the client is still connected");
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
    number: u64,
    /// The leader's UDP port, to which followers send acknowledgments.
    answer_to: u16,
}

fn write(to: &mut TcpStream, header: Header, message: &[u8]) {
    let bytes = u32::try_from(message.len()).expect("a message of less than 4 GiB");
    let head = [&bytes.to_le_bytes()[..], &header.number.to_le_bytes(), &header.answer_to.to_le_bytes()];
    to.write_all(&[&head.concat(), message].concat()).expect("the receiving process is running");
}

/// Reads one message into `message`, and returns its header. Returns `None` when the connection closes.
fn read(from: &mut TcpStream, message: &mut Vec<u8>) -> Option<Header> {
    let (mut bytes, mut number, mut answer_to) = ([0; 4], [0; 8], [0; 2]);
    from.read_exact(&mut bytes).ok()?;
    from.read_exact(&mut number).ok()?;
    from.read_exact(&mut answer_to).ok()?;
    message.resize(u32::from_le_bytes(bytes) as usize, 0);
    from.read_exact(message).ok()?;
    Some(Header { number: u64::from_le_bytes(number), answer_to: u16::from_le_bytes(answer_to) })
}

/// The three processes, with the leader last. Each exits when its connection closes, so none outlives this
/// program.
pub(super) struct Nodes {
    nodes: Vec<(Child, SocketAddr)>,
    _folder: TempDir,
}

impl Nodes {
    pub(super) fn start() -> Self {
        let folder = TempDir::new().expect("a temporary directory");
        let mut nodes = Vec::<(Child, SocketAddr)>::new();
        for number in 0..3 {
            let mut command = Command::new(env::current_exe().expect("the path of this program"));
            command.arg("floor-node").arg("--file").arg(folder.path().join(format!("log-{number}")));
            if number == 2 {
                command.args(nodes.iter().map(|(_, address)| format!("--follower={address}")));
            }
            let mut node = command.stdout(Stdio::piped()).spawn().expect("the process starts");
            let mut address = String::new();
            let output = node.stdout.take().expect("stdout is piped");
            BufReader::new(output).read_line(&mut address).expect("the process prints its address");
            nodes.push((node, address.trim().parse().expect("an address")));
        }
        Self { nodes, _folder: folder }
    }

    pub(super) fn processes(&self) -> impl Iterator<Item = u32> {
        self.nodes.iter().map(|(node, _)| node.id())
    }

    pub(super) fn connect(&self) -> Leader {
        let (_, address) = self.nodes.last().expect("a leader");
        Leader { stream: connect(address), number: 0 }
    }
}

impl Drop for Nodes {
    fn drop(&mut self) {
        for (node, _) in &mut self.nodes {
            // The process may have exited already.
            let _ = node.kill();
            let _ = node.wait();
        }
    }
}

/// A connection to the leader.
pub(super) struct Leader {
    stream: TcpStream,
    number: u64,
}

impl Leader {
    /// Sends a message, and waits until it is on two disks.
    pub(super) fn commit(&mut self, message: &[u8]) {
        self.number += 1;
        write(&mut self.stream, Header { number: self.number, answer_to: 0 }, message);
        let mut answer = [0; 8];
        self.stream.read_exact(&mut answer).expect("the leader answers");
        assert_eq!(u64::from_le_bytes(answer), self.number, "answers come in order");
    }
}
