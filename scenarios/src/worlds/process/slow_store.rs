//! Emulates a slow backup volume. A directory cannot be slowed down, so the agent is frozen for as long as the transfer
//! of its snapshot would take.

use std::{io, path::Path, thread, time::Duration};

use nix::sys::inotify::{AddWatchFlags, InitFlags, Inotify};
use tokio::runtime::Handle;

use super::{container::Process, pod::StartedContainer};

/// Delays the snapshot transfer of an agent that has just started with `command`.
pub(super) fn delay_snapshot_transfer(
    command: &str,
    agent: &StartedContainer,
    delay: Duration,
    executor: &Handle,
) -> io::Result<()> {
    let (process, executor) = (agent.process.clone(), executor.clone());
    let freeze = move || {
        process.freeze();
        executor.spawn(async move {
            tokio::time::sleep(delay).await;
            process.resume();
        });
    };
    match (command, &agent.mounts.staging) {
        // A backup reads its snapshot from etcd first, so the snapshot ages during the transfer.
        ("backup", Some(staging)) => on_staged_file(&agent.process, staging, freeze)?,
        ("fetch" | "copy", _) => freeze(),
        _ => {}
    }
    Ok(())
}

/// Calls `then` once `writer` has completed a file in `folder`, or the folder has been removed. `object_store` writes
/// under a temporary name, and renames the complete file.
fn on_staged_file(
    writer: &Process,
    folder: &Path,
    then: impl FnOnce() + Send + 'static,
) -> io::Result<()> {
    let events = Inotify::init(InitFlags::IN_CLOEXEC)?;
    writer.freeze();
    let watch = events.add_watch(folder, AddWatchFlags::IN_MOVED_TO);
    writer.resume();
    watch?;
    // A task could wait behind others for longer than the upload of a small snapshot takes.
    thread::Builder::new().name("slow-store".into()).spawn(move || {
        if events.read_events().is_ok() {
            then();
        }
    })?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::{process::Command, sync::mpsc};

    use super::{
        super::container::{KillOnDrop, Launcher},
        *,
    };

    #[test]
    fn the_delay_begins_once_the_snapshot_is_staged() {
        let spawn = |_: Launcher| Command::new("sleep").arg("60").spawn();
        let agent = KillOnDrop(Process::start(spawn, |_| (), |_| ()).unwrap());
        let staging = tempfile::tempdir().unwrap();
        let snapshot = staging.path().join("snapshot.db");
        let ((sender, began), file) = (mpsc::channel(), snapshot.clone());
        on_staged_file(&agent.0, staging.path(), move || _ = sender.send(file.exists())).unwrap();
        assert!(!agent.0.is_frozen(), "the agent must be able to read its snapshot");
        let partial = staging.path().join("snapshot.db#1");
        std::fs::write(&partial, "").unwrap();
        std::fs::rename(partial, snapshot).unwrap();
        assert_eq!(began.recv_timeout(Duration::from_secs(30)), Ok(true));
    }
}
