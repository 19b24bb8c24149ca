//! Tests of TLS connections to stores with private CAs or self-signed certificates. Each store is a loopback listener.

use std::{collections::BTreeMap, fs};

use bytes::Bytes;
use http::Request;
use rcgen::{BasicConstraints, CertificateParams, IsCa, Issuer, KeyPair};
use rustls::{ServerConfig, pki_types::PrivateKeyDer};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpListener,
};
use tokio_rustls::TlsAcceptor;

use super::*;
use crate::{
    agent::production_http_client, api::STORE_CA_FILE_ENV_VAR, error::error_chain_to_string,
};

type CertificateAndKey = (rcgen::Certificate, KeyPair);

fn self_signed_ca(names: &[&str]) -> CertificateAndKey {
    let names = names.iter().map(|it| (*it).to_owned());
    let mut params = CertificateParams::new(names.collect::<Vec<_>>()).expect("names");
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let key = KeyPair::generate().expect("a key");
    (params.self_signed(&key).expect("a certificate"), key)
}

/// Returns a private CA and a server certificate for `localhost` that it has signed.
fn private_ca_and_server() -> (CertificateAndKey, CertificateAndKey) {
    let mut params = CertificateParams::new(Vec::new()).expect("no names");
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let signer = KeyPair::generate().expect("a key");
    let own = params.self_signed(&signer).expect("a certificate");
    let store = CertificateParams::new(vec!["localhost".to_owned()]).expect("a name");
    let key = KeyPair::generate().expect("a key");
    let signed = store.signed_by(&key, &Issuer::from_params(&params, &signer));
    ((own, signer), (signed.expect("a certificate"), key))
}

/// Starts a fake HTTPS store with this certificate and returns its port.
async fn spawn_tls_store((certificate, key): &CertificateAndKey) -> u16 {
    let key = PrivateKeyDer::try_from(key.serialize_der()).expect("a key");
    let config = ServerConfig::builder_with_provider(Arc::new(crypto_provider()))
        .with_safe_default_protocol_versions()
        .expect("versions")
        .with_no_client_auth()
        .with_single_cert(vec![certificate.der().clone()], key)
        .expect("a certificate");
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let port = listener.local_addr().expect("an address").port();
    let acceptor = TlsAcceptor::from(Arc::new(config));
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let Ok(mut stream) = acceptor.accept(stream).await else { continue };
            let mut buffer = vec![0; 4096];
            let _ = stream.read(&mut buffer).await;
            let fine = b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\nconnection: close\r\n\r\n";
            let _ = stream.write_all(fine).await;
        }
    });
    port
}

/// Sends a GET request with `file` as `ca.crt`, and returns the status code or the error message.
async fn get_with_ca(url: &str, file: Option<&[u8]>) -> Result<u16, String> {
    let folder = tempfile::tempdir().expect("a folder");
    let path = folder.path().join("ca.crt");
    if let Some(file) = file {
        fs::write(&path, file).expect("a file");
    }
    let path = path.to_str().expect("a path").to_owned();
    let variables = BTreeMap::from([(STORE_CA_FILE_ENV_VAR.to_owned(), path)]);
    let client =
        production_http_client(&variables).map_err(|failure| error_chain_to_string(&failure))?;
    let request = Request::get(url).body(Bytes::new().into()).expect("a URL");
    let response = client.execute(request).await;
    response.map(|it| it.status().as_u16()).map_err(|failure| error_chain_to_string(&failure))
}

#[tokio::test]
async fn store_ca_is_parsed_in_any_encoding() {
    let ((own, _), server) = private_ca_and_server();
    let url = format!("https://localhost:{}/backups", spawn_tls_store(&server).await);
    let (pem, other) = (own.pem(), self_signed_ca(&["other"]).0.pem());
    let encodings = [
        pem.clone(),
        pem.replace('\r', "").replace('\n', "\r\n"),
        format!("\u{feff}subject=CN = company\n\n{other}\n{pem}"),
        pem.lines().map(|line| format!("    {line}  \n")).collect(),
        pem.lines().collect::<Vec<_>>().join(" "),
        pem.lines().collect::<Vec<_>>().join("\\n"),
    ];
    for encoding in encodings {
        assert_eq!(get_with_ca(&url, Some(encoding.as_bytes())).await, Ok(200), "{encoding}");
    }
    assert_eq!(get_with_ca(&url, Some(own.der())).await, Ok(200));
}

#[tokio::test]
async fn untrusted_store_error_points_to_ca_crt() {
    let (_, server) = private_ca_and_server();
    let url = format!("https://localhost:{}/backups", spawn_tls_store(&server).await);
    for file in [None, Some(&b" \n"[..])] {
        let refused = get_with_ca(&url, file).await.unwrap_err();
        assert!(refused.contains("under the key ca.crt"), "{refused}");
        assert!(refused.contains("UnknownIssuer"), "{refused}");
    }
}

#[tokio::test]
async fn invalid_ca_crt_is_rejected() {
    let key = self_signed_ca(&["a"]).1.serialize_pem();
    let pem = self_signed_ca(&["a"]).0.pem();
    for file in ["company-ca", &key, &pem[..200], &pem.replace('M', "?")] {
        let refused = get_with_ca("https://localhost:1/", Some(file.as_bytes())).await.unwrap_err();
        assert!(refused.contains("ca.crt in the store's Secret is not a valid"), "{refused}");
    }
}

#[tokio::test]
async fn self_signed_store_certificate_is_trusted_if_in_ca_crt() {
    let server = self_signed_ca(&["localhost"]);
    let port = spawn_tls_store(&server).await;
    let pem = server.0.pem();
    let get_host = async |host: &str| {
        get_with_ca(&format!("https://{host}:{port}/"), Some(pem.as_bytes())).await
    };
    assert_eq!(get_host("localhost").await, Ok(200));
    let refused = get_host("127.0.0.1").await.unwrap_err();
    assert!(refused.contains("not valid for name"), "{refused}");
}

#[tokio::test]
async fn a_pinned_certificate_is_rejected_before_it_becomes_valid() {
    let mut params = CertificateParams::new(vec!["localhost".to_owned()]).expect("a name");
    params.not_before = rcgen::date_time_ymd(4000, 1, 1);
    let key = KeyPair::generate().expect("a key");
    let store = (params.self_signed(&key).expect("a certificate"), key);
    let url = format!("https://localhost:{}/", spawn_tls_store(&store).await);
    let error = get_with_ca(&url, Some(store.0.pem().as_bytes())).await.expect_err("too early");
    assert!(error.contains("NotValidYet"), "{error}");
}
