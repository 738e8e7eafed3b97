package model

import (
	"fmt"
	"sort"

	"github.com/anishathalye/porcupine"

	"github.com/pawlbroker/pawl/linearizability/history"
)

// This file prepares Porcupine's check of a group's committed offset in one partition. The model is a
// register that commits write and fetches read. Every commit carries a unique token, so a fetch shows exactly
// which commit it read.
//
// A long history is split into windows that are searched separately. The unit of splitting is a cluster: a
// commit together with the fetches that returned it. A fetch is legal only after its own commit, so a window
// that has the fetch must have that commit too. Leaving out other clusters cannot make a legal history
// illegal.

// register is a commit or a fetch of a committed offset. It is also the model's state, in
// which only token and offset are set.
type register struct {
	id       int  // history ID of the operation
	isCommit bool // false for a fetch
	token    history.Value
	offset   history.Offset
}

// committedModel is a register that holds the token of the last commit, 0 for
// none.
func committedModel() porcupine.Model {
	return porcupine.Model{
		Init: func() any { return register{offset: history.NoOffset} },
		Step: func(state, input, _ any) (bool, any) {
			current, op := state.(register), input.(register)
			if op.isCommit {
				return true, register{token: op.token, offset: op.offset}
			}
			return current.token == op.token && current.offset == op.offset, current
		},
		DescribeOperation: func(input, _ any) string {
			op := input.(register)
			if op.isCommit {
				return fmt.Sprintf("commit %d", op.offset)
			}
			return fmt.Sprintf("fetch %d", op.offset)
		},
		DescribeState:             func(state any) string { return fmt.Sprintf("committed %d", state.(register).offset) },
		DescribeOperationMetadata: func(m any) string { return fmt.Sprint(m) },
	}
}

// Committed returns the windows for the commits and fetches of one group in one partition. A commit of
// unknown outcome must have taken effect by the time that a fetch first returned it, so that becomes its
// return time. If no fetch returned it, it is assumed not to have happened.
func Committed(group string, p history.Partition, ops []*history.Operation, limits Limits) []*Window {
	firstFetched := make(map[history.Value]history.Time) // first return of a fetch, by token
	for _, o := range ops {
		if o.Kind == history.FetchCommitted && o.Outcome == history.OK {
			if at, ok := firstFetched[o.Token]; !ok || o.Return < at {
				firstFetched[o.Token] = o.Return
			}
		}
	}

	// clusterOf numbers the tokens from 1, in the call order of their commits. A lookup gives 0 for a
	// token without a commit.
	clusterOf := make(map[history.Value]int)
	var all []porcupine.Operation
	commits := make([]*history.Operation, 0, len(ops))
	for _, o := range ops {
		if o.Kind == history.Commit && o.Outcome != history.Failed {
			commits = append(commits, o)
		}
	}
	sort.SliceStable(commits, func(i, j int) bool { return commits[i].Call < commits[j].Call })
	for _, o := range commits {
		ret := o.Return
		if o.Outcome == history.Unknown {
			first, seen := firstFetched[o.Token]
			if !seen {
				continue
			}
			ret = max(o.Call, first)
		}
		clusterOf[o.Token] = len(clusterOf) + 1
		all = append(all, toPorcupine(o, register{id: o.ID, isCommit: true, token: o.Token, offset: o.Committed}, ret))
	}
	for _, o := range ops {
		if o.Kind == history.FetchCommitted && o.Outcome == history.OK {
			all = append(all, toPorcupine(o, register{id: o.ID, token: o.Token, offset: o.Committed}, o.Return))
		}
	}

	// Group the operations by cluster. The sort is stable and the commits were added first, so each commit
	// precedes its fetches.
	//
	// Fetches that match no commit have cluster 0 and come first. That suits a fetch that found no offset,
	// which is legal only before all commits. A fetch of an unknown token is illegal wherever it is put.
	sort.SliceStable(all, func(i, j int) bool {
		return clusterOf[all[i].Input.(register).token] < clusterOf[all[j].Input.(register).token]
	})
	return splitClusters(fmt.Sprintf("%s group %s", p, group), all, limits)
}

// splitClusters packs whole clusters into windows. all must be sorted by cluster, with each commit
// before its fetches. A cluster that is too large for one window is split into windows that each
// repeat its commit.
func splitClusters(name string, all []porcupine.Operation, limits Limits) []*Window {
	var windows []*Window
	var current []porcupine.Operation
	flush := func() {
		if len(current) > 0 {
			windows = append(windows, committedWindow(name, current, limits))
			current = nil
		}
	}
	for len(all) > 0 {
		// Take the next cluster, which ends before the next commit.
		n := 1
		for n < len(all) && !all[n].Input.(register).isCommit {
			n++
		}
		cluster := all[:n]
		all = all[n:]
		if len(current)+len(cluster) > limits.Operations {
			flush()
		}
		// A window needs room for the repeated commit and one fetch, or the loop would not advance.
		size := max(2, limits.Operations)
		for len(cluster) > size {
			windows = append(windows, committedWindow(name, cluster[:size], limits))
			rest := cluster[size:]
			if cluster[0].Input.(register).isCommit {
				rest = append([]porcupine.Operation{cluster[0]}, rest...)
			}
			cluster = rest
		}
		current = append(current, cluster...)
	}
	flush()
	if len(windows) == 1 {
		windows[0].Whole = windows[0].Left == 0 // Left counts the dropped operations
	}
	return windows
}

func committedWindow(name string, ops []porcupine.Operation, limits Limits) *Window {
	kept, dropped := limitClusterConcurrency(ops, limits.Concurrency)
	w := &Window{Name: name, Left: dropped, model: committedModel(), history: kept, maxSteps: limits.Steps}
	for _, o := range kept {
		w.IDs = append(w.IDs, o.Input.(register).id)
	}
	return w
}

// limitClusterConcurrency drops operations until at most limit overlap at any time. When it
// drops a commit, it also drops the fetches that returned it, which would otherwise look
// illegal.
func limitClusterConcurrency(ops []porcupine.Operation, limit int) (kept []porcupine.Operation, dropped int) {
	anyOperation := func(porcupine.Operation) bool { return true }
	limited, _ := limitConcurrency(ops, anyOperation, limit)
	keptTokens := map[history.Value]bool{0: true} // token 0, for no commit, needs no commit to be kept
	for _, o := range limited {
		if r := o.Input.(register); r.isCommit {
			keptTokens[r.token] = true
		}
	}
	written := make(map[history.Value]bool)
	for _, o := range ops {
		if r := o.Input.(register); r.isCommit {
			written[r.token] = true
		}
	}
	// A fetch of a token that no commit wrote is kept, because it is a real violation.
	for _, o := range limited {
		if t := o.Input.(register).token; keptTokens[t] || !written[t] {
			kept = append(kept, o)
		}
	}
	return kept, len(ops) - len(kept)
}
