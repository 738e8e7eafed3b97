package model

import (
	"fmt"
	"slices"
	"sort"

	"github.com/anishathalye/porcupine"

	"github.com/pawlbroker/pawl/linearizability/history"
)

// This file checks that the creations, deletions and config changes of a topic are linearizable. Every CreateTopic and
// SetConfig writes a unique value, its token, to one topic config, and GetConfig reads it. The operations on one topic
// name form a Window, a part of the history that Porcupine can check on its own.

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

// topicModel returns the sequential model of one topic name.
func topicModel() porcupine.Model {
	return porcupine.Model{
		Init: func() any { return topicState(0) },
		Step: func(state, input, _ any) (bool, any) {
			current, op := state.(topicState), input.(topicOp)
			exists := current != 0
			if op.kind == history.GetConfig {
				return current == topicState(op.token), current
			}
			if op.acked && exists != op.existed {
				return false, current
			}
			switch {
			case op.kind == history.CreateTopic && !exists, op.kind == history.SetConfig && exists:
				return true, topicState(op.token)
			case op.kind == history.DeleteTopic:
				return true, topicState(0)
			}
			// CreateTopic of an existing topic and SetConfig of a missing one change nothing.
			return true, current
		},
		DescribeOperation: func(input, _ any) string {
			op := input.(topicOp)
			return fmt.Sprintf("%s %#x exists=%t", op.kind, uint64(op.token), op.existed)
		},
		DescribeState:             func(state any) string { return fmt.Sprintf("token %#x", uint64(state.(topicState))) },
		DescribeOperationMetadata: func(m any) string { return fmt.Sprint(m) },
	}
}

// Topic returns one window with all operations on one topic name. ops must be in order of
// completion. An operation of unknown outcome may take effect at any time after its call, or never.
//
// A GetConfig that one node serves from its local metadata may be stale, so its call time is moved
// back, which lets it take effect earlier. But a node's metadata only advances, so the read cannot
// take effect before an operation that the node had already answered. Its new call time is therefore
// the latest call time among those operations, some of which may have been moved back too.
func Topic(name string, ops []*history.Operation, limits Limits) *Window {
	w := &Window{Name: "topic " + name, Whole: true, model: topicModel(), maxSteps: limits.Steps}
	earliest := make([]history.Time, len(ops)) // earliest possible linearization point of each operation
	for i, o := range ops {
		earliest[i] = o.Call
		// A failed operation, and a read without a response, constrain nothing.
		if o.Outcome == history.Failed || o.Outcome == history.Unknown && o.Kind == history.GetConfig {
			continue
		}
		// o.There says that the topic existed before the operation.
		input := topicOp{id: o.ID, kind: o.Kind, token: o.Token, existed: o.There, acked: o.Outcome == history.OK}
		ret := o.Return
		if !input.acked {
			ret = history.Never
		}
		op := toPorcupine(o, input, ret)
		// o.Via is the node whose local metadata gave the response, or AsOfNow if the response cannot
		// be stale. If that node had answered nothing before, the read may reflect any earlier state.
		if input.acked && o.Kind == history.GetConfig && o.Via != history.AsOfNow {
			earliest[i] = 0
			for j, earlier := range ops[:i] {
				if earlier.Via == o.Via && earlier.Outcome == history.OK && earlier.Return < o.Call {
					earliest[i] = max(earliest[i], earliest[j])
				}
			}
			op.Call = int64(earliest[i])
		}
		w.history = append(w.history, op)
		w.IDs = append(w.IDs, o.ID)
	}
	return w
}

// FirstIllegalTopicOp returns the operation that makes a window from Topic illegal: the one whose
// response ends the shortest illegal prefix.
func FirstIllegalTopicOp(ops []*history.Operation, w *Window) *history.Operation {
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
	prefix := *w
	prefix.history = nil
	for _, o := range w.history {
		op := o.Input.(topicOp)
		switch {
		case o.Call > now, o.Return > now && op.kind == history.GetConfig:
			continue
		case o.Return > now:
			op.acked = false
			o.Input, o.Return = op, int64(history.Never)
		}
		prefix.history = append(prefix.history, o)
	}
	return &prefix
}
