//! Runs tasks on parallel threads and delivers their results in task order, so that reports do not depend on `--jobs`.

use std::{collections::BTreeMap, sync::mpsc, thread};

use parking_lot::Mutex;

/// Runs `work` for every task on `jobs` threads and passes the results to `on_result` in task order. Stops at the first
/// error from `on_result`.
pub(super) fn run_parallel_ordered<T: Sync, R: Send, E>(
    tasks: &[T],
    jobs: u32,
    work: impl Fn(&T) -> R + Sync,
    mut on_result: impl FnMut(R) -> Result<(), E>,
) -> Result<(), E> {
    let left = Mutex::new(tasks.iter().enumerate());
    let (take, work) = (|| left.lock().next(), &work);
    thread::scope(|scope| {
        let (sender, receiver) = mpsc::channel();
        for sender in vec![sender; jobs as usize] {
            scope.spawn(move || {
                std::iter::from_fn(take)
                    .all(|(index, task)| sender.send((index, work(task))).is_ok())
            });
        }
        let (mut early, mut next) = (BTreeMap::new(), 0);
        for (index, outcome) in receiver {
            early.insert(index, outcome);
            while let Some(outcome) = early.remove(&next) {
                on_result(outcome)?;
                next += 1;
            }
        }
        Ok(())
    })
}
