//! TCP connections for the kubelet's probes of pods that are real processes.

use std::{
    io::{self, ErrorKind},
    net::SocketAddr,
};

use simulator::net::Stream;
use tokio::net::TcpStream;

/// Opens a TCP connection for a probe. If the connection is refused, the error text matches the real kubelet's.
pub(super) async fn connect(address: SocketAddr) -> io::Result<Stream> {
    let connected = TcpStream::connect(address).await;
    connected.map(Stream::new).map_err(|error| match error.kind() {
        ErrorKind::ConnectionRefused => io::Error::new(error.kind(), "connection refused"),
        _ => error,
    })
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use simulator::kubernetes::runtime::HttpProbe;
    use tokio::{
        io::{AsyncReadExt, AsyncWriteExt},
        net::TcpListener,
    };

    use super::*;
    use simulator::runtime::probe::http_get;

    async fn probe_mock_server(response: Option<&'static [u8]>) -> Result<u16, String> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let port = listener.local_addr().unwrap().port();
        tokio::spawn(async move {
            let (mut stream, _) = listener.accept().await.unwrap();
            let Some(response) = response else { return std::future::pending().await };
            let mut request = Vec::new();
            // Read the whole request: closing with unread bytes would reset the connection.
            while !request.ends_with(b"\r\n\r\n") {
                stream.read_buf(&mut request).await.unwrap();
            }
            assert!(request.starts_with(b"GET /health HTTP/1.1\r\n"));
            stream.write_all(response).await.unwrap();
        });
        let probe = HttpProbe { port, path: "/health".into(), timeout_seconds: 1 };
        let to = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
        http_get(connect(to), to, &probe).await
    }

    #[tokio::test]
    async fn returns_any_http_status() {
        assert_eq!(probe_mock_server(Some(b"HTTP/1.1 200 OK\r\n\r\n")).await, Ok(200));
        let unavailable = b"HTTP/1.1 503 Service Unavailable\r\n\r\n";
        assert_eq!(probe_mock_server(Some(unavailable)).await, Ok(503));
    }

    #[tokio::test]
    async fn unresponsive_server_times_out() {
        let reason = probe_mock_server(None).await.unwrap_err();
        assert!(reason.contains("context deadline exceeded"), "{reason}");
    }

    #[tokio::test]
    async fn a_closed_port_is_refused() {
        let probe = HttpProbe { port: 1, path: "/".into(), timeout_seconds: 1 };
        let to = SocketAddr::from((Ipv4Addr::LOCALHOST, 1));
        let reason = http_get(connect(to), to, &probe).await.unwrap_err();
        assert_eq!(
            reason,
            "Get \"http://127.0.0.1:1/\": dial tcp 127.0.0.1:1: connect: connection refused"
        );
    }
}
