package model

import (
	"github.com/pawlbroker/pawl/linearizability/history"
)

// This file keeps the released names of declarations that have been renamed.

// Deprecated: Use FirstIllegalTopicOp.
func Accused(ops []*history.Operation, w *Window) *history.Operation {
	return FirstIllegalTopicOp(ops, w)
}

// Deprecated: Use FirstIllegalFetch.
func AccusedFetch(ops []*history.Operation, w *Window) *history.Operation {
	return FirstIllegalFetch(ops, w)
}

// Deprecated: Use DeletableOffset.
func Forgotten(group string, p history.Partition, ops []*history.Operation, deletions []history.Time, limits Limits) *Window {
	return DeletableOffset(group, p, ops, deletions, limits)
}
