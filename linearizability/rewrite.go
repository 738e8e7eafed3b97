package linearizability

import (
	"cmp"
	"slices"
	"sort"

	"github.com/pawlbroker/pawl/linearizability/anomaly"
	"github.com/pawlbroker/pawl/linearizability/history"
)

// rewrite reduces transactions, Options.Kafka and Options.DurableWeak to plain linearizability, so that both
// checkers apply unchanged. It does not modify h, and keeps the IDs.
func (v *Verdict) rewrite(h *history.History, opt Options) *history.History {
	transactional := slices.ContainsFunc(h.Operations, func(o history.Operation) bool { return o.Txn != 0 })
	if !transactional && !opt.Kafka && !opt.DurableWeak {
		return h
	}
	h = &history.History{Operations: slices.Clone(h.Operations), Final: h.Final}
	if opt.Kafka {
		relaxForKafka(h)
	}
	for i := range h.Operations {
		if o := &h.Operations[i]; opt.DurableWeak && o.Weak {
			o.Weak, o.Return = false, history.Never // it becomes visible only once it is replicated
		}
	}
	v.Findings = anomaly.Transactions(h)
	return h
}

func relaxForKafka(h *history.History) {
	byGroup := map[string][]*history.Operation{}
	var groups []string
	parts, order := groupByPartition(h)
	for _, p := range order {
		relaxLog(parts[p].log)
		for _, group := range parts[p].groups {
			if byGroup[group] == nil {
				groups = append(groups, group)
			}
			byGroup[group] = append(byGroup[group], parts[p].commits[group]...)
		}
	}
	for _, group := range groups {
		relaxGroup(byGroup[group])
	}
}

// allowStale lets a read take effect at any time before its return. What it returned must still have been true.
func allowStale(o *history.Operation) { o.Call = min(o.Call, 0) }

// leadership is what the responses under one leader epoch show about that leader.
type leadership struct {
	firstResponse history.Time
	// caughtUp is when its high watermark first covered an append of its own, and so all earlier epochs.
	caughtUp history.Time
	// lastAppend is the latest call of an append that its high watermark covered. It was still the leader then.
	lastAppend history.Time
}

// relaxLog accepts three kinds of response:
//
//   - A Fetch with records above its high watermark, which Kafka samples before it reads the log.
//   - A stale Fetch from a new leader that has not caught up. ListOffsets fails during that time (KIP-207).
//   - Any stale response from a leader that may have been replaced, since Kafka's leaders have no lease.
func relaxLog(ops []*history.Operation) {
	appendCalls := map[history.Offset]history.Time{} // by the offset after the batch
	var reads []*history.Operation
	for _, o := range ops {
		switch {
		case o.Outcome != history.OK:
		case o.Kind == history.Append && !o.Weak:
			appendCalls[o.Base+history.Offset(len(o.Values))] = o.Call
		case o.Kind == history.Read || o.Kind == history.ListEnd:
			if len(o.Records) > 0 && o.End != history.NoOffset {
				o.End = max(o.End, o.Next())
			}
			reads = append(reads, o)
		}
	}
	slices.SortStableFunc(reads, func(a, b *history.Operation) int { return cmp.Compare(a.Return, b.Return) })
	leaders := map[int32]*leadership{}
	lastEpoch := int32(-1)
	for _, o := range reads {
		l := leaders[o.Epoch]
		if l == nil {
			l = &leadership{firstResponse: o.Return, caughtUp: history.Never}
			leaders[o.Epoch], lastEpoch = l, max(lastEpoch, o.Epoch)
		}
		if call, ok := appendCalls[o.End]; ok && call > l.firstResponse {
			l.caughtUp, l.lastAppend = min(l.caughtUp, o.Return), max(l.lastAppend, call)
		}
	}
	for _, o := range reads {
		l := leaders[o.Epoch]
		isNew := o.Kind == history.Read && o.Epoch > 0 && o.Call < l.caughtUp
		mayBeReplaced := o.Epoch < lastEpoch && o.Return > l.lastAppend
		if isNew || mayBeReplaced {
			allowStale(o)
		}
	}
}

// relaxGroup accepts a stale offset from a coordinator that may have been replaced: it responded before another node
// did, and it does not acknowledge the group's next commit.
func relaxGroup(ops []*history.Operation) {
	ops = slices.DeleteFunc(ops, func(o *history.Operation) bool { return o.Outcome != history.OK })
	slices.SortStableFunc(ops, func(a, b *history.Operation) int { return cmp.Compare(a.Call, b.Call) })
	commits := slices.DeleteFunc(slices.Clone(ops), func(o *history.Operation) bool { return o.Kind != history.Commit })
	hasSuccessor := map[int32]bool{} // by node
	for i, o := range ops {
		if i > 0 && ops[i-1].Via != o.Via {
			hasSuccessor[ops[i-1].Via] = true
		}
		if o.Kind != history.FetchCommitted || !hasSuccessor[o.Via] {
			continue
		}
		next := sort.Search(len(commits), func(i int) bool { return commits[i].Call > o.Return })
		// Without a next commit, the last one shows the coordinator.
		if next = min(next, len(commits)-1); next >= 0 && commits[next].Via != o.Via {
			allowStale(o)
		}
	}
}
