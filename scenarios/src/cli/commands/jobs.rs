//! Runs tasks on parallel threads and delivers their results in task order, so that reports do not depend on `--jobs`.

use std::{collections::BTreeMap, sync::mpsc, thread};

use parking_lot::Mutex;

/// Runs `work` for every task on `jobs` threads and passes the results to `hear` in task order. Stops early if `hear`
/// fails.
pub(super) fn run_parallel_ordered<T: Sync, R: Send, E>(
    tasks: &[T],
    jobs: u32,
    work: impl Fn(&T) -> R + Sync,
    mut hear: impl FnMut(R) -> Result<(), E>,
) -> Result<(), E> {
    let left = Mutex::new(tasks.iter().enumerate());
    let (take, work) = (|| left.lock().next(), &work);
    thread::scope(|scope| {
        let (told, heard) = mpsc::channel();
        for told in vec![told; jobs as usize] {
            scope.spawn(move || {
                std::iter::from_fn(take).all(|(index, task)| told.send((index, work(task))).is_ok())
            });
        }
        let (mut early, mut next) = (BTreeMap::new(), 0);
        for (index, outcome) in heard {
            early.insert(index, outcome);
            while let Some(outcome) = early.remove(&next) {
                hear(outcome)?;
                next += 1;
            }
        }
        Ok(())
    })
}
