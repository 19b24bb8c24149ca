package main

import (
	"math"
	"slices"
	"time"

	"github.com/anishathalye/porcupine"
)

// store is a sequential etcd with a single key. It follows the etcd API documentation, and uses
// none of the Rust checker's reductions: Porcupine sees every operation of unknown outcome.
type store struct {
	value *string
	// owner is the lease that the key is attached to, or 0.
	owner int64
	// leases is sorted, and never modified in place.
	leases []int64
}

// execute returns the next state, and the outcome and the previous value that etcd responds with.
func (s store) execute(op operation) (next store, outcome string, found *string) {
	position, granted := slices.BinarySearch(s.leases, op.Lease)
	switch op.Op {
	case "get":
		return s, "ok", s.value
	case "put":
		return store{op.Value, 0, s.leases}, "ok", nil
	case "swap":
		if op.Lease != 0 && !granted {
			return s, "lease_not_found", nil
		}
		return store{op.Value, op.Lease, s.leases}, "ok", s.value
	case "compare_and_swap":
		if !sameValue(op.Expected, s.value) {
			return s, "compare_failed", s.value
		}
		return store{op.Value, 0, s.leases}, "ok", s.value
	case "delete":
		return store{nil, 0, s.leases}, "ok", s.value
	case "grant":
		if granted {
			return s, "lease_exists", nil
		}
		s.leases = slices.Insert(slices.Clone(s.leases), position, op.Lease)
		return s, "ok", nil
	case "revoke":
		if !granted {
			return s, "lease_not_found", nil
		}
		s.leases = slices.Delete(slices.Clone(s.leases), position, position+1)
		if s.owner == op.Lease {
			s.value, s.owner = nil, 0
		}
		return s, "ok", nil
	}
	panic("unknown operation " + op.Op)
}

func sameValue(a, b *string) bool {
	return a == b || a != nil && b != nil && *a == *b
}

var etcdModel = porcupine.Model{
	Partition: partitionByKey,
	Init:      func() any { return store{} },
	Step: func(state, input, _ any) (bool, any) {
		op := input.(operation)
		next, outcome, found := state.(store).execute(op)
		return op.Outcome == "unknown" || op.Outcome == outcome && sameValue(op.Found, found), next
	},
	Equal: func(first, second any) bool {
		a, b := first.(store), second.(store)
		return sameValue(a.value, b.value) && a.owner == b.owner && slices.Equal(a.leases, b.leases)
	},
}

func partitionByKey(operations []porcupine.Operation) [][]porcupine.Operation {
	byKey := map[string][]porcupine.Operation{}
	for _, op := range operations {
		key := op.Input.(operation).Key
		byKey[key] = append(byKey[key], op)
	}
	var partitions [][]porcupine.Operation
	for _, partition := range byKey {
		partitions = append(partitions, partition)
	}
	return partitions
}

// checkWithPorcupine returns Porcupine's verdict on a history.
func checkWithPorcupine(h history) string {
	var operations []porcupine.Operation
	for _, op := range h.operations {
		returned := op.Return
		if op.Outcome == "unknown" {
			// Taking effect after all other operations is the same as never taking effect.
			returned = math.MaxInt64
		}
		operations = append(operations, porcupine.Operation{Input: op, Call: op.Call, Return: returned})
	}
	switch porcupine.CheckOperationsTimeout(etcdModel, operations, time.Minute) {
	case porcupine.Ok:
		return linearizable
	case porcupine.Illegal:
		return notLinearizable
	default:
		return undecided
	}
}
