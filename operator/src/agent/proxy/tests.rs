//! Tests of proxy support. Each fake proxy is a loopback listener that records one request.

use bytes::Bytes;
use http::Request;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpListener,
    task::JoinHandle,
};

use super::*;
use crate::{agent::production_http_client, error::error_chain_to_string};

fn env_vars<const N: usize>(set: [(&str, &str); N]) -> BTreeMap<String, String> {
    set.into_iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}

/// Starts a fake proxy that answers one request. Returns its address and a task that yields the request.
async fn spawn_fake_proxy(response: &'static str) -> (String, JoinHandle<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let received = tokio::spawn(async move {
        let (mut stream, _) = listener.accept().await.unwrap();
        let mut received = vec![0; 4096];
        let read = stream.read(&mut received).await.unwrap();
        stream.write_all(response.as_bytes()).await.unwrap();
        received.truncate(read);
        String::from_utf8_lossy(&received).into_owned()
    });
    (address, received)
}

async fn http_get(url: &str, variables: &BTreeMap<String, String>) -> Result<u16, String> {
    let client =
        production_http_client(variables).map_err(|failure| error_chain_to_string(&failure))?;
    let request = Request::get(url).body(Bytes::new().into()).unwrap();
    let response = client.execute(request).await;
    response.map(|it| it.status().as_u16()).map_err(|failure| error_chain_to_string(&failure))
}

const OK_RESPONSE: &str = "HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n";

#[tokio::test]
async fn plain_requests_are_forwarded_with_proxy_credentials() {
    let (address, received) = spawn_fake_proxy(OK_RESPONSE).await;
    let proxy = format!("http://me:p%40ss@{address}");
    let vars = env_vars([("HTTP_PROXY", &proxy), ("NO_PROXY", "10.0.0.0/8")]);
    assert_eq!(http_get("http://store.test:9000/backups", &vars).await, Ok(200));
    let received = received.await.unwrap();
    assert!(received.starts_with("GET http://store.test:9000/backups HTTP/1.1"), "{received}");
    assert!(received.contains("proxy-authorization: Basic bWU6cEBzcw=="), "{received}");
    assert!(received.contains("connection: close"), "{received}");
}

#[tokio::test]
async fn https_requests_use_a_connect_tunnel() {
    let (address, received) =
        spawn_fake_proxy("HTTP/1.1 407 Proxy Authentication Required\r\n\r\n").await;
    let vars = env_vars([("https_proxy", &address)]);
    let refused = http_get("https://store.test/backups", &vars).await.unwrap_err();
    let received = received.await.unwrap();
    assert!(received.starts_with("CONNECT store.test:443 HTTP/1.1"), "{received}");
    let named = format!("failed to connect through the proxy http://{address}/");
    assert!(refused.contains(&named), "{refused}");
    assert!(refused.contains("proxy authorization required"), "{refused}");
}

#[tokio::test]
async fn no_proxy_hosts_are_reached_directly() {
    let (address, received) = spawn_fake_proxy(OK_RESPONSE).await;
    let vars = env_vars([("ALL_PROXY", "http://127.0.0.1:1"), ("NO_PROXY", "127.0.0.1")]);
    assert_eq!(http_get(&format!("http://{address}/backups"), &vars).await, Ok(200));
    assert!(received.await.unwrap().starts_with("GET /backups HTTP/1.1"));
}

#[tokio::test]
async fn store_proxy_overrides_the_operators_proxies() {
    let (address, received) = spawn_fake_proxy(OK_RESPONSE).await;
    let of_store = (STORE_PROXY_ENV_VAR, address.as_str());
    let vars = env_vars([of_store, ("HTTP_PROXY", "http://127.0.0.1:1"), ("NO_PROXY", "*")]);
    assert_eq!(http_get("http://store.test/backups", &vars).await, Ok(200));
    assert!(received.await.unwrap().starts_with("GET http://store.test/backups"));
}

#[test]
fn invalid_proxy_error_names_the_variable() {
    let rules = |value: &str| ProxyRules::new(&env_vars([("HTTPS_PROXY", value)]));
    let refused = |value: &str| rules(value).unwrap_err().to_string();
    let expected = "environment variable HTTPS_PROXY is not a valid proxy URL";
    assert!(refused("http://a b").starts_with(expected));
    let expected = "environment variable HTTPS_PROXY has the unsupported proxy scheme ftp";
    assert!(refused("ftp://proxy:21").starts_with(expected));
    for fine in ["", " http://proxy:3128 ", "proxy:3128", "socks5h://proxy:1080"] {
        rules(fine).unwrap();
    }
}

#[test]
fn pods_get_proxy_variables_without_passwords() {
    let all = env_vars([
        ("HTTPS_PROXY", "http://me:secret@proxy:3128"),
        ("http_proxy", "proxy:3128"),
        ("NO_PROXY", ".cluster.local,10.0.0.0/8"),
        ("AWS_SECRET_ACCESS_KEY", "unrelated secret"),
    ]);
    let passed = env_vars([
        ("HTTPS_PROXY", "http://proxy:3128"),
        ("http_proxy", "proxy:3128"),
        ("NO_PROXY", ".cluster.local,10.0.0.0/8"),
    ]);
    assert_eq!(proxy_variables(all), passed);
}

#[test]
fn eks_pod_identity_bypasses_every_proxy() {
    for name in [STORE_PROXY_ENV_VAR, "HTTP_PROXY", "ALL_PROXY"] {
        let proxies = ProxyRules::new(&env_vars([(name, "http://proxy:3128")])).unwrap();
        let is_direct = |url: &'static str| proxies.0.intercept(&Uri::from_static(url)).is_none();
        assert!(is_direct("http://169.254.170.23/v1/credentials"), "{name}");
        assert!(is_direct("http://[fd00:ec2::23]/v1/credentials"), "{name}");
        assert!(!is_direct("http://minio:9000/backups"), "{name}");
    }
}

#[test]
fn a_password_may_contain_url_delimiters() {
    let via = |proxy: &str| {
        let rules = ProxyRules::new(&env_vars([("HTTPS_PROXY", proxy)])).unwrap();
        let via = rules.0.intercept(&Uri::from_static("https://store.test")).unwrap();
        (via.uri().to_string(), via.basic_auth().cloned())
    };
    assert_eq!(via("http://me:P@ss@proxy.test:3128"), via("http://me:P%40ss@proxy.test:3128"));
    assert_eq!(via("me:1#/?@proxy.test:3128"), via("http://me:1%23%2F%3F@proxy.test:3128"));
}

#[test]
fn no_proxy_accepts_wildcard_domains() {
    let vars = env_vars([("HTTPS_PROXY", "proxy.test:3128"), ("NO_PROXY", "a.test, *.svc.test")]);
    let rules = ProxyRules::new(&vars).unwrap();
    let is_direct = |url| rules.0.intercept(&Uri::from_static(url)).is_none();
    assert!(is_direct("https://minio.store.svc.test") && !is_direct("https://store.test"));
}
