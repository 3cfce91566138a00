//! Limits, malformed requests, and the end of connections.

use super::*;

#[tokio::test]
async fn oversized_body_is_refused_with_413() {
    let served = serve(Script::default()).await;
    let announced = format!(
        "POST /v1/submit HTTP/1.1\r\nHost: x\r\nConnection: close\r\nContent-Length: {}\r\n\r\n",
        MAX_COMMAND_BYTES + 1
    );
    let reply = served.send(announced).await;
    assert_eq!(reply.problem(), "413 too-large refused");

    let mut chunked = b"POST /v1/submit HTTP/1.1\r\nHost: x\r\nConnection: close\r\nTransfer-Encoding: chunked\r\n\r\n".to_vec();
    let piece = vec![b'x'; 64 * 1024];
    for _ in 0..=MAX_COMMAND_BYTES / piece.len() {
        chunked.extend_from_slice(format!("{:x}\r\n", piece.len()).as_bytes());
        chunked.extend_from_slice(&piece);
        chunked.extend_from_slice(b"\r\n");
    }
    let reply = served.send(chunked).await;
    assert_eq!(reply.problem(), "413 too-large refused");

    let largest = "x".repeat(MAX_COMMAND_BYTES);
    assert_eq!(served.ask("POST /v1/submit", &[], &largest).await.status, 200);
    assert_eq!(served.commands.lock().unwrap().len(), 1);
}

#[tokio::test]
async fn http_server_survives_garbage() {
    let served = serve(Script::default()).await;
    let long_head = format!("GET / HTTP/1.1\r\nX: {}\r\n\r\n", "x".repeat(64 * 1024));
    let many_headers = format!("GET / HTTP/1.1\r\n{}\r\n", "X: x\r\n".repeat(100));
    let garbage: [&[u8]; 7] = [
        b"\x00\x00\x00\x10hello",
        b"GET\r\n\r\n",
        b"GET / HTTP/9.9\r\n\r\n",
        b"POST /v1/submit HTTP/1.1\r\nContent-Length: -1\r\n\r\n",
        b"POST /v1/submit HTTP/1.1\r\nContent-Length: 3\r\nContent-Length: 4\r\n\r\nabcd",
        long_head.as_bytes(),
        many_headers.as_bytes(),
    ];
    for bytes in garbage {
        let answer = served.exchange(bytes).await;
        let answer = String::from_utf8_lossy(&answer);
        assert!(answer.is_empty() || answer.starts_with("HTTP/1.1 4"), "{answer}");
    }
    // Half a body, and then the end of the stream.
    let mut stream = served.connect().await;
    let half = b"POST /v1/submit HTTP/1.1\r\nHost: x\r\nContent-Length: 9\r\n\r\nPUT";
    stream.write_all(half).await.unwrap();
    stream.shutdown().await.unwrap();
    read_all(&mut stream).await;
    assert!(served.commands.lock().unwrap().is_empty(), "half a command is not submitted");
    assert_eq!(served.ask("POST /v1/submit", &[], "x").await.status, 200);
}

#[tokio::test]
async fn http_connection_over_the_limit_gets_503() {
    let served = serve(Script::default()).await;
    let mut open = Vec::new();
    for _ in 0..MAX_CONNECTIONS {
        open.push(served.keep_alive().await);
    }
    assert_eq!(Reply::parse(&read_all(&mut served.connect().await).await).status, 503);
    drop(open);
    let started = tokio::time::Instant::now();
    let request = b"GET /v1/status HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n";
    while !served.exchange(request).await.starts_with(b"HTTP/1.1 200") {
        assert!(started.elapsed() < TIMEOUT, "no connection became free");
    }
}

#[tokio::test]
async fn silent_connections_do_not_block_other_clients() {
    let (served, mut silent) = (serve(Script::default()).await, Vec::new());
    for _ in 0..MAX_CONNECTIONS {
        silent.push(served.connect().await);
    }
    assert_eq!(served.ask("GET /livez", &[], "").await.status, 200);
}

#[tokio::test]
async fn unfinished_request_head_times_out() {
    let impatient =
        |stopping| Connections::new(stopping).with_head_timeout(Duration::from_millis(50));
    let served = serve_as(Script::default(), ClientAccess::open(), impatient).await;
    for half in ["", "GET /livez HTTP/1.1\r\nHost: x\r\n"] {
        assert!(!served.exchange(half.as_bytes()).await.starts_with(b"HTTP/1.1 200"), "{half}");
    }
}

#[tokio::test]
async fn shutdown_closes_http_port_and_idle_connections() {
    let served = serve(Script::default()).await;
    let mut idle = served.keep_alive().await;
    served.stop.send_replace(true);
    timeout(TIMEOUT, served.server).await.unwrap().unwrap();
    served.connections.finish().await;
    read_all(&mut idle).await;
    assert!(TcpStream::connect(served.address).await.is_err(), "the port is closed");
}

/// As in nodejs/node issue 60617: a request is on its way while the server begins to stop.
#[tokio::test]
async fn write_that_crosses_the_shutdown_is_answered() {
    let served = serve(Script::default()).await;
    let (silent, idle) = (served.connect().await, served.keep_alive().await);
    // The server shares this thread, so it cannot accept this connection before it stops.
    let queued = std::net::TcpStream::connect(served.address).unwrap();
    served.stop.send_replace(true);
    queued.set_nonblocking(true).unwrap();
    tokio::task::yield_now().await;
    let mut streams = [idle, silent, TcpStream::from_std(queued).unwrap()];
    for stream in &mut streams {
        let request = b"POST /v1/submit HTTP/1.1\r\nHost: x\r\nContent-Length: 1\r\n\r\nx";
        stream.write_all(request).await.unwrap();
    }
    for stream in &mut streams {
        let answer = String::from_utf8_lossy(&read_all(stream).await).into_owned();
        assert!(
            answer.contains("HTTP/1.1 200") && answer.contains("connection: close"),
            "{answer}"
        );
    }
    assert_eq!(served.commands.lock().unwrap().len(), 3);
}

/// Found with Python, which reads no answer before it has sent the whole body.
#[tokio::test]
async fn client_that_still_sends_can_read_its_refusal() {
    let served = serve(Script::default()).await;
    // More than the kernel buffers on both sides.
    let body = "x".repeat(32 << 20);
    for (path, status) in [("/v1/submit", 413), ("/nowhere", 404)] {
        let head =
            format!("POST {path} HTTP/1.1\r\nHost: x\r\nContent-Length: {}\r\n\r\n", body.len());
        let mut stream = served.connect().await;
        stream.write_all((head + &body).as_bytes()).await.unwrap();
        let reply = Reply::parse(&read_all(&mut stream).await);
        assert_eq!((reply.status, reply.header("connection")), (status, Some("close")));
    }
}

#[tokio::test]
async fn half_closed_connection_gets_its_answer() {
    let served = serve(Script::default()).await;
    let mut stream = served.connect().await;
    let request = b"POST /v1/submit HTTP/1.1\r\nHost: x\r\nContent-Length: 1\r\n\r\nx";
    stream.write_all(request).await.unwrap();
    stream.shutdown().await.unwrap();
    let reply = Reply::parse(&read_all(&mut stream).await);
    assert_eq!((reply.status, reply.header("connection")), (200, None));
}

#[tokio::test]
async fn health_checks_pass_when_clients_use_all_connections() {
    let (served, mut open) = (serve(Script::default()).await, Vec::new());
    for _ in 0..MAX_CONNECTIONS {
        open.push(served.keep_alive().await);
    }
    for _ in 0..8 {
        open.push(served.connect().await);
    }
    for path in ["/livez", "/metrics"] {
        let reply = served.send(format!("GET {path} HTTP/1.1\r\nHost: x\r\n\r\n")).await;
        assert_eq!((reply.status, reply.header("connection")), (200, Some("close")), "{path}");
    }
    assert!(served.ask("GET /readyz", &[], "").await.body.starts_with(b"[-]membership"));
    assert_eq!(served.ask("POST /v1/submit", &[], "x").await.problem(), "503 busy refused");
    assert!(served.commands.lock().unwrap().is_empty());
}
