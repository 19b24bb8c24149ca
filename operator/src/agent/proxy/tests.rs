//! Tests of proxy support. Each fake proxy is a loopback listener that records one request.

use bytes::Bytes;
use http::Request;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpListener,
    task::JoinHandle,
};

use super::*;
use crate::{agent::live_http_client, causes::chain};

fn variables<const N: usize>(set: [(&str, &str); N]) -> BTreeMap<String, String> {
    let set = set.into_iter();
    set.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}

/// Starts a fake proxy that replies to one request with `answer`. Returns its address and a task that yields the
/// request.
async fn proxy(answer: &'static str) -> (String, JoinHandle<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let heard = tokio::spawn(async move {
        let (mut stream, _) = listener.accept().await.unwrap();
        let mut heard = vec![0; 4096];
        let read = stream.read(&mut heard).await.unwrap();
        stream.write_all(answer.as_bytes()).await.unwrap();
        heard.truncate(read);
        String::from_utf8_lossy(&heard).into_owned()
    });
    (address, heard)
}

async fn get(url: &str, variables: &BTreeMap<String, String>) -> Result<u16, String> {
    let client = live_http_client(variables).map_err(|failure| chain(&failure))?;
    let request = Request::get(url).body(Bytes::new().into()).unwrap();
    let answer = client.execute(request).await;
    answer.map(|it| it.status().as_u16()).map_err(|failure| chain(&failure))
}

const FINE: &str = "HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n";

#[tokio::test]
async fn a_proxy_reads_plain_requests_and_is_told_who_asks() {
    let (address, heard) = proxy(FINE).await;
    let proxy = format!("http://me:p%40ss@{address}");
    let told = variables([("HTTP_PROXY", &proxy), ("NO_PROXY", "10.0.0.0/8")]);
    assert_eq!(get("http://store.test:9000/backups", &told).await, Ok(200));
    let heard = heard.await.unwrap();
    assert!(heard.starts_with("GET http://store.test:9000/backups HTTP/1.1"), "{heard}");
    assert!(heard.contains("proxy-authorization: Basic bWU6cEBzcw=="), "{heard}");
    assert!(heard.contains("connection: close"), "{heard}");
}

#[tokio::test]
async fn a_proxy_is_asked_for_a_tunnel_to_a_store_with_tls() {
    let (address, heard) = proxy("HTTP/1.1 407 Proxy Authentication Required\r\n\r\n").await;
    let told = variables([("https_proxy", &address)]);
    let refused = get("https://store.test/backups", &told).await.unwrap_err();
    let heard = heard.await.unwrap();
    assert!(heard.starts_with("CONNECT store.test:443 HTTP/1.1"), "{heard}");
    let named = format!("failed to connect through the proxy http://{address}/");
    assert!(refused.contains(&named), "{refused}");
    assert!(refused.contains("proxy authorization required"), "{refused}");
}

#[tokio::test]
async fn whoever_needs_no_proxy_is_asked_directly() {
    let (address, heard) = proxy(FINE).await;
    let told = variables([("ALL_PROXY", "http://127.0.0.1:1"), ("NO_PROXY", "127.0.0.1")]);
    assert_eq!(get(&format!("http://{address}/backups"), &told).await, Ok(200));
    assert!(heard.await.unwrap().starts_with("GET /backups HTTP/1.1"));
}

#[tokio::test]
async fn the_proxy_of_a_store_counts_more_than_those_of_the_operator() {
    let (address, heard) = proxy(FINE).await;
    let told = variables([
        (STORE_PROXY, &address),
        ("HTTP_PROXY", "http://127.0.0.1:1"),
        ("NO_PROXY", "*"),
    ]);
    assert_eq!(get("http://store.test/backups", &told).await, Ok(200));
    assert!(heard.await.unwrap().starts_with("GET http://store.test/backups"));
}

#[test]
fn what_is_no_proxy_is_refused_by_name() {
    let refused = |value| {
        let refused = Proxies::new(&variables([("HTTPS_PROXY", value)]));
        refused.unwrap_err().to_string()
    };
    assert!(refused("http://a b").starts_with("HTTPS_PROXY is not the address of a proxy"));
    assert!(
        refused("ftp://proxy:21").starts_with("HTTPS_PROXY has the unsupported proxy scheme ftp")
    );
    for fine in ["", " http://proxy:3128 ", "proxy:3128", "socks5h://proxy:1080"] {
        Proxies::new(&variables([("HTTPS_PROXY", fine)])).unwrap();
    }
}

#[test]
fn pods_get_what_is_said_of_proxies_without_passwords() {
    let said = variables([
        ("HTTPS_PROXY", "http://me:secret@proxy:3128"),
        ("http_proxy", "proxy:3128"),
        ("NO_PROXY", ".cluster.local,10.0.0.0/8"),
        ("AWS_SECRET_ACCESS_KEY", "unrelated secret"),
    ]);
    let passed = variables([
        ("HTTPS_PROXY", "http://proxy:3128"),
        ("http_proxy", "proxy:3128"),
        ("NO_PROXY", ".cluster.local,10.0.0.0/8"),
    ]);
    assert_eq!(proxy_variables(said), passed);
}

#[test]
fn credentials_of_a_pod_are_fetched_past_every_proxy() {
    for name in [STORE_PROXY, "HTTP_PROXY", "ALL_PROXY"] {
        let proxies = Proxies::new(&variables([(name, "http://proxy:3128")])).unwrap();
        let is_direct = |url: &'static str| proxies.0.intercept(&Uri::from_static(url)).is_none();
        assert!(is_direct("http://169.254.170.23/v1/credentials"), "{name}");
        assert!(is_direct("http://[fd00:ec2::23]/v1/credentials"), "{name}");
        assert!(!is_direct("http://minio:9000/backups"), "{name}");
    }
}
