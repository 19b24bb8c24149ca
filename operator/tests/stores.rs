//! Backup round trips with real etcd and local emulators of S3, Azure Blob Storage and GCS, without Kubernetes.
//!
//! `ETCD_BIN`, `MOTO_SERVER_BIN` and `AZURITE_BIN` name the programs; otherwise they are looked up on the `PATH`. GCS
//! needs `FAKE_GCS_SERVER_BIN`, because not every fake-gcs-server release works. Missing programs are reported and
//! skipped.

#![expect(clippy::disallowed_methods, reason = "real programs take real time to start")]

use std::{
    env, fs,
    io::{Read, Write},
    net::{TcpListener, TcpStream},
    path::{Path, PathBuf},
    process::{Child, Command, Output, Stdio},
    sync::Arc,
    time::{Duration, Instant},
};

use base64::{Engine, engine::general_purpose::STANDARD};
use jiff::Timestamp;
use rcgen::{BasicConstraints, CertificateParams, IsCa, Issuer, KeyPair};
use ring::hmac;
use rustls::{
    ClientConfig, ClientConnection, RootCertStore, StreamOwned, crypto::ring as provider,
};
use serde_json::{Value, json};

/// A child process that is killed on drop.
struct ChildGuard(Child);

impl Drop for ChildGuard {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Returns the program named by the environment variable, or else the first of `names` on the `PATH`.
fn find_program(variable: &str, names: &[&str]) -> Option<PathBuf> {
    if let Some(named) = env::var_os(variable) {
        return Some(named.into());
    }
    let path = env::var_os("PATH")?;
    let mut all = env::split_paths(&path).flat_map(|dir| names.iter().map(move |it| dir.join(it)));
    all.find(|program| program.is_file())
}

fn free_port() -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    listener.local_addr().expect("an address").port()
}

fn start_server(program: &Path, arguments: &[String], port: u16) -> ChildGuard {
    let mut command = Command::new(program);
    command.args(arguments).stdout(Stdio::null());
    let child = command.stderr(Stdio::null()).spawn();
    let running = ChildGuard(child.expect("the program starts"));
    let began = Instant::now();
    while TcpStream::connect(("127.0.0.1", port)).is_err() {
        assert!(
            began.elapsed() < Duration::from_secs(60),
            "{program:?} is not listening after 60s"
        );
        std::thread::sleep(Duration::from_millis(20));
    }
    running
}

fn to_args<const N: usize>(words: [&str; N]) -> Vec<String> {
    words.map(str::to_owned).into()
}

fn start_etcd(program: &Path, folder: &Path) -> (ChildGuard, u16) {
    let (port, peer) = (free_port(), free_port());
    let url = |port| format!("http://127.0.0.1:{port}");
    let arguments = to_args([
        "--data-dir",
        &folder.join("etcd").display().to_string(),
        "--listen-client-urls",
        &url(port),
        "--advertise-client-urls",
        &url(port),
        "--listen-peer-urls",
        &url(peer),
        "--initial-advertise-peer-urls",
        &url(peer),
        "--initial-cluster",
        &format!("default={}", url(peer)),
    ]);
    (start_server(program, &arguments, port), port)
}

/// A running store emulator with an empty bucket, plus its store spec and credentials.
struct TestStore {
    _server: ChildGuard,
    spec: Value,
    credentials: Vec<(&'static str, String)>,
}

fn http_request(port: u16, method: &str, path: &str, headers: &[String]) -> String {
    let stream = TcpStream::connect(("127.0.0.1", port)).expect("a server");
    http_request_over(stream, port, (method, path), headers)
}

fn http_request_over(
    mut stream: impl Read + Write,
    port: u16,
    (method, path): (&str, &str),
    headers: &[String],
) -> String {
    let headers: String = headers.iter().map(|line| format!("{line}\r\n")).collect();
    let request = format!(
        "{method} {path} HTTP/1.1\r\nhost: 127.0.0.1:{port}\r\ncontent-length: 0\r\nconnection: close\r\n{headers}\r\n"
    );
    stream.write_all(request.as_bytes()).expect("a request");
    let mut answer = String::new();
    // Some servers close a TLS connection without `close_notify`.
    let _ = stream.read_to_string(&mut answer);
    answer
}

fn start_s3(program: &Path, _folder: &Path) -> TestStore {
    let port = free_port();
    let server =
        start_server(program, &to_args(["-H", "127.0.0.1", "-p", &port.to_string()]), port);
    let made = http_request(port, "PUT", "/backups", &[]);
    assert!(made.starts_with("HTTP/1.1 200"), "{made}");
    let spec = json!({"s3": {
        "bucket": "backups", "prefix": "prod", "endpoint": format!("http://127.0.0.1:{port}"),
        "credentialsSecretRef": {"name": "keys"},
    }});
    let keys = ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"];
    TestStore { _server: server, spec, credentials: keys.map(|key| (key, "any".to_owned())).into() }
}

/// Starts an S3 emulator that is accessed with a ServiceAccount's IAM role instead of static keys.
fn start_s3_with_role(program: &Path, folder: &Path) -> TestStore {
    let mut store = start_s3(program, folder);
    let bucket = &mut store.spec["s3"];
    bucket.as_object_mut().expect("fields").remove("credentialsSecretRef");
    bucket["serviceAccountName"] = json!("backups");
    let token = folder.join("token");
    fs::write(&token, "of-kubernetes").expect("a file");
    store.credentials = vec![
        ("AWS_ROLE_ARN", "arn:aws:iam::123456789012:role/backups".to_owned()),
        ("AWS_WEB_IDENTITY_TOKEN_FILE", token.display().to_string()),
        ("AWS_ENDPOINT_URL_STS", start_mock_sts()),
    ];
    store
}

/// Starts a mock STS endpoint that issues temporary credentials, and returns its URL.
fn start_mock_sts() -> String {
    const STS_RESPONSE: &str = "<AssumeRoleWithWebIdentityResponse><AssumeRoleWithWebIdentityResult><Credentials>\
        <AccessKeyId>ASIA</AccessKeyId><SecretAccessKey>s</SecretAccessKey><SessionToken>t</SessionToken>\
        <Expiration>2099-01-01T00:00:00Z</Expiration>\
        </Credentials></AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>";
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let url = format!("http://{}", listener.local_addr().expect("an address"));
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let mut request = [0; 4096];
            let read = stream.read(&mut request).unwrap_or_default();
            let asked = String::from_utf8_lossy(&request[..read]).into_owned();
            assert!(asked.contains("WebIdentityToken=of-kubernetes"), "{asked}");
            let length = STS_RESPONSE.len();
            let head =
                format!("HTTP/1.1 200 OK\r\ncontent-length: {length}\r\nconnection: close\r\n\r\n");
            let _ = stream.write_all((head + STS_RESPONSE).as_bytes());
        }
    });
    url
}

/// Starts an S3 emulator behind a private CA, with checksums and server-side encryption.
fn start_s3_with_tls(program: &Path, folder: &Path) -> TestStore {
    let mut authority = CertificateParams::new(Vec::new()).expect("no names");
    authority.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let signer = KeyPair::generate().expect("a key");
    let own = authority.self_signed(&signer).expect("a certificate");
    let server = CertificateParams::new(vec!["localhost".to_owned()]).expect("a name");
    let key = KeyPair::generate().expect("a key");
    let signed = server.signed_by(&key, &Issuer::from_params(&authority, &signer));
    let write = |name: &str, text: String| {
        let path = folder.join(name);
        fs::write(&path, text).expect("a file");
        path.display().to_string()
    };
    let ca = write("ca.crt", own.pem().replace('\n', "\r\n"));
    let certificate = write("tls.crt", signed.expect("a certificate").pem());
    let key = write("tls.key", key.serialize_pem());
    let port = free_port();
    let number = port.to_string();
    let arguments = ["-H", "127.0.0.1", "-p", &number, "-s", "-c", &certificate, "-k", &key];
    let running = start_server(program, &to_args(arguments), port);

    let mut roots = RootCertStore::empty();
    roots.add(own.der().clone()).expect("a valid CA certificate");
    #[expect(deprecated, reason = "the operator uses ring too")]
    let config = ClientConfig::builder_with_provider(Arc::new(provider::default_provider()))
        .with_safe_default_protocol_versions()
        .expect("versions")
        .with_root_certificates(roots)
        .with_no_client_auth();
    let name = "localhost".try_into().expect("a name");
    let tls = ClientConnection::new(Arc::new(config), name).expect("a connection");
    let stream = TcpStream::connect(("127.0.0.1", port)).expect("a server");
    let made = http_request_over(StreamOwned::new(tls, stream), port, ("PUT", "/backups"), &[]);
    assert!(made.starts_with("HTTP/1.1 200"), "{made}");
    let spec = json!({"s3": {
        "bucket": "backups", "prefix": "/prod/", "endpoint": format!("https://localhost:{port}/"),
        "checksums": true, "serverSideEncryption": "AES256",
        "credentialsSecretRef": {"name": "keys"},
    }});
    let keys = ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"];
    let mut credentials: Vec<_> = keys.map(|key| (key, "any\n".to_owned())).into();
    credentials.push(("STORE_CA_FILE", ca));
    TestStore { _server: running, spec, credentials }
}

/// Azurite's well-known development account; see its README.
const AZURITE_ACCOUNT: &str = "devstoreaccount1";
const AZURITE_KEY: &str =
    "Eby8vdM02xNOcqFlqUwJPLlmEtlCDXJ1OUzFT50uSRZ6IFsuFq2UVErCz4I6tq/K1SZFPTOtr/KBHBeksoGMGw==";

fn start_azure(program: &Path, folder: &Path) -> TestStore {
    let port = free_port();
    let arguments = to_args([
        "--silent",
        "--skipApiVersionCheck",
        "--location",
        &folder.join("azure").display().to_string(),
        "--blobHost",
        "127.0.0.1",
        "--blobPort",
        &port.to_string(),
    ]);
    let server = start_server(program, &arguments, port);
    // Signed as described in Azure's "Authorize with Shared Key".
    let date = Timestamp::now().strftime("%a, %d %b %Y %H:%M:%S GMT").to_string();
    let text = format!(
        "PUT{}x-ms-date:{date}\nx-ms-version:2021-08-06\n/{AZURITE_ACCOUNT}/{AZURITE_ACCOUNT}/backups\nrestype:container",
        "\n".repeat(12)
    );
    let key = hmac::Key::new(hmac::HMAC_SHA256, &STANDARD.decode(AZURITE_KEY).expect("a key"));
    let signature = STANDARD.encode(hmac::sign(&key, text.as_bytes()));
    let headers = [
        format!("x-ms-date: {date}"),
        "x-ms-version: 2021-08-06".to_owned(),
        format!("authorization: SharedKey {AZURITE_ACCOUNT}:{signature}"),
    ];
    let path = format!("/{AZURITE_ACCOUNT}/backups?restype=container");
    let made = http_request(port, "PUT", &path, &headers);
    assert!(made.starts_with("HTTP/1.1 201"), "{made}");
    let spec = json!({"azure": {
        "container": "backups", "prefix": "prod",
        "endpoint": format!("http://127.0.0.1:{port}/{AZURITE_ACCOUNT}"),
        "credentialsSecretRef": {"name": "keys"},
    }});
    TestStore {
        _server: server,
        spec,
        credentials: vec![
            ("AZURE_STORAGE_ACCOUNT", AZURITE_ACCOUNT.to_owned()),
            ("AZURE_STORAGE_KEY", AZURITE_KEY.to_owned()),
        ],
    }
}

/// Starts fake-gcs-server. The build must support Google's XML API: see its issue 331 and branch `support-xml-api`.
fn start_gcs(program: &Path, folder: &Path) -> TestStore {
    let (port, data) = (free_port(), folder.join("gcs"));
    // The server creates a bucket for each directory.
    fs::create_dir_all(data.join("backups")).expect("a folder");
    let url = format!("http://127.0.0.1:{port}");
    let arguments = to_args([
        "-scheme",
        "http",
        "-host",
        "127.0.0.1",
        "-port",
        &port.to_string(),
        "-backend",
        "memory",
        "-data",
        &data.display().to_string(),
        "-public-host",
        &format!("127.0.0.1:{port}"),
    ]);
    let server = start_server(program, &arguments, port);
    // A service account key file can override the GCS endpoint.
    let account = json!({
        "gcs_base_url": url, "disable_oauth": true,
        "client_email": "", "private_key": "", "private_key_id": "",
    });
    TestStore {
        _server: server,
        spec: json!({"gcs": {
            "bucket": "backups", "prefix": "prod", "credentialsSecretRef": {"name": "keys"},
        }}),
        credentials: vec![("GOOGLE_SERVICE_ACCOUNT_KEY", account.to_string())],
    }
}

fn run_agent(store: &TestStore, folder: &Path, command: &str, more: &[String]) -> Output {
    let staging = folder.join("staging");
    fs::create_dir_all(&staging).expect("a folder");
    Command::new(env!("CARGO_BIN_EXE_operator"))
        .args(["agent", command, "--store", &store.spec.to_string(), "--staging"])
        .arg(staging)
        .args(more)
        .envs(store.credentials.iter().map(|(key, value)| (key, value)))
        .output()
        .expect("the program starts")
}

fn parse_agent_result(output: &Output) -> Value {
    let words = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success(), "{words}");
    serde_json::from_slice(&output.stdout).expect("JSON")
}

/// Takes two backups with a retention of one, and checks that only the second can be fetched.
fn check_round_trip(store: &TestStore, etcd: u16, folder: &Path) {
    let backup = |name: &str, time: &str| {
        let more = to_args([
            "--member",
            "127.0.0.1",
            "--port",
            &etcd.to_string(),
            "--cluster",
            "shop/demo/u1",
            "--name",
            name,
            "--time",
            time,
            "--keep",
            r#"{"last": 1, "daily": 0, "weekly": 0}"#,
        ]);
        parse_agent_result(&run_agent(store, folder, "backup", &more))
    };
    backup("first", "2026-12-20T06:00:00Z");
    let second = backup("second", "2026-12-20T12:00:00Z");
    assert_eq!(second["pruned"], json!(["first"]));
    let snapshot = folder.join("staging/snapshot.db");
    assert_eq!(fs::read_dir(folder.join("staging")).expect("a folder").count(), 0);
    let fetch = |name: &str| {
        let volume = folder.join("volume");
        for (dir, file) in [("old", "log"), ("other", "log")] {
            fs::create_dir_all(volume.join(dir)).expect("a folder");
            fs::write(volume.join(dir).join(file), "data").expect("a file");
        }
        let more = to_args([
            "--cluster",
            "shop/demo",
            "--from",
            name,
            "--version",
            "3.6.0",
            "--data-dir",
            "new",
            "--backed-up",
            "old",
            "--volume",
            &volume.display().to_string(),
        ]);
        run_agent(store, folder, "fetch", &more)
    };
    assert_eq!(parse_agent_result(&fetch("latest"))["backup"], second["backup"]);
    let is_left = |dir: &str| folder.join("volume").join(dir).join("log").exists();
    assert_eq!((is_left("old"), is_left("other")), (false, true));
    let fetched = fs::read(&snapshot).expect("a snapshot");
    let digest = ring::digest::digest(&ring::digest::SHA256, &fetched[..fetched.len() - 32]);
    assert!(fetched.ends_with(digest.as_ref()));
    let sha256: String = digest.as_ref().iter().map(|byte| format!("{byte:02x}")).collect();
    assert_eq!(second["backup"]["sha256"], sha256);
    let gone = fetch("first");
    let told =
        String::from_utf8_lossy(&gone.stdout).into_owned() + &String::from_utf8_lossy(&gone.stderr);
    assert!(!gone.status.success() && told.contains("Available backups: second"), "{told}");
}

#[test]
fn backups_round_trip_through_every_store_kind() {
    let Some(program) = find_program("ETCD_BIN", &["etcd"]) else {
        crate::skipped::report_skipped("etcd is not installed");
        return;
    };
    let folder = tempfile::tempdir().expect("a folder");
    let (_etcd, port) = start_etcd(&program, folder.path());
    type StoreKind = (&'static str, &'static str, fn(&Path, &Path) -> TestStore);
    let kinds: [StoreKind; 5] = [
        ("MOTO_SERVER_BIN", "moto_server", start_s3),
        ("MOTO_SERVER_BIN", "moto_server", start_s3_with_role),
        ("MOTO_SERVER_BIN", "moto_server", start_s3_with_tls),
        ("AZURITE_BIN", "azurite-blob", start_azure),
        ("FAKE_GCS_SERVER_BIN", "fake GCS server", start_gcs),
    ];
    for (variable, name, begin) in kinds {
        let Some(program) = find_program(variable, &[name]) else {
            crate::skipped::report_skipped(format!("{name} is not installed"));
            continue;
        };
        let own = folder.path().join(name);
        fs::create_dir_all(&own).expect("a folder");
        check_round_trip(&begin(&program, &own), port, &own);
        println!("{name}: backup round trip passed");
    }
}
