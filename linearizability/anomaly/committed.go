package anomaly

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/pawlbroker/pawl/linearizability/history"
)

// This file checks a group's committed offset in one partition, as a register that commits write and fetches
// read. Every commit carries a unique token, so each fetch shows which commit it read.
//
// A cluster is a commit together with the fetches that returned it. In a linearization, no other commit can
// come between the operations of a cluster. So the history is linearizable if and only if the clusters can be
// put in an order, and no fetch returned before its commit was called.
//
// Let f be the first return in a cluster, and s its last call. Cluster A must precede cluster B if f(A) <
// s(B), because an operation of A then ended before one of B began. The interval between f and s is the
// cluster's zone. The zone is forward if f < s: the commit must then be the current one throughout the zone.
// Otherwise it is backward, and the commit must be current at some instant of it.
//
// If the relation "must precede" has a cycle, it has one of length two. So it is enough to look for two
// clusters that must each precede the other. There are two such cases: forward zones that overlap, and a
// backward zone inside a forward one.

// Committed checks one group's offset in one partition. ops must be the operations of that
// group and partition, and every commit must have a unique, nonzero token. A commit of
// unknown outcome that no fetch returned is assumed not to have happened.
func Committed(group string, p history.Partition, ops []*history.Operation) []Finding {
	c := &registerCheck{report: report{partition: p, group: group}}
	c.gather(ops)
	zones := c.zones()
	c.checkForward(zones)
	c.checkBackward(zones)
	return c.report.sorted()
}

// registerCheck is the state of one call of Committed. Its report collects the findings.
type registerCheck struct {
	report
	clusters []*cluster // the initial state, then one per commit in the order of ops
}

// cluster is a commit and the fetches that returned it.
type cluster struct {
	write       *history.Operation // nil for the initial state, before any commit
	reads       int                // number of fetches
	firstReturn history.Time       // f, the earliest return of the commit and its fetches
	firstOp     *history.Operation // the operation with that return; nil for the initial state
	lastCall    history.Time       // s, the latest call of the commit and its fetches
	lastOp      *history.Operation // the operation with that call; nil for an unread initial state
}

const minTime = history.Time(-1 << 63)

// gather builds the clusters. The initial state counts as a commit of token 0 that returned before
// all operations. A commit that is not OK has no return time, so only its fetches bound f.
func (c *registerCheck) gather(ops []*history.Operation) {
	none := &cluster{firstReturn: minTime, lastCall: minTime}
	c.clusters = []*cluster{none}
	byToken := map[history.Value]*cluster{0: none}
	for _, o := range ops {
		if o.Kind != history.Commit {
			continue
		}
		k := &cluster{write: o, firstReturn: history.Never, firstOp: o, lastCall: o.Call, lastOp: o}
		if o.Outcome == history.OK {
			k.firstReturn = o.Return
		}
		c.clusters = append(c.clusters, k)
		byToken[o.Token] = k
	}
	for _, o := range ops {
		if o.Kind == history.FetchCommitted && o.Outcome == history.OK {
			c.addFetch(o, byToken[o.Token])
		}
	}
}

// addFetch adds a fetch to its cluster, or reports it if it is wrong in any order. k is nil
// if no commit has the fetched token.
func (c *registerCheck) addFetch(o *history.Operation, k *cluster) {
	f := Finding{Operations: []int{o.ID}, Offsets: []history.Offset{o.Committed}, Values: []history.Value{o.Token}}
	switch {
	case k == nil:
		f.Kind, f.Text = Unwritten, fmt.Sprintf("token %#x belongs to no commit", uint64(o.Token))
	case k.write == nil: // token 0: the fetch found no commit
		if o.Committed == history.NoOffset {
			k.add(o)
			return
		}
		f.Kind, f.Text = CommitMismatch, fmt.Sprintf("offset %d without a commit's token", o.Committed)
	case k.write.Outcome == history.Failed:
		f.Kind, f.Operations = AbortedRead, append(f.Operations, k.write.ID)
		f.Text = fmt.Sprintf("token %#x belongs to a failed commit", uint64(o.Token))
	case k.write.Committed != o.Committed:
		f.Kind, f.Operations = CommitMismatch, append(f.Operations, k.write.ID)
		f.Offsets = append(f.Offsets, k.write.Committed)
		f.Text = fmt.Sprintf("offset %d with the token of the commit of %d", o.Committed, k.write.Committed)
	case o.Return < k.write.Call:
		f.Kind, f.Operations = FutureRead, append(f.Operations, k.write.ID)
		f.Text = fmt.Sprintf("fetch returned at %d, but the commit began at %d", o.Return, k.write.Call)
	default:
		k.add(o)
		return
	}
	c.report.add(f)
}

func (k *cluster) add(o *history.Operation) {
	k.reads++
	if o.Return < k.firstReturn {
		k.firstReturn, k.firstOp = o.Return, o
	}
	if o.Call > k.lastCall {
		k.lastCall, k.lastOp = o.Call, o
	}
}

// zones returns the initial state and the clusters whose commit is known to have taken effect,
// because it was acknowledged or fetched. It reuses the memory of c.clusters.
func (c *registerCheck) zones() []*cluster {
	return slices.DeleteFunc(c.clusters, func(k *cluster) bool {
		return k.write != nil && k.reads == 0 && k.write.Outcome != history.OK
	})
}

func (k *cluster) forward() bool { return k.firstReturn < k.lastCall }

// checkForward looks for forward zones that overlap.
func (c *registerCheck) checkForward(zones []*cluster) {
	var open *cluster // of the zones begun so far, the one that ends last
	for _, k := range sortedForward(zones) {
		if open != nil && k.firstReturn < open.lastCall {
			c.conflict(open, k)
		}
		if open == nil || k.lastCall > open.lastCall {
			open = k
		}
	}
}

// checkBackward looks for backward zones inside forward ones. checkForward reports
// overlapping forward zones, so each backward zone is compared only with the forward zone
// that began before it and ends last.
func (c *registerCheck) checkBackward(zones []*cluster) {
	forward := sortedForward(zones)
	backward := slices.DeleteFunc(slices.Clone(zones), (*cluster).forward)
	slices.SortFunc(backward, func(a, b *cluster) int {
		return cmp.Or(cmp.Compare(a.lastCall, b.lastCall), cmp.Compare(a.firstReturn, b.firstReturn))
	})
	var open *cluster
	next := 0
	for _, k := range backward {
		// Of the forward zones that begin before k does, open is the one that ends last. k is
		// inside it if k also ends first.
		for next < len(forward) && forward[next].firstReturn < k.lastCall {
			if open == nil || forward[next].lastCall > open.lastCall {
				open = forward[next]
			}
			next++
		}
		if open != nil && k.firstReturn < open.lastCall {
			c.conflict(open, k)
		}
	}
}

func sortedForward(zones []*cluster) []*cluster {
	forward := slices.DeleteFunc(slices.Clone(zones), func(k *cluster) bool { return !k.forward() })
	slices.SortFunc(forward, func(a, b *cluster) int {
		return cmp.Or(cmp.Compare(a.firstReturn, b.firstReturn), cmp.Compare(a.lastCall, b.lastCall))
	})
	return forward
}

// conflict reports two clusters that must each precede the other. Where possible, it describes this as a
// stale read: the last call in one cluster (older) is a fetch, and it came after the commit of the other
// cluster (newer) had taken effect. If neither cluster ends with a fetch, or newer is the initial state, the
// finding is a CommitOrder.
func (c *registerCheck) conflict(a, b *cluster) {
	older := a
	if older.lastOp == nil || older.lastOp.Kind != history.FetchCommitted {
		older = b
	}
	newer := a
	if older == a {
		newer = b
	}
	f := Finding{Kind: CommitOrder, Text: "two commits must each come before the other"}
	if older.lastOp != nil && older.lastOp.Kind == history.FetchCommitted && newer.firstOp != nil {
		f.Kind = StaleRead
		f.Text = fmt.Sprintf("fetched %s at %d or later, though %s was in force by %d",
			describe(older), older.lastCall, describe(newer), newer.firstReturn)
	}
	for _, o := range []*history.Operation{older.lastOp, newer.firstOp, older.firstOp, newer.lastOp} {
		if o != nil && !slices.Contains(f.Operations, o.ID) {
			f.Operations = append(f.Operations, o.ID)
		}
	}
	for _, k := range []*cluster{older, newer} {
		if k.write != nil {
			f.Offsets = append(f.Offsets, k.write.Committed)
			f.Values = append(f.Values, k.write.Token)
		}
	}
	c.report.add(f)
}

func describe(k *cluster) string {
	if k.write == nil {
		return "no commit"
	}
	return fmt.Sprintf("offset %d (token %#x)", k.write.Committed, uint64(k.write.Token))
}
