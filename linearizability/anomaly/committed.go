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
	c.buildClusters(ops)
	zones := c.zones()
	c.checkForward(zones)
	c.checkBackward(zones)
	return c.report.sorted()
}

// registerCheck is the state of one call of Committed. Its report collects the findings.
type registerCheck struct {
	report
	clusters []*commitCluster // the initial state, then one per commit in the order of ops
}

// commitCluster is a commit and the fetches that returned it.
type commitCluster struct {
	commit      *history.Operation // nil for the initial state, before any commit
	fetches     int                // number of fetches
	firstReturn history.Time       // f, the earliest return of the commit and its fetches
	firstOp     *history.Operation // the operation with that return; nil for the initial state
	lastCall    history.Time       // s, the latest call of the commit and its fetches
	lastOp      *history.Operation // the operation with that call; nil for an unread initial state
}

const minTime = history.Time(-1 << 63)

// buildClusters builds the clusters. The initial state counts as a commit of token 0 that returned before
// all operations. A commit that is not OK has no return time, so only its fetches bound f.
func (c *registerCheck) buildClusters(ops []*history.Operation) {
	initial := &commitCluster{firstReturn: minTime, lastCall: minTime}
	c.clusters = []*commitCluster{initial}
	byToken := map[history.Value]*commitCluster{0: initial}
	for _, o := range ops {
		if o.Kind != history.Commit {
			continue
		}
		cl := &commitCluster{commit: o, firstReturn: history.Never, firstOp: o, lastCall: o.Call, lastOp: o}
		if o.Outcome == history.OK {
			cl.firstReturn = o.Return
		}
		c.clusters = append(c.clusters, cl)
		byToken[o.Token] = cl
	}
	for _, o := range ops {
		if o.Kind == history.FetchCommitted && o.Outcome == history.OK {
			c.addFetch(o, byToken[o.Token])
		}
	}
}

// addFetch adds a fetch to its cluster, or reports it if it is wrong in any order. cl is nil
// if no commit has the fetched token.
func (c *registerCheck) addFetch(fetch *history.Operation, cl *commitCluster) {
	f := Finding{Operations: []int{fetch.ID}, Offsets: []history.Offset{fetch.Committed}, Values: []history.Value{fetch.Token}}
	switch {
	case cl == nil:
		f.Kind, f.Text = Unwritten, fmt.Sprintf("token %#x belongs to no commit", uint64(fetch.Token))
	case cl.commit == nil: // token 0: the fetch found no commit
		if fetch.Committed == history.NoOffset {
			cl.add(fetch)
			return
		}
		f.Kind, f.Text = CommitMismatch, fmt.Sprintf("offset %d without a commit's token", fetch.Committed)
	case cl.commit.Outcome == history.Failed:
		f.Kind, f.Operations = AbortedRead, append(f.Operations, cl.commit.ID)
		f.Text = fmt.Sprintf("token %#x belongs to a failed commit", uint64(fetch.Token))
	case cl.commit.Committed != fetch.Committed:
		f.Kind, f.Operations = CommitMismatch, append(f.Operations, cl.commit.ID)
		f.Offsets = append(f.Offsets, cl.commit.Committed)
		f.Text = fmt.Sprintf("offset %d with the token of the commit of %d", fetch.Committed, cl.commit.Committed)
	case fetch.Return < cl.commit.Call:
		f.Kind, f.Operations = FutureRead, append(f.Operations, cl.commit.ID)
		f.Text = fmt.Sprintf("fetch returned at %d, but the commit began at %d", fetch.Return, cl.commit.Call)
	default:
		cl.add(fetch)
		return
	}
	c.report.add(f)
}

func (cl *commitCluster) add(fetch *history.Operation) {
	cl.fetches++
	if fetch.Return < cl.firstReturn {
		cl.firstReturn, cl.firstOp = fetch.Return, fetch
	}
	if fetch.Call > cl.lastCall {
		cl.lastCall, cl.lastOp = fetch.Call, fetch
	}
}

// zones returns the initial state and the clusters whose commit is known to have taken effect,
// because it was acknowledged or fetched. It reuses the memory of c.clusters.
func (c *registerCheck) zones() []*commitCluster {
	return slices.DeleteFunc(c.clusters, func(cl *commitCluster) bool {
		return cl.commit != nil && cl.fetches == 0 && cl.commit.Outcome != history.OK
	})
}

func (cl *commitCluster) isForward() bool { return cl.firstReturn < cl.lastCall }

// endsWithFetch reports whether the last call in the cluster is a fetch.
func (cl *commitCluster) endsWithFetch() bool {
	return cl.lastOp != nil && cl.lastOp.Kind == history.FetchCommitted
}

// checkForward looks for forward zones that overlap.
func (c *registerCheck) checkForward(zones []*commitCluster) {
	var latest *commitCluster // of the zones begun so far, the one that ends last
	for _, zone := range sortedForward(zones) {
		if latest != nil && zone.firstReturn < latest.lastCall {
			c.reportConflict(latest, zone)
		}
		if latest == nil || zone.lastCall > latest.lastCall {
			latest = zone
		}
	}
}

// checkBackward looks for backward zones inside forward ones. checkForward reports
// overlapping forward zones, so each backward zone is compared only with the forward zone
// that began before it and ends last.
func (c *registerCheck) checkBackward(zones []*commitCluster) {
	forward := sortedForward(zones)
	backward := slices.DeleteFunc(slices.Clone(zones), (*commitCluster).isForward)
	slices.SortFunc(backward, func(a, b *commitCluster) int {
		return cmp.Or(cmp.Compare(a.lastCall, b.lastCall), cmp.Compare(a.firstReturn, b.firstReturn))
	})
	var latest *commitCluster
	next := 0
	for _, zone := range backward {
		// Of the forward zones that begin before this zone does, find the one that ends last. This zone is
		// inside it if it also ends first.
		for next < len(forward) && forward[next].firstReturn < zone.lastCall {
			if latest == nil || forward[next].lastCall > latest.lastCall {
				latest = forward[next]
			}
			next++
		}
		if latest != nil && zone.firstReturn < latest.lastCall {
			c.reportConflict(latest, zone)
		}
	}
}

func sortedForward(zones []*commitCluster) []*commitCluster {
	forward := slices.DeleteFunc(slices.Clone(zones), func(zone *commitCluster) bool { return !zone.isForward() })
	slices.SortFunc(forward, func(a, b *commitCluster) int {
		return cmp.Or(cmp.Compare(a.firstReturn, b.firstReturn), cmp.Compare(a.lastCall, b.lastCall))
	})
	return forward
}

// reportConflict reports two clusters that must each precede the other. Where possible, it describes this as a
// stale read: the last call in one cluster (older) is a fetch, and it came after the commit of the other
// cluster (newer) had taken effect. If neither cluster ends with a fetch, or newer is the initial state, the
// finding is a CommitOrder.
func (c *registerCheck) reportConflict(a, b *commitCluster) {
	older, newer := a, b
	if !a.endsWithFetch() {
		older, newer = b, a
	}
	f := Finding{Kind: CommitOrder, Text: "two commits must each come before the other"}
	if older.endsWithFetch() && newer.firstOp != nil {
		f.Kind = StaleRead
		f.Text = fmt.Sprintf("fetched %s at %d or later, though %s was in force by %d",
			describeCommit(older), older.lastCall, describeCommit(newer), newer.firstReturn)
	}
	for _, o := range []*history.Operation{older.lastOp, newer.firstOp, older.firstOp, newer.lastOp} {
		if o != nil && !slices.Contains(f.Operations, o.ID) {
			f.Operations = append(f.Operations, o.ID)
		}
	}
	for _, cl := range []*commitCluster{older, newer} {
		if cl.commit != nil {
			f.Offsets = append(f.Offsets, cl.commit.Committed)
			f.Values = append(f.Values, cl.commit.Token)
		}
	}
	c.report.add(f)
}

func describeCommit(cl *commitCluster) string {
	if cl.commit == nil {
		return "no commit"
	}
	return fmt.Sprintf("offset %d (token %#x)", cl.commit.Committed, uint64(cl.commit.Token))
}
