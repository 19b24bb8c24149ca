//! A program that does one thing and ends.
//!
//! Owns: its exit code and its last words.
//! Always holds: it runs on its pod's host and dies with it; SIGTERM ends it where it stands.

use std::sync::Arc;

use tokio::sync::{Notify, watch};

use super::Process;
use crate::net::{BoxFuture, HostId, Net};

/// Exit code of a process that ended by SIGTERM: 128 + 15.
const TERMINATED: i32 = 143;

/// How an errand ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ended {
    /// Its exit code.
    pub code: i32,
    /// What it wrote to `/dev/termination-log`, and printed.
    pub words: String,
}

/// A program that does one thing and ends.
pub struct Errand {
    ended: watch::Receiver<Option<Ended>>,
    terminate: Arc<Notify>,
}

impl Errand {
    /// Starts it on a host.
    pub fn start(net: &dyn Net, host: HostId, work: BoxFuture<Ended>) -> Self {
        let (sender, ended) = watch::channel(None);
        let terminate = Arc::new(Notify::new());
        let asked = Arc::clone(&terminate);
        let task = async move {
            let end = tokio::select! {
                biased;
                () = asked.notified() => Ended { code: TERMINATED, words: String::new() },
                end = work => end,
            };
            sender.send_replace(Some(end));
        };
        net.spawn(host, Box::pin(task));
        Self { ended, terminate }
    }

    fn words(&self) -> Option<String> {
        self.ended.borrow().as_ref().map(|end| end.words.clone())
    }
}

impl Process for Errand {
    fn terminate(&self) {
        self.terminate.notify_one();
    }

    fn exited(&self) -> BoxFuture<i32> {
        let mut ended = self.ended.clone();
        Box::pin(async move {
            match ended.wait_for(Option::is_some).await.map(|it| it.clone()) {
                Ok(Some(end)) => end.code,
                // Killed with its host: somebody else reports that.
                _ => std::future::pending().await,
            }
        })
    }

    fn logs(&self) -> Vec<String> {
        let words = self.words().unwrap_or_default();
        words.lines().map(str::to_owned).collect()
    }

    fn last_words(&self) -> String {
        self.words().unwrap_or_default()
    }
}
