//! Provides the log archiver with a simulated HTTP server and shutdown signal. The log archiver is the pod that
//! continuously backs up etcd's writes.
//!
//! Kubelet probes normally call the archiver's HTTP handler directly. They use the network only during a network fault.

use std::{
    io,
    net::SocketAddr,
    sync::{Arc, OnceLock},
};

use futures::FutureExt;
use operator::agent::{HttpServerStarter, RequestHandler, ShutdownSignal, serve_http_connection};
use tokio::sync::watch;

use crate::{
    kubernetes::runtime::HttpProbe,
    net::{BoxFuture, HostId, Net},
    runtime::{OneShotProcess, Process},
};

/// Holds the log archiver's HTTP request handler. Empty until the archiver has started its HTTP server.
#[derive(Clone, Default)]
pub(super) struct ArchiverHttpHandlerCell(Arc<OnceLock<RequestHandler>>);

impl ArchiverHttpHandlerCell {
    /// Returns a callback that starts the log archiver's HTTP server on the simulated `host`. The callback also stores
    /// the request handler in this slot.
    pub(super) fn callback_to_start_http_server(
        &self,
        net: &Arc<dyn Net>,
        host: HostId,
    ) -> Arc<HttpServerStarter> {
        let (slot, net) = (self.clone(), Arc::clone(net));
        Arc::new(move |address: SocketAddr, handler: RequestHandler| {
            let (slot, net) = (slot.clone(), Arc::clone(&net));
            Box::pin(async move {
                let mut listener = net.bind(host, address.port()).await?;
                // The agent registers its handler only once.
                let _ = slot.0.set(Arc::clone(&handler));
                let on_host = Arc::clone(&net);
                let serving = async move {
                    while let Ok((stream, _)) = listener.accept().await {
                        let connection = serve_http_connection(stream, Arc::clone(&handler));
                        on_host.spawn(host, Box::pin(connection));
                    }
                };
                net.spawn(host, Box::pin(serving));
                io::Result::Ok(())
            })
        })
    }
}

/// Simulates SIGTERM. The returned `ShutdownSignal` completes once `true` is sent on the returned sender.
pub(super) fn shutdown_channel() -> (watch::Sender<bool>, ShutdownSignal) {
    let (sender, mut receiver) = watch::channel(false);
    let stop = async move {
        if receiver.wait_for(|it| *it).await.is_err() {
            // The sender was dropped, so SIGTERM can never arrive.
            std::future::pending::<()>().await;
        }
    };
    (sender, stop.boxed().shared())
}

pub(super) struct LogArchiverProcess {
    pub(super) running: OneShotProcess,
    pub(super) stop: watch::Sender<bool>,
    pub(super) handler: ArchiverHttpHandlerCell,
}

impl Process for LogArchiverProcess {
    fn terminate(&self) {
        self.stop.send_replace(true);
    }

    fn exited(&self) -> BoxFuture<i32> {
        self.running.exited()
    }

    fn status_at_once(&self, probe: &HttpProbe) -> Option<u16> {
        self.handler.0.get().map(|handler| handler(&probe.path).0.as_u16())
    }

    fn logs(&self) -> Vec<String> {
        self.running.logs()
    }

    fn last_words(&self) -> String {
        self.running.last_words()
    }
}
