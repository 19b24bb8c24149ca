//! The programs of `simulator envtest`, started as controller-runtime's envtest starts them.

use std::{
    fs,
    net::TcpListener,
    path::Path,
    process::{Output, Stdio},
    time::Duration,
};

use k8s_openapi::api::core::v1::{Node, Pod, Service, ServiceAccount};
use kube::{Api, Client, Config, config::AuthInfo};
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use serde_json::json;
use tempfile::TempDir;
use tokio::{
    process::{Child, Command},
    time::{sleep, timeout},
};

struct Envtest {
    folder: TempDir,
    ca: CertifiedIssuer<'static, KeyPair>,
    port: u16,
}

async fn write_assets(folder: &Path) -> Output {
    Command::new(env!("CARGO_BIN_EXE_simulator"))
        .arg("envtest")
        .arg(folder)
        .output()
        .await
        .expect("the simulator runs")
}

impl Envtest {
    async fn new() -> Self {
        let folder = tempfile::tempdir().expect("a folder");
        assert!(write_assets(folder.path()).await.status.success());
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let ca = CertifiedIssuer::self_signed(params, KeyPair::generate().expect("a key"))
            .expect("a CA");
        fs::write(folder.path().join("ca.crt"), ca.pem()).expect("written");
        let port = TcpListener::bind("127.0.0.1:0")
            .and_then(|it| it.local_addr())
            .expect("a free port")
            .port();
        let envtest = Self { folder, ca, port };
        envtest.issue("apiserver", "servers");
        envtest
    }

    /// Writes a certificate and a key for the user `name` in `group`, and returns their paths.
    fn issue(&self, name: &str, group: &str) -> [String; 2] {
        let mut params = CertificateParams::new(["127.0.0.1".to_owned()]).expect("a name");
        params.distinguished_name.push(DnType::CommonName, name);
        params.distinguished_name.push(DnType::OrganizationName, group);
        let key = KeyPair::generate().expect("a key");
        let certificate = params.signed_by(&key, &self.ca).expect("a certificate");
        [("crt", certificate.pem()), ("key", key.serialize_pem())].map(|(extension, pem)| {
            let path = self.folder.path().join(format!("{name}.{extension}"));
            fs::write(&path, pem).expect("written");
            path.display().to_string()
        })
    }

    fn api_server(&self, extra_flag: &str) -> Command {
        let mut command = Command::new(self.folder.path().join("kube-apiserver"));
        command
            .current_dir(&self.folder)
            .kill_on_drop(true)
            .arg(format!("--secure-port={}", self.port));
        command.args([
            "--cert-dir=.",
            "--client-ca-file=ca.crt",
            "--service-cluster-ip-range=10.0.0.0/24",
            extra_flag,
        ]);
        command
    }

    /// Starts the API server with its output discarded, and returns an administrator's client.
    async fn start(&self, extra_flag: &str) -> (Child, Client) {
        let server =
            self.api_server(extra_flag).stderr(Stdio::null()).spawn().expect("the server starts");
        let client = self.client("admin", "system:masters");
        let started = async {
            while client.apiserver_version().await.is_err() {
                sleep(Duration::from_millis(20)).await;
            }
        };
        timeout(Duration::from_secs(60), started).await.expect("the server answers");
        (server, client)
    }

    fn client(&self, name: &str, group: &str) -> Client {
        let [client_certificate, client_key] = self.issue(name, group).map(Some);
        let mut config =
            Config::new(format!("https://127.0.0.1:{}", self.port).parse().expect("a URL"));
        config.root_cert = Some(vec![self.ca.der().to_vec()]);
        config.auth_info = AuthInfo { client_certificate, client_key, ..AuthInfo::default() };
        Client::try_from(config).expect("a client")
    }
}

async fn create_pod(client: Client) -> kube::Result<Pod> {
    let pod =
        json!({"metadata": {"name": "a"}, "spec": {"containers": [{"name": "a", "image": "a"}]}});
    Api::default_namespaced(client)
        .create(&Default::default(), &serde_json::from_value(pod).expect("a pod"))
        .await
}

#[tokio::test]
async fn the_api_server_runs_alone_and_authorizes_by_certificate() {
    let envtest = Envtest::new().await;
    let (_server, admin) = envtest.start("--disable-admission-plugins=ServiceAccount").await;
    let pod = create_pod(admin.clone()).await.expect("a pod needs no ServiceAccount");
    assert_eq!(pod.spec.and_then(|it| it.volumes), None);
    assert!(
        Api::<ServiceAccount>::all(admin.clone())
            .list(&Default::default())
            .await
            .expect("a list")
            .items
            .is_empty()
    );
    assert!(
        Api::<Node>::all(admin.clone())
            .list(&Default::default())
            .await
            .expect("a list")
            .items
            .is_empty()
    );
    let own =
        Api::<Service>::default_namespaced(admin).get("kubernetes").await.expect("the Service");
    assert_eq!(json!(own.spec)["clusterIP"], "10.0.0.1");
    let error = create_pod(envtest.client("ann", "guests")).await.expect_err("a denial");
    assert!(error.to_string().contains(r#"User "ann" cannot create"#), "{error}");
}

#[tokio::test]
async fn an_unsupported_flag_is_reported_even_if_the_output_is_discarded() {
    let (envtest, flag) = (Envtest::new().await, "--feature-gates=Some=true");
    let output = envtest.api_server(flag).output().await.expect("the server runs");
    assert!(!output.status.success());
    assert!(String::from_utf8_lossy(&output.stderr).contains(&format!("not modelled: {flag}")));
    let (_server, admin) = envtest.start(flag).await;
    assert!(create_pod(admin).await.expect_err("a refusal").to_string().contains(flag));
}

#[tokio::test]
async fn the_folder_can_be_written_again_but_real_programs_stay() {
    let envtest = Envtest::new().await;
    let etcd = envtest.folder.path().join("etcd");
    assert!(write_assets(envtest.folder.path()).await.status.success());
    assert!(Command::new(&etcd).arg("--help").output().await.expect("etcd runs").status.success());
    fs::remove_file(&etcd).and_then(|()| fs::write(&etcd, "real")).expect("replaced");
    assert!(!write_assets(envtest.folder.path()).await.status.success());
    assert_eq!(fs::read_to_string(etcd).expect("the file"), "real");
}
