package model

import (
	"fmt"
	"slices"
	"sort"

	"github.com/anishathalye/porcupine"

	"github.com/pawlbroker/pawl/linearizability/history"
)

// topicState is the config token of the topic with a given name, or 0 if there is no such
// topic.
type topicState history.Value

// topicOp is an operation on a topic.
type topicOp struct {
	id      int // history ID of the operation
	kind    history.Kind
	token   history.Value // the config value that was written, or that GetConfig returned
	existed bool          // according to the response, the topic existed before the operation
	acked   bool          // the outcome is OK, so existed is valid
}

// topicModel returns the model of one topic name. Every CreateTopic and SetConfig writes a
// unique value, its token, to one topic config, and GetConfig reads it.
func topicModel() porcupine.Model {
	return porcupine.Model{
		Init: func() any { return topicState(0) },
		Step: func(state, input, _ any) (bool, any) {
			now, c := state.(topicState), input.(topicOp)
			exists := now != 0
			if c.kind == history.GetConfig {
				return now == topicState(c.token), now
			}
			if c.acked && exists != c.existed {
				return false, now
			}
			switch {
			case c.kind == history.CreateTopic && !exists, c.kind == history.SetConfig && exists:
				return true, topicState(c.token)
			case c.kind == history.DeleteTopic:
				return true, topicState(0)
			}
			// CreateTopic of an existing topic and SetConfig of a missing one change nothing.
			return true, now
		},
		DescribeOperation: func(input, _ any) string {
			c := input.(topicOp)
			return fmt.Sprintf("%s %#x exists=%t", c.kind, uint64(c.token), c.existed)
		},
		DescribeState:             func(state any) string { return fmt.Sprintf("token %#x", uint64(state.(topicState))) },
		DescribeOperationMetadata: func(m any) string { return fmt.Sprint(m) },
	}
}

// Topic returns one window with all operations on one topic name. ops must be in order of
// completion. An operation of unknown outcome may take effect at any time after its call, or never.
//
// A GetConfig served from one node's metadata may be stale, but no staler than that node's earlier
// responses to any client, since its metadata only advances. The call time of such a read is
// therefore moved back to the latest call time, itself adjusted, of those earlier operations.
func Topic(name string, ops []*history.Operation, limits Limits) *Window {
	w := &Window{Name: "topic " + name, Whole: true, model: topicModel(), maxSteps: limits.Steps}
	since := make([]history.Time, len(ops)) // earliest possible linearization point of each operation
	for i, o := range ops {
		since[i] = o.Call
		// A failed operation, and a read without a response, constrain nothing.
		if o.Outcome == history.Failed || o.Outcome == history.Unknown && o.Kind == history.GetConfig {
			continue
		}
		c := topicOp{id: o.ID, kind: o.Kind, token: o.Token, existed: o.There, acked: o.Outcome == history.OK}
		ret := o.Return
		if !c.acked {
			ret = history.Never
		}
		op := operation(o, c, ret)
		// Unless Via is AsOfNow, the read was served from the local metadata of node o.Via. It
		// reflects at least the state behind each response that this node gave before the read was
		// called. Without such a response, it may reflect any earlier state.
		if c.acked && o.Kind == history.GetConfig && o.Via != history.AsOfNow {
			since[i] = 0
			for j, b := range ops[:i] {
				if b.Via == o.Via && b.Outcome == history.OK && b.Return < o.Call {
					since[i] = max(since[i], since[j])
				}
			}
			op.Call = int64(since[i])
		}
		w.history = append(w.history, op)
		w.IDs = append(w.IDs, o.ID)
	}
	return w
}

// Accused returns the operation that makes a window from Topic illegal: the one whose
// response ends the shortest illegal prefix.
func Accused(ops []*history.Operation, w *Window) *history.Operation {
	var acked []porcupine.Operation
	for _, o := range w.history {
		if o.Input.(topicOp).acked {
			acked = append(acked, o)
		}
	}
	sort.SliceStable(acked, func(i, j int) bool { return acked[i].Return < acked[j].Return })
	// Once a prefix is illegal, so is every longer one, which allows a binary search. If no prefix
	// is found illegal, the last operation is blamed.
	first := sort.Search(len(acked), func(n int) bool { return w.topicPrefix(acked[n].Return).Check() == Illegal })
	id := acked[min(first, len(acked)-1)].Input.(topicOp).id
	return ops[slices.IndexFunc(ops, func(o *history.Operation) bool { return o.ID == id })]
}

// topicPrefix returns a window from Topic as it was at an instant. Reads that were in
// progress are dropped, and the outcome of writes in progress is unknown.
func (w *Window) topicPrefix(now int64) *Window {
	past := *w
	past.history = nil
	for _, o := range w.history {
		c := o.Input.(topicOp)
		switch {
		case o.Call > now, o.Return > now && c.kind == history.GetConfig:
			continue
		case o.Return > now:
			c.acked = false
			o.Input, o.Return = c, int64(history.Never)
		}
		past.history = append(past.history, o)
	}
	return &past
}
