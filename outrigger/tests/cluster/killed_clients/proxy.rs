//! A proxy between a client process and the cluster. It stops forwarding at a chosen moment of a
//! request and reports it, so that the test can kill the client.

use std::io;
use std::sync::{Arc, Mutex};

use protocol::wire::Endpoint;
use tokio::io::{AsyncReadExt, AsyncWriteExt, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::oneshot;
use tokio::task::JoinSet;

/// Length of a hello, in either direction.
const HELLO_BYTES: usize = 52;

/// When to kill the client process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Moment {
    /// The client has sent its command, but the proxy has not forwarded any of it.
    Unsent,
    /// The proxy has just forwarded the command to the cluster.
    Sent,
    /// The cluster has answered, but the client has not received the answer.
    Answered,
}

/// When to kill the next client process.
struct KillPoint {
    moment: Moment,
    /// Number of requests to forward first.
    after: usize,
    /// Number of connections that the process has opened. If there are several, an earlier one may
    /// already have carried the command.
    connections: usize,
    reached: oneshot::Sender<Certainty>,
}

/// Whether the command was sent only over this connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Certainty {
    /// The command was not sent before.
    Sure,
    /// An earlier attempt may have reached the cluster.
    Unsure,
}

/// The proxy. It connects to the nodes in turn. Dropping it closes all connections.
pub(super) struct Proxy {
    /// `host:port` for the client.
    pub(super) address: String,
    kill_point: Arc<Mutex<Option<KillPoint>>>,
    _tasks: JoinSet<()>,
}

impl Proxy {
    pub(super) async fn to(nodes: Vec<Endpoint>) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("loopback has a free port");
        let address = listener.local_addr().expect("it is bound").to_string();
        let kill_point = Arc::default();
        let mut tasks = JoinSet::new();
        tasks.spawn(forward_connections(listener, nodes, Arc::clone(&kill_point)));
        Self { address, kill_point, _tasks: tasks }
    }

    /// For the next client process: forwards `after` requests, then stops at this moment of the
    /// following request. The receiver gets a message when the moment is reached.
    pub(super) fn stop_at(&self, moment: Moment, after: usize) -> oneshot::Receiver<Certainty> {
        let (reached, told) = oneshot::channel();
        let kill_point = KillPoint { moment, after, connections: 0, reached };
        *self.kill_point.lock().expect("no panic inside") = Some(kill_point);
        told
    }

    pub(super) fn forward_all(&self) {
        *self.kill_point.lock().expect("no panic inside") = None;
    }
}

async fn forward_connections(
    listener: TcpListener,
    nodes: Vec<Endpoint>,
    kill_point: Arc<Mutex<Option<KillPoint>>>,
) {
    let mut connections = JoinSet::new();
    for node in nodes.iter().cycle() {
        let (client, _) = listener.accept().await.expect("the listener lives");
        let address = node.to_string();
        let kill_point = Arc::clone(&kill_point);
        connections.spawn(async move {
            // If either side closes the connection, the client opens another one.
            let _broken = forward(client, &address, &kill_point).await;
        });
    }
}

async fn forward(
    mut client: TcpStream,
    node: &str,
    kill_point: &Mutex<Option<KillPoint>>,
) -> Result<(), io::Error> {
    let plan = kill_point.lock().expect("no panic inside").as_mut().map(|kill_point| {
        kill_point.connections += 1;
        (kill_point.moment, kill_point.after)
    });
    let mut node = TcpStream::connect(node).await?;
    let Some((moment, after)) = plan else {
        return copy_bidirectional(&mut client, &mut node).await.map(drop);
    };
    let mut hello = [0; HELLO_BYTES];
    client.read_exact(&mut hello).await?;
    node.write_all(&hello).await?;
    node.read_exact(&mut hello).await?;
    client.write_all(&hello).await?;
    for _ in 0..after {
        node.write_all(&frame(&mut client).await?).await?;
        client.write_all(&frame(&mut node).await?).await?;
    }
    let request = frame(&mut client).await?;
    if moment != Moment::Unsent {
        node.write_all(&request).await?;
    }
    if moment == Moment::Answered {
        frame(&mut node).await?;
    }
    if let Some(KillPoint { connections, reached, .. }) =
        kill_point.lock().expect("no panic inside").take()
    {
        let is_only = after == 0 || connections == 1;
        // The client may have been killed for another reason.
        let _unheard = reached.send(if is_only { Certainty::Sure } else { Certainty::Unsure });
    }
    // Forwards nothing more, and keeps the connection to the node open until the process is dead.
    client.read_to_end(&mut Vec::new()).await.map(drop)
}

/// Reads one frame of the protocol, including its length.
async fn frame(from: &mut TcpStream) -> Result<Vec<u8>, io::Error> {
    let length = from.read_u32().await?;
    let mut frame = length.to_be_bytes().to_vec();
    let mut body = vec![0; usize::try_from(length).expect("32 bits fit")];
    from.read_exact(&mut body).await?;
    frame.extend(body);
    Ok(frame)
}
