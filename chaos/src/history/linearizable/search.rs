//! The search for a valid order of the operations on one key.
//!
//! This is the algorithm of Wing and Gong (1993) with the memoization of Lowe (2017), extended for optional operations
//! (those of unknown outcome). Leaving an optional operation unused never rules out an order. The search therefore
//! skips a state that it has already reached with a subset of the optional operations used now, and first tries the
//! orders that use fewer optional operations.

use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

use super::{model::KeyState, prepare::SearchProblem};
use crate::history::Operation;

pub(super) enum SearchOutcome<'a> {
    Linearizable,
    /// No valid order exists. The longest valid prefix ends before this operation.
    StuckAt(&'a Operation),
    OutOfBudget,
}

/// The state of the search after some of the operations have been linearized.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
struct SearchNode<'a> {
    /// How many required operations are already linearized or are listed in `ready`.
    admitted: usize,
    /// Indexes of the required operations that may come next.
    ready: Vec<usize>,
    state: KeyState<'a>,
}

/// For each `OptionalGroup`, by index, how many of its requests the partial linearization contains.
type UsedCountByGroup = BTreeMap<usize, usize>;

pub(super) fn find_linearization<'a>(
    problem: &SearchProblem<'a>,
    budget: usize,
) -> SearchOutcome<'a> {
    let start = SearchNode::default().admit_ready_operations(problem);
    let mut queue = VecDeque::from([(start, UsedCountByGroup::new())]);
    let mut visited: BTreeMap<SearchNode<'a>, Vec<UsedCountByGroup>> = BTreeMap::new();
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
        furthest = furthest.max((node.admitted - node.ready.len(), due));
        for index in node.ready.iter().rev() {
            if let Some(next) = node.after_required(problem, *index) {
                queue.push_front((next, used.clone()));
            }
        }
        queue.extend(node.after_optional(problem, &used, problem.required[due].deadline));
    }
    SearchOutcome::StuckAt(problem.required[furthest.1].operation)
}

fn is_multiset_subset(fewer: &UsedCountByGroup, more: &UsedCountByGroup) -> bool {
    fewer.iter().all(|(group, count)| more.get(group).is_some_and(|it| it >= count))
}

impl<'a> SearchNode<'a> {
    fn next_due_operation(&self, problem: &SearchProblem<'a>) -> Option<usize> {
        self.ready.iter().copied().min_by_key(|index| problem.required[*index].deadline)
    }

    /// Adds to `ready` each required operation that may come next, because it began before any ready one had to finish.
    fn admit_ready_operations(mut self, problem: &SearchProblem<'a>) -> Self {
        while let Some(next) = problem.required.get(self.admitted) {
            let deadline = self.next_due_operation(problem).map(|it| problem.required[it].deadline);
            if deadline.is_some_and(|deadline| next.operation.began > deadline) {
                break;
            }
            self.ready.push(self.admitted);
            self.admitted += 1;
        }
        self
    }

    /// Appends the required operation `index` to the linearization. Returns `None` if etcd could not give its response.
    fn after_required(&self, problem: &SearchProblem<'a>, index: usize) -> Option<Self> {
        let Operation { request, response, .. } = problem.required[index].operation;
        self.state.allows_response(request, response).then(|| {
            let ready = self.ready.iter().copied().filter(|it| *it != index).collect();
            Self { admitted: self.admitted, ready, state: self.state.after_request(request) }
                .admit_ready_operations(problem)
        })
    }

    /// Returns the nodes reached by applying one more request of unknown outcome. Only requests that were sent by `now`
    /// and that change the key's state are tried.
    fn after_optional(
        &self,
        problem: &SearchProblem<'a>,
        used: &UsedCountByGroup,
        now: Duration,
    ) -> Vec<(Self, UsedCountByGroup)> {
        let mut nodes = Vec::new();
        for (index, group) in problem.optional.iter().enumerate() {
            let count = used.get(&index).copied().unwrap_or(0);
            if group.calls.get(count).is_none_or(|call| *call > now) {
                continue;
            }
            let state = self.state.after_request(group.request);
            if state != self.state {
                let mut used = used.clone();
                used.insert(index, count + 1);
                let ready = self.ready.clone();
                nodes.push((Self { admitted: self.admitted, ready, state }, used));
            }
        }
        nodes
    }
}
