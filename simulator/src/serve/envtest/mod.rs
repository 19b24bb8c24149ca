//! Stands in for the `etcd` and `kube-apiserver` that controller-runtime's envtest starts.
//!
//! `simulator envtest DIR` writes links with those names to the simulator, which acts as the program whose name it was
//! started with. The API server runs alone: there are no controllers and no Nodes.

mod assets;
mod etcd;
mod flags;

use std::{
    fs, io,
    net::SocketAddr,
    os::{fd::AsFd, unix::fs::MetadataExt},
    path::{Path, PathBuf},
    sync::Arc,
};

use jiff::Timestamp;
use parking_lot::Mutex;
use tokio::signal::unix::{SignalKind, signal};

pub use self::assets::write_envtest_assets;
use self::flags::ApiServerFlags;
use super::tls;
use crate::{
    clock::Clock,
    kubernetes::{api::ApiServer, controllers::cert_manager::PemKeyPair},
    net::RealListener,
    trace::Trace,
};

/// An error that stops `simulator envtest`, or one of the programs that it provides.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum EnvtestError {
    #[error("write {path}: {source}. Choose another folder")]
    Write { path: PathBuf, source: io::Error },
    /// The folder has a real program, for example from `setup-envtest`.
    #[error(
        "write {0}: the file exists and is not a link to the simulator. Remove it, or choose another folder"
    )]
    ForeignFile(PathBuf),
    #[error("start kube-apiserver: not modelled: {}. Remove the flag, or use a real kube-apiserver", .0.join(", "))]
    UnsupportedFlags(Vec<String>),
    #[error("read the flag --{flag}: {why}")]
    InvalidFlag { flag: &'static str, why: String },
    #[error("read {path}: {source}")]
    Read { path: PathBuf, source: io::Error },
    #[error("load the certificates: {0}")]
    Certificates(#[source] io::Error),
    #[error("listen on {address}: {source}")]
    Listen { address: SocketAddr, source: io::Error },
    #[error("install the SIGINT and SIGTERM handlers: {0}")]
    Signals(#[source] io::Error),
}

/// A program that envtest starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum EnvtestProgram {
    /// Answers health checks, and stores nothing.
    Etcd,
    ApiServer,
}

impl EnvtestProgram {
    const ALL: [Self; 2] = [Self::Etcd, Self::ApiServer];

    /// Returns the program that has the file name of `path`.
    #[must_use]
    pub fn from_path(path: &Path) -> Option<Self> {
        Self::ALL.into_iter().find(|it| path.file_name().is_some_and(|name| name == it.file_name()))
    }

    fn file_name(self) -> &'static str {
        match self {
            Self::Etcd => "etcd",
            Self::ApiServer => "kube-apiserver",
        }
    }

    /// Runs the program with the real program's `arguments`, until SIGINT or SIGTERM.
    ///
    /// # Errors
    /// If a flag is invalid or not modelled, or the program cannot listen.
    pub async fn run(self, arguments: &[String]) -> Result<(), EnvtestError> {
        if arguments.iter().any(|it| matches!(it.as_str(), "--help" | "-h" | "--version")) {
            println!(
                "{} of simulator {}, for envtest",
                self.file_name(),
                env!("CARGO_PKG_VERSION")
            );
            return Ok(());
        }
        let mut interrupt = signal(SignalKind::interrupt()).map_err(EnvtestError::Signals)?;
        let mut terminate = signal(SignalKind::terminate()).map_err(EnvtestError::Signals)?;
        let serving = async {
            match self {
                Self::Etcd => {
                    etcd::serve_health(listen(flags::etcd_address(arguments)?).await?).await
                }
                Self::ApiServer => run_api_server(ApiServerFlags::parse(arguments)?).await?,
            }
            Ok(())
        };
        tokio::select! {
            result = serving => result,
            _ = interrupt.recv() => Ok(()),
            _ = terminate.recv() => Ok(()),
        }
    }
}

async fn run_api_server(flags: ApiServerFlags) -> Result<(), EnvtestError> {
    let mut options = flags.options;
    if !flags.unsupported.is_empty() {
        let error = EnvtestError::UnsupportedFlags(flags.unsupported);
        if !is_stderr_discarded() {
            return Err(error);
        }
        // If the server exited now, envtest would report only a timeout.
        options.write_refusal = Some(format!("failed to {error}"));
    }
    let read = |path: &Path| {
        fs::read_to_string(path)
            .map_err(|source| EnvtestError::Read { path: path.to_owned(), source })
    };
    let server = PemKeyPair { certificate: read(&flags.certificate)?, key: read(&flags.key)? };
    let tls = crate::kubernetes::tls::tls_acceptor(&server, &read(&flags.client_ca)?)
        .map_err(EnvtestError::Certificates)?;
    let listener = listen(flags.address).await?;
    #[expect(clippy::disallowed_methods, reason = "the tests compare with the system time")]
    let clock = Clock::starting_at(Timestamp::now());
    // As on a real server, generated names and UIDs differ between runs.
    let seed = clock.now().as_microsecond().cast_unsigned();
    let mut api = ApiServer::with_options(seed, clock.now(), options);
    api.allow_webhook_connections();
    tls::serve_api_over_tls(
        Arc::new(Mutex::new(api)),
        Box::new(listener),
        tls,
        clock,
        Trace::new(clock, 0),
    )
    .await;
    Ok(())
}

/// Whether standard error goes to `/dev/null`, as it does under envtest unless the user asks for the output.
fn is_stderr_discarded() -> bool {
    let stderr =
        io::stderr().as_fd().try_clone_to_owned().and_then(|it| fs::File::from(it).metadata());
    matches!((stderr, fs::metadata("/dev/null")), (Ok(one), Ok(other)) if (one.dev(), one.ino()) == (other.dev(), other.ino()))
}

async fn listen(address: SocketAddr) -> Result<RealListener, EnvtestError> {
    RealListener::bind(address).await.map_err(|source| EnvtestError::Listen { address, source })
}
