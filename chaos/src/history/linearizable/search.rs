//! Searches for a linearization of the operations on one key.
//!
//! This is the algorithm of Wing and Gong (1993) with the memoization of Lowe (2017). It is extended for unanswered
//! requests, which may or may not have taken effect.
//!
//! The search applies as few unanswered requests as possible, because an unused one can still be applied later. Suppose
//! that it reaches a state using the unanswered request A, and later reaches the same state using A and B. The second
//! visit offers nothing new, so it is skipped.

use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

use super::{model::KeyAndLeaseState, prepare::SearchInput};
use crate::history::Operation;

pub(super) enum SearchOutcome<'a> {
    Linearizable,
    /// The history is not linearizable. Holds the operation at which the search's best attempt got stuck.
    StuckAt(&'a Operation),
    OutOfBudget,
}

/// The state of the search after some of the operations have been linearized.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
struct SearchNode<'a> {
    /// The next operation to add to `ready`, as an index into `SearchInput::required`.
    next_to_admit: usize,
    /// The operations that may be linearized next, as indexes into `SearchInput::required`.
    ready: Vec<usize>,
    state: KeyAndLeaseState<'a>,
}

/// For each group of identical unanswered requests (by index): how many of them the search assumes took effect.
type AppliedRequestCounts = BTreeMap<usize, usize>;

pub(super) fn find_linearization<'a>(
    problem: &SearchInput<'a>,
    budget: usize,
) -> SearchOutcome<'a> {
    let start = SearchNode::default().add_linearization_candidates(problem);
    let mut queue = VecDeque::from([(start, AppliedRequestCounts::new())]);
    let mut visited: BTreeMap<SearchNode<'a>, Vec<AppliedRequestCounts>> = BTreeMap::new();
    let (mut steps, mut furthest) = (0, (0, 0));
    while let Some((node, used)) = queue.pop_front() {
        let Some(due) = node.next_due_operation(problem) else {
            return SearchOutcome::Linearizable;
        };
        let earlier = visited.entry(node.clone()).or_default();
        steps += 1 + earlier.len();
        if steps > budget {
            return SearchOutcome::OutOfBudget;
        }
        if earlier.iter().any(|fewer| is_multiset_subset(fewer, &used)) {
            continue;
        }
        earlier.push(used.clone());
        furthest = furthest.max((node.next_to_admit - node.ready.len(), due));
        for index in node.ready.iter().rev() {
            if let Some(next) = node.try_linearize_operation(problem, *index) {
                queue.push_front((next, used.clone()));
            }
        }
        let now = problem.required[due].deadline;
        queue.extend(node.successors_after_unanswered_request(problem, &used, now));
    }
    SearchOutcome::StuckAt(problem.required[furthest.1].operation)
}

fn is_multiset_subset(fewer: &AppliedRequestCounts, more: &AppliedRequestCounts) -> bool {
    fewer.iter().all(|(group, count)| more.get(group).is_some_and(|it| it >= count))
}

impl<'a> SearchNode<'a> {
    fn next_due_operation(&self, problem: &SearchInput<'a>) -> Option<usize> {
        self.ready.iter().copied().min_by_key(|index| problem.required[*index].deadline)
    }

    /// Extends `self.ready` with the operations that can come next in the linearization. This preserves real-time
    /// order: if operation A must have taken effect before B was sent, B is added only after A has been linearized.
    fn add_linearization_candidates(mut self, problem: &SearchInput<'a>) -> Self {
        while let Some(next) = problem.required.get(self.next_to_admit) {
            let deadline = self.next_due_operation(problem).map(|it| problem.required[it].deadline);
            if deadline.is_some_and(|deadline| next.operation.began > deadline) {
                break;
            }
            self.ready.push(self.next_to_admit);
            self.next_to_admit += 1;
        }
        self
    }

    /// Appends `problem.required[index]` to the linearization and returns the resulting search state. Returns `None` if
    /// etcd could not have sent the operation's recorded response at this point.
    fn try_linearize_operation(&self, problem: &SearchInput<'a>, index: usize) -> Option<Self> {
        let Operation { request, response, .. } = problem.required[index].operation;
        self.state.allows_response(request, response).then(|| {
            let ready = self.ready.iter().copied().filter(|it| *it != index).collect();
            let state = self.state.state_after_request(request);
            Self { ready, state, ..*self }.add_linearization_candidates(problem)
        })
    }

    /// Returns each search state that results if one more unanswered request takes effect. Skips requests that were
    /// sent after `now`, and those that would not change the key's state.
    fn successors_after_unanswered_request(
        &self,
        problem: &SearchInput<'a>,
        used: &AppliedRequestCounts,
        now: Duration,
    ) -> Vec<(Self, AppliedRequestCounts)> {
        let mut nodes = Vec::new();
        for (index, group) in problem.optional.iter().enumerate() {
            let count = used.get(&index).copied().unwrap_or(0);
            if group.calls.get(count).is_none_or(|call| *call > now) {
                continue;
            }
            let state = self.state.state_after_request(group.request);
            if state != self.state {
                let mut used = used.clone();
                used.insert(index, count + 1);
                let ready = self.ready.clone();
                nodes.push((Self { ready, state, ..*self }, used));
            }
        }
        nodes
    }
}
