//! A pool of worker processes that runs the tasks of a fuzzing campaign.
//!
//! Invariants: a task whose worker hangs or dies is reported as a crash. Results that arrived before the time limit are
//! still delivered.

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
    Attempt, Symptom,
    cause::Cause,
    worker::{POLL_INTERVAL, Task, TaskResult, Worker, WorkerError},
};
use crate::report::Verdict;

/// Runs fuzzing tasks in parallel worker processes.
#[derive(Clone, Debug)]
pub struct WorkerPool {
    /// The number of concurrent worker processes.
    pub jobs: u32,
    /// Command-line arguments that start this executable as a [`Worker`].
    pub arguments: Vec<String>,
    /// The wall-clock timeout after which a run counts as hung.
    pub limit: Duration,
}

impl WorkerPool {
    /// Runs the tasks until `is_over` returns true. Calls `hear` with each result as it arrives, and stops if that
    /// returns false.
    ///
    /// # Errors
    ///
    /// Fails if a worker process cannot be spawned.
    pub fn run(
        &self,
        tasks: impl Iterator<Item = Task> + Send,
        is_over: impl Fn() -> bool,
        mut hear: impl FnMut(TaskResult) -> bool,
    ) -> io::Result<()> {
        let (tasks, over) = (Mutex::new(tasks), AtomicBool::new(false));
        let (told, heard) = mpsc::channel();
        thread::scope(|scope| {
            let workers: Vec<_> = (0..self.jobs)
                .map(|_| {
                    let told = told.clone();
                    scope.spawn(|| self.drive_worker(&tasks, &over, told))
                })
                .collect();
            drop(told);
            let mut goes_on = true;
            while goes_on && !is_over() {
                match heard.recv_timeout(POLL_INTERVAL) {
                    Ok(answer) => goes_on = hear(answer),
                    Err(RecvTimeoutError::Timeout) => {}
                    Err(RecvTimeoutError::Disconnected) => break,
                }
            }
            over.store(true, Ordering::Relaxed);
            let ended = workers.into_iter().try_for_each(|worker| {
                let end = worker.join();
                end.unwrap_or_else(|panic| std::panic::resume_unwind(panic))
            });
            while goes_on && let Ok(answer) = heard.try_recv() {
                goes_on = hear(answer);
            }
            ended
        })
    }

    fn drive_worker(
        &self,
        tasks: &Mutex<impl Iterator<Item = Task>>,
        over: &AtomicBool,
        told: mpsc::Sender<TaskResult>,
    ) -> io::Result<()> {
        let mut worker = None;
        while !over.load(Ordering::Relaxed) {
            let next = tasks.lock().next();
            let Some(task) = next else { break };
            let mut hired = match worker.take() {
                Some(worker) => worker,
                None => Worker::spawn(&self.arguments)?,
            };
            let answer = hired.run_task(&task, self.limit, || over.load(Ordering::Relaxed));
            if answer.is_ok() {
                worker = Some(hired);
            }
            let answer = match answer {
                Ok(answer) => answer,
                Err(WorkerError::Unwanted) => break,
                Err(why) => crash_result(&task, &why.to_string()),
            };
            if told.send(answer).is_err() {
                break;
            }
        }
        Ok(())
    }
}

fn crash_result(task: &Task, why: &str) -> TaskResult {
    let attempt = Attempt {
        seed: task.seed,
        symptom: Symptom { verdict: Verdict::Crash.to_string(), what: why.to_owned() },
        reason: Some(why.to_owned()),
        cause: Cause::from_message(Verdict::Crash, why),
        lost: true,
        ..Attempt::default()
    };
    TaskResult { attempt, page: None, is_remembered: task.is_remembered, tag: task.tag, cpu_ms: 0 }
}
