//! A simulated process that runs one task and exits.
//!
//! The process dies when its pod's simulated host is killed. On SIGTERM, the process exits immediately.

use std::sync::Arc;

use tokio::sync::{Notify, watch};

use super::Process;
use crate::net::{BoxFuture, HostId, Net};

const SIGTERM_EXIT_CODE: i32 = 143;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OneShotProcessResult {
    pub code: i32,
    /// The process's output, used as both its log and its termination message.
    pub words: String,
}

pub struct OneShotProcess {
    ended: watch::Receiver<Option<OneShotProcessResult>>,
    terminate: Arc<Notify>,
}

impl OneShotProcess {
    pub fn start(net: &dyn Net, host: HostId, work: BoxFuture<OneShotProcessResult>) -> Self {
        let (sender, ended) = watch::channel(None);
        let terminate = Arc::new(Notify::new());
        let terminated = Arc::clone(&terminate);
        let task = async move {
            let end = tokio::select! {
                biased;
                () = terminated.notified() => OneShotProcessResult { code: SIGTERM_EXIT_CODE, words: String::new() },
                end = work => end,
            };
            sender.send_replace(Some(end));
        };
        net.spawn(host, Box::pin(task));
        Self { ended, terminate }
    }
}

impl Process for OneShotProcess {
    fn terminate(&self) {
        self.terminate.notify_one();
    }

    fn exited(&self) -> BoxFuture<i32> {
        let mut ended = self.ended.clone();
        Box::pin(async move {
            match ended.wait_for(Option::is_some).await.map(|it| it.clone()) {
                Ok(Some(end)) => end.code,
                // The host was killed; the runtime reports that exit.
                _ => std::future::pending().await,
            }
        })
    }

    fn logs(&self) -> Vec<String> {
        self.last_words().lines().map(str::to_owned).collect()
    }

    fn last_words(&self) -> String {
        self.ended.borrow().as_ref().map(|end| end.words.clone()).unwrap_or_default()
    }
}
