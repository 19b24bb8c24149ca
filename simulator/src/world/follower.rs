//! The process of the long-running log archiver pod, with its HTTP status endpoint and graceful shutdown.
//!
//! The kubelet's probes call the handler directly, unless a network fault is active.

use std::{
    io,
    net::SocketAddr,
    sync::{Arc, OnceLock},
};

use futures::FutureExt;
use operator::agent::{Page, ServePage, Stop, answer};
use tokio::sync::watch;

use crate::{
    etcd::Glance,
    kubernetes::runtime::HttpProbe,
    net::{BoxFuture, HostId, Net},
    runtime::{Errand, Process},
};

/// The log archiver's HTTP handler, set once it starts serving.
#[derive(Clone, Default)]
pub(super) struct Answers(Arc<OnceLock<Page>>);

impl Answers {
    /// Returns a callback that serves the log archiver's HTTP handler on `host`.
    pub(super) fn served_on(&self, net: &Arc<dyn Net>, host: HostId) -> Arc<ServePage> {
        let (slot, net) = (self.clone(), Arc::clone(net));
        Arc::new(move |address: SocketAddr, page: Page| {
            let (slot, net) = (slot.clone(), Arc::clone(&net));
            Box::pin(async move {
                let mut listener = net.bind(host, address.port()).await?;
                // The agent registers its handler only once.
                let _ = slot.0.set(Arc::clone(&page));
                let on_host = Arc::clone(&net);
                let serving = async move {
                    while let Ok((stream, _)) = listener.accept().await {
                        on_host.spawn(host, Box::pin(answer(stream, Arc::clone(&page))));
                    }
                };
                net.spawn(host, Box::pin(serving));
                io::Result::Ok(())
            })
        })
    }
}

/// Returns a sender that signals SIGTERM, and the future with which the agent waits for it.
pub(super) fn stop() -> (watch::Sender<bool>, Stop) {
    let (sender, mut asked) = watch::channel(false);
    let stop = async move {
        if asked.wait_for(|it| *it).await.is_err() {
            // The sender was dropped, so SIGTERM can never arrive.
            std::future::pending::<()>().await;
        }
    };
    (sender, stop.boxed().shared())
}

/// The container process of the log archiver.
pub(super) struct Follower {
    pub(super) running: Errand,
    pub(super) stop: watch::Sender<bool>,
    pub(super) answers: Answers,
}

impl Process for Follower {
    fn terminate(&self) {
        self.stop.send_replace(true);
    }

    fn exited(&self) -> BoxFuture<i32> {
        self.running.exited()
    }

    fn glance(&self) -> Option<Glance> {
        None
    }

    fn grow_database(&self, _: u64) -> bool {
        false
    }

    fn status_at_once(&self, probe: &HttpProbe) -> Option<u16> {
        self.answers.0.get().map(|page| page(&probe.path).0.as_u16())
    }

    fn logs(&self) -> Vec<String> {
        self.running.logs()
    }

    fn last_words(&self) -> String {
        self.running.last_words()
    }
}
