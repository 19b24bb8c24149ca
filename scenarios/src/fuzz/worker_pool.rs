//! A pool of worker processes that runs the tasks of a fuzzing campaign.
//!
//! Invariants: a task whose worker hangs or dies is reported as a crash. When the campaign's time runs out, results
//! that have already arrived are still passed to the caller.

use std::{
    io,
    sync::{
        atomic::{AtomicBool, Ordering},
        mpsc::{self, RecvTimeoutError},
    },
    thread,
    time::Duration,
};

use parking_lot::Mutex;

use super::{
    FuzzRunResult,
    worker::{FuzzWorkerTask, POLL_INTERVAL, Worker, WorkerError, WorkerTaskResult},
};
use crate::report::Verdict;

#[derive(Clone, Debug)]
pub(crate) struct WorkerPool {
    pub jobs: u32,
    /// Command-line arguments that start this executable as a [`Worker`].
    pub arguments: Vec<String>,
    /// The wall-clock timeout after which a run counts as hung.
    pub limit: Duration,
}

impl WorkerPool {
    /// Runs `tasks` and passes each result to `on_result` as it arrives. Stops early when `should_stop` returns true or
    /// `on_result` returns false.
    ///
    /// # Errors
    ///
    /// Fails if a worker process cannot be spawned.
    pub(crate) fn run(
        &self,
        tasks: impl Iterator<Item = FuzzWorkerTask> + Send,
        should_stop: impl Fn() -> bool,
        mut on_result: impl FnMut(WorkerTaskResult) -> bool,
    ) -> io::Result<()> {
        let (tasks, over) = (Mutex::new(tasks), AtomicBool::new(false));
        let (sender, receiver) = mpsc::channel();
        thread::scope(|scope| {
            let spawn = |sender: mpsc::Sender<WorkerTaskResult>| {
                scope.spawn(|| self.run_worker_loop(&tasks, &over, sender))
            };
            let workers: Vec<_> = vec![sender; self.jobs as usize].into_iter().map(spawn).collect();
            let mut continues = true;
            while continues && !should_stop() {
                match receiver.recv_timeout(POLL_INTERVAL) {
                    Ok(answer) => continues = on_result(answer),
                    Err(RecvTimeoutError::Timeout) => {}
                    Err(RecvTimeoutError::Disconnected) => break,
                }
            }
            over.store(true, Ordering::Relaxed);
            let ended = workers.into_iter().try_for_each(|worker| {
                worker.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
            });
            while continues && let Ok(answer) = receiver.try_recv() {
                continues = on_result(answer);
            }
            ended
        })
    }

    fn run_worker_loop(
        &self,
        tasks: &Mutex<impl Iterator<Item = FuzzWorkerTask>>,
        is_stopped: &AtomicBool,
        sender: mpsc::Sender<WorkerTaskResult>,
    ) -> io::Result<()> {
        let mut worker = None;
        while !is_stopped.load(Ordering::Relaxed) {
            let next = tasks.lock().next();
            let Some(task) = next else { break };
            let mut running = worker.take().map_or_else(|| Worker::spawn(&self.arguments), Ok)?;
            let answer = running.run_task(&task, self.limit, || is_stopped.load(Ordering::Relaxed));
            if answer.is_ok() {
                worker = Some(running);
            }
            let answer = match answer {
                Ok(answer) => answer,
                Err(WorkerError::Unwanted) => break,
                Err(why) => result_for_crashed_worker(&task, &why.to_string()),
            };
            if sender.send(answer).is_err() {
                break;
            }
        }
        Ok(())
    }
}

fn result_for_crashed_worker(task: &FuzzWorkerTask, reason: &str) -> WorkerTaskResult {
    let crash = FuzzRunResult::from_message(task.seed, Verdict::Crash, reason);
    let attempt = FuzzRunResult { lost: true, ..crash };
    let FuzzWorkerTask { is_remembered, tag, .. } = *task;
    WorkerTaskResult { attempt, page: None, is_remembered, tag, cpu_ms: 0 }
}
