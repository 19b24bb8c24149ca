package main

import (
	"fmt"
	"math/rand"
	"slices"
)

// withStaleRead returns a copy of the history in which one read returns an older state of its key.
// The copy can still be linearizable, for example if the read overlaps the write that it misses.
// The result is false if no read has an older state to return.
func withStaleRead(h history, random *rand.Rand) (history, bool) {
	for _, index := range random.Perm(len(h.operations)) {
		read := h.operations[index]
		if read.Op != "get" {
			continue
		}
		older := olderStates(h.operations, read)
		if len(older) == 0 {
			continue
		}
		// The two most recent states are the hardest to tell from a correct read.
		stale := older[len(older)-1-random.Intn(min(2, len(older)))]
		h.operations = slices.Clone(h.operations)
		h.operations[index].Found = stale
		h.injected = fmt.Sprintf("a stale read of %s at %d ns", read.Key, read.Call)
		return h, true
	}
	return h, false
}

// olderStates lists the states that the key had or may have had before the read, oldest first,
// except for the one that the read returned. A nil entry means that the key did not exist.
func olderStates(operations []operation, read operation) []*string {
	states := []*string{nil}
	for _, op := range operations {
		changesKey := op.Value != nil || op.Op == "delete" || op.Op == "revoke"
		mayHaveApplied := op.Outcome == "ok" || op.Outcome == "unknown"
		if op.Key == read.Key && op.Call <= read.Return && changesKey && mayHaveApplied {
			states = append(states, op.Value)
		}
	}
	return slices.DeleteFunc(states, func(state *string) bool { return sameValue(state, read.Found) })
}
