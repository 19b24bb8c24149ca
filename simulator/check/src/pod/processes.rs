//! Finds the processes of a trial's program, including those that have left its process group.

use std::{fs, path::Path, time::Duration};

use nix::{
    sys::signal::{Signal, kill, killpg},
    unistd::Pid,
};
use tokio::time::sleep;

/// Holds the ID of the program's process group.
pub(super) struct KillOnDrop(pub(super) Pid);

impl Drop for KillOnDrop {
    fn drop(&mut self) {
        // The processes may have ended.
        let _ = killpg(self.0, Signal::SIGKILL);
        find_processes().into_iter().flatten().for_each(|it| _ = kill(it, Signal::SIGKILL));
    }
}

/// Returns the other processes in this thread's network namespace, which a trial shares only with its program.
fn find_processes() -> Option<Vec<Pid>> {
    let own_id = std::process::id().to_string();
    // Otherwise `/proc` has the IDs of another PID namespace.
    fs::read_link("/proc/self").ok().filter(|it| it == Path::new(&own_id))?;
    let network = fs::read_link("/proc/thread-self/ns/net").ok()?;
    let processes = fs::read_dir("/proc").ok()?.flatten().filter_map(|entry| {
        let id = entry.file_name().to_str().filter(|it| *it != own_id)?.parse().ok()?;
        (fs::read_link(entry.path().join("ns/net")).ok()? == network).then(|| Pid::from_raw(id))
    });
    Some(processes.collect())
}

/// Ends once a process has a `timerfd`. The virtual clock would jump past its timers.
pub(crate) async fn wait_for_timerfd() {
    let has_timerfd = |process: Pid| {
        let files = fs::read_dir(format!("/proc/{process}/fd")).into_iter().flatten().flatten();
        files.flat_map(|it| fs::read_link(it.path())).any(|it| it == *"anon_inode:[timerfd]")
    };
    // An event loop opens it early and keeps it.
    let mut interval = Duration::from_secs(1);
    while !find_processes().into_iter().flatten().any(has_timerfd) {
        sleep(interval).await;
        interval = (interval * 2).min(Duration::from_mins(1));
    }
}
