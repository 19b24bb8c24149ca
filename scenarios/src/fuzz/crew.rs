//! Processes that run a campaign.
//!
//! Owns: a number of workers, handing each the next task when it is done with one.
//! Always holds: every task that was handed out comes back as an outcome, also when its process hung
//! or died; when time is up, what has come in by then is still told.
//! Deliberately does not know: what a run does, and what becomes of outcomes.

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
    worker::{Answer, GLANCE, NoAnswer, Task, Worker},
};
use crate::report::Verdict;

/// What a crew is made of.
#[derive(Clone, Debug)]
pub struct Crew {
    /// Processes at the same time.
    pub jobs: u32,
    /// Arguments that make this program a [`Worker`].
    pub arguments: Vec<String>,
    /// Time on the wall after which a run is held to hang.
    pub limit: Duration,
}

impl Crew {
    /// Runs the tasks until `is_over`; `hear` is told of each outcome as it comes, and says whether
    /// to go on.
    ///
    /// # Errors
    /// When no process can be started.
    pub fn run(
        &self,
        tasks: impl Iterator<Item = Task> + Send,
        is_over: impl Fn() -> bool,
        mut hear: impl FnMut(Answer) -> bool,
    ) -> io::Result<()> {
        let (tasks, over) = (Mutex::new(tasks), AtomicBool::new(false));
        let (told, heard) = mpsc::channel();
        thread::scope(|scope| {
            let workers: Vec<_> = (0..self.jobs)
                .map(|_| {
                    let told = told.clone();
                    scope.spawn(|| self.work(&tasks, &over, told))
                })
                .collect();
            drop(told);
            let mut goes_on = true;
            while goes_on && !is_over() {
                match heard.recv_timeout(GLANCE) {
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

    fn work(
        &self,
        tasks: &Mutex<impl Iterator<Item = Task>>,
        over: &AtomicBool,
        told: mpsc::Sender<Answer>,
    ) -> io::Result<()> {
        let mut worker = None;
        while !over.load(Ordering::Relaxed) {
            let next = tasks.lock().next();
            let Some(task) = next else { break };
            let mut hired = match worker.take() {
                Some(worker) => worker,
                None => Worker::hire(&self.arguments)?,
            };
            let answer = hired.ask(&task, self.limit, || over.load(Ordering::Relaxed));
            if answer.is_ok() {
                worker = Some(hired);
            }
            let answer = match answer {
                Ok(answer) => answer,
                Err(NoAnswer::Unwanted) => break,
                Err(why) => without_answer(&task, &why.to_string()),
            };
            if told.send(answer).is_err() {
                break;
            }
        }
        Ok(())
    }
}

fn without_answer(task: &Task, why: &str) -> Answer {
    let attempt = Attempt {
        seed: task.seed,
        symptom: Symptom { verdict: Verdict::Crash.to_string(), what: why.to_owned() },
        reason: Some(why.to_owned()),
        cause: Cause::of_message(Verdict::Crash, why),
        lost: true,
        ..Attempt::default()
    };
    Answer { attempt, page: None, is_remembered: task.is_remembered, tag: task.tag, cpu_ms: 0 }
}
