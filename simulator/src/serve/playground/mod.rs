//! Implements `simulator playground`: a simulated cluster with the operator and an S3 bucket, in real time.
//!
//! Invariants: the only real socket is the one that kubectl connects to. Pods exist only on the simulated network. A
//! user therefore cannot reach this machine's ports or run its programs, whether by creating pods or forwarding ports.

mod cluster;
mod endpoint;
mod hint;
mod port_forward;

use std::{
    io::{self, Write},
    net::SocketAddr,
    path::{Path, PathBuf},
    pin::pin,
};

use self::cluster::{
    BACKUP_BUCKET_NAME, ClusterThread, S3_CREDENTIALS_SECRET_NAME, S3_HOST, S3_PORT,
};
use super::{
    ServeError,
    kubeconfig::{TemporaryKubeconfig, path_for_shell},
};

#[derive(Clone, Debug)]
pub struct PlaygroundOptions {
    /// The address on which the API server listens. Port 0 selects a free port.
    pub listen: SocketAddr,
    pub kubeconfig: PathBuf,
}

/// Runs the playground, a simulated three-node Kubernetes cluster with the operator, until `stop` completes. One
/// process can run several playgrounds.
///
/// Once the operator is ready, atomically creates the file `options.kubeconfig`. Deletes that file before returning.
///
/// # Errors
/// If the cluster cannot start, or crashes.
pub async fn run_playground_until_stopped(
    options: &PlaygroundOptions,
    out: &mut (dyn Write + Send),
    stop: impl Future<Output = ()>,
) -> Result<(), ServeError> {
    let mut stop = pin!(stop);
    let mut cluster = ClusterThread::spawn(options.listen)?;
    let address = tokio::select! {
        () = &mut stop => return cluster.stop().await,
        address = cluster.wait_until_ready() => address?,
    };
    let kubeconfig = TemporaryKubeconfig::create(&options.kubeconfig, address)?;
    // Keep serving even if the output is closed.
    let _ = print_banner(out, address, &options.kubeconfig);
    tokio::select! {
        () = stop => {}
        error = cluster.wait_for_failure() => return Err(error),
    }
    drop(kubeconfig);
    cluster.stop().await?;
    let _ = writeln!(out, "\nStopped the playground.");
    Ok(())
}

fn print_banner(out: &mut dyn Write, address: SocketAddr, kubeconfig: &Path) -> io::Result<()> {
    let kubeconfig = path_for_shell(kubeconfig)?;
    writeln!(
        out,
        r#"A simulated Kubernetes cluster with the etcd operator is running at http://{address}.
In another terminal, in the checkout:

  export KUBECONFIG={kubeconfig}
  cargo build --bin kubectl-etcd && export PATH="$PWD/target/debug:$PATH"
  kubectl apply -f examples/backup-volume.yaml
  kubectl wait --for=condition=Ready etcdcluster/demo --timeout=2m
  kubectl etcd shell demo -- etcdctl put greeting hello
  kubectl etcd backup demo

To back up to the simulated S3 bucket instead of the volume:

  kubectl patch etcdcluster demo --type merge -p '{{"spec": {{"backup": {{"store": {{"volume": null, "s3":
    {{"endpoint": "http://{S3_HOST}:{S3_PORT}", "bucket": "{BACKUP_BUCKET_NAME}", "credentialsSecretRef": {{"name": "{S3_CREDENTIALS_SECRET_NAME}"}}}}}}}}}}}}'

Ctrl-C stops the playground and discards all data."#
    )?;
    out.flush()
}
