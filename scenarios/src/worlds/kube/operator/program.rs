//! Runs an operator executable as a child process, with a temporary kubeconfig and a log file. It is killed when the
//! run ends.

use std::{
    fs::File,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
};

use chaos::world::WorldSetupError;
use parking_lot::Mutex;
use tempfile::NamedTempFile;

use crate::worlds::kube::connection::KubeConnection;

pub(crate) struct OperatorProcess {
    path: PathBuf,
    namespace: String,
    kubeconfig: NamedTempFile,
    log: PathBuf,
    running: Mutex<Option<Child>>,
}

impl Drop for OperatorProcess {
    fn drop(&mut self) {
        self.kill();
    }
}

impl OperatorProcess {
    pub(super) fn start(
        path: &Path,
        connection: &KubeConnection,
        namespace: &str,
    ) -> Result<Self, WorldSetupError> {
        let failed = |why: &dyn std::fmt::Display| {
            WorldSetupError(format!("failed to start the operator {}: {why}", path.display()))
        };
        let operator = Self {
            path: path.to_owned(),
            namespace: namespace.to_owned(),
            kubeconfig: connection.write_temp_kubeconfig().map_err(|error| failed(&error))?,
            log: std::env::temp_dir().join(format!("operator-{namespace}.log")),
            running: Mutex::default(),
        };
        operator.launch().map_err(|error| failed(&error))?;
        Ok(operator)
    }

    pub(super) fn describe(&self) -> String {
        let (path, log) = (self.path.display(), self.log.display());
        format!("operator {path} (log: {log})")
    }

    pub(in crate::worlds::kube) fn kill(&self) {
        let running = self.running.lock().take();
        if let Some(mut child) = running {
            // Both calls fail only if the process has already exited.
            let _ = child.kill();
            let _ = child.wait();
        }
    }

    pub(in crate::worlds::kube) fn launch(&self) -> std::io::Result<()> {
        let log = File::options().create(true).append(true).open(&self.log)?;
        let mut command = Command::new(&self.path);
        command.args(["run", "--namespace", &self.namespace]);
        command.env("KUBECONFIG", self.kubeconfig.path());
        let child = command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log).spawn()?;
        *self.running.lock() = Some(child);
        Ok(())
    }

    pub(in crate::worlds::kube) fn set_paused(&self, paused: bool) -> std::io::Result<()> {
        let running = self.running.lock();
        let Some(child) = &*running else { return Ok(()) };
        let signal = if paused { "-STOP" } else { "-CONT" };
        let status = Command::new("kill").args([signal, &child.id().to_string()]).status()?;
        if status.success() {
            return Ok(());
        }
        Err(std::io::Error::other(status.to_string()))
    }

    pub(super) fn describe_crash(&self) -> Option<String> {
        let mut running = self.running.lock();
        let status = running.as_mut()?.try_wait().ok()??;
        let log = self.log.display();
        Some(format!("the operator exited ({status}). See its log at {log}"))
    }
}
