package linearizability_test

import (
	"fmt"
	"reflect"
	"slices"
	"testing"

	"github.com/pawlbroker/pawl/linearizability"
	"github.com/pawlbroker/pawl/linearizability/anomaly"
	"github.com/pawlbroker/pawl/linearizability/history"
)

type steps = []history.Operation

// recordsAt returns records whose values are their offsets plus 100.
func recordsAt(offsets ...history.Offset) (records []history.Record) {
	for _, at := range offsets {
		records = append(records, history.Record{Offset: at, Value: history.Value(at + 100)})
	}
	return records
}

func appendAt(at history.Offset) history.Operation {
	return history.Operation{Kind: history.Append, Base: at, Values: []history.Value{history.Value(at + 100)}}
}

func readUnder(epoch int32, end history.Offset, offsets ...history.Offset) history.Operation {
	return history.Operation{Kind: history.Read, Epoch: epoch, End: end, Records: recordsAt(offsets...)}
}

func offsetVia(kind history.Kind, node int32, token history.Value) history.Operation {
	return history.Operation{Kind: kind, Group: testGroup, Via: node, Token: token, Committed: history.Offset(token) - 1}
}

// wantKinds checks a history in which the operations follow each other, and compares the kinds of its findings.
func wantKinds(t *testing.T, name string, opt linearizability.Options, ops steps, final history.Log, want string) {
	t.Helper()
	final.Partition = testPartition
	h := &history.History{Final: []history.Log{final}}
	for i, o := range ops {
		o.Partition, o.Call, o.Return = testPartition, history.Time(10*i+10), history.Time(10*i+15)
		h.Add(o)
	}
	before := slices.Clone(h.Operations)
	v := linearizability.Check(h, opt)
	if fmt.Sprint(anomaly.Kinds(v.Findings)) != "["+want+"]" || len(v.Disagreements)+len(v.Unjudged) > 0 {
		t.Errorf("%s: want [%s], got %v", name, want, v)
	}
	if !reflect.DeepEqual(before, h.Operations) {
		t.Errorf("%s: Check changed the history", name)
	}
}

// Each relaxation has a history that only it accepts, and similar ones that still fail.
func TestKafkaModel(t *testing.T) {
	a0, a1, a2 := appendAt(0), appendAt(1), appendAt(2)
	list := func(epoch int32, end history.Offset) history.Operation {
		return history.Operation{Kind: history.ListEnd, Epoch: epoch, End: end}
	}
	commit := func(node int32, token history.Value) history.Operation { return offsetVia(history.Commit, node, token) }
	fetch := func(node int32, token history.Value) history.Operation {
		return offsetVia(history.FetchCommitted, node, token)
	}
	for _, c := range []struct {
		name, strict, kafka string
		ops                 steps
	}{
		{"records above the high watermark", "read-past-end stale-read", "", steps{a0, a1, readUnder(0, 1, 0, 1), a2}},
		{"which are then lost", "lost-write read-past-end unwritten-value", "end-went-back lost-write unwritten-value", steps{a0, a1, a2, readUnder(0, 3, 0, 1, 2, 3)}},
		{"which are still stale", "read-past-end stale-read", "stale-read", steps{a0, a1, a2, readUnder(0, 1, 0, 1)}},

		{"stale fetch from a new leader", "stale-read", "", steps{a0, a1, readUnder(1, 1), a2}},
		{"from the first leader", "stale-read", "stale-read", steps{a0, a1, readUnder(0, 1), a2}},
		{"after it has caught up", "stale-read", "stale-read", steps{a0, list(1, 1), a1, list(1, 2), a2, readUnder(1, 2)}},
		{"stale ListOffsets from a new leader", "stale-read", "stale-read", steps{a0, a1, list(1, 1), a2}},
		{"new leader skips a record", "poll-skip", "poll-skip", steps{a0, a1, readUnder(1, 2, 1), a2}},

		{"replaced leader", "stale-read", "", steps{a0, a1, list(1, 2), list(0, 1), a2}},
		{"leader that commits afterwards", "stale-read", "stale-read", steps{a0, a1, list(0, 1), a2, list(0, 3), list(1, 3)}},
		{"replaced leader is ahead", "end-went-back", "end-went-back", steps{a0, a1, a2, list(0, 4), list(1, 3)}},

		{"replaced coordinator", "stale-read", "", steps{a0, a1, a2, commit(1, 1), commit(2, 2), fetch(1, 1), commit(2, 3)}},
		{"new coordinator loses a commit", "stale-read", "stale-read", steps{a0, a1, a2, commit(1, 1), commit(1, 2), fetch(2, 1), commit(2, 3)}},
		{"and takes no other", "stale-read", "stale-read", steps{a0, a1, a2, commit(1, 1), commit(1, 2), fetch(2, 1)}},
		{"replaced coordinator invents one", "unwritten-value", "unwritten-value", steps{a0, a1, a2, commit(1, 1), commit(2, 2), fetch(1, 9)}},
		{"returning coordinator loses one", "stale-read", "stale-read", steps{a0, a1, a2, commit(1, 1), commit(2, 2), fetch(1, 1), commit(1, 3)}},
	} {
		final, opt := history.Log{End: 3, Records: recordsAt(0, 1, 2)}, linearizability.DefaultOptions()
		wantKinds(t, c.name+" (strict)", opt, c.ops, final, c.strict)
		opt.Kafka = true
		wantKinds(t, c.name+" (kafka)", opt, c.ops, final, c.kafka)
	}
}

func TestDurableWeak(t *testing.T) {
	ops, opt := steps{appendAt(0), readUnder(0, 0)}, linearizability.DefaultOptions()
	ops[0].Weak = true
	wantKinds(t, "lost by default", opt, ops, history.Log{}, "")
	opt.DurableWeak = true
	wantKinds(t, "lost", opt, ops, history.Log{}, "unseen")
	wantKinds(t, "visible late", opt, ops, history.Log{End: 1, Records: recordsAt(0)}, "")
}

func TestTransactions(t *testing.T) {
	writes := steps{appendAt(0), appendAt(1), offsetVia(history.Commit, 1, 5)}
	for i := range writes {
		writes[i].Txn = 7
	}
	var (
		commit    = history.Operation{Kind: history.CommitTxn, Txn: 7}
		unknown   = history.Operation{Kind: history.CommitTxn, Txn: 7, Outcome: history.Unknown}
		abort     = history.Operation{Kind: history.AbortTxn, Txn: 7}
		fence     = history.Operation{Kind: history.InitProducer, Txn: 7}
		oldOffset = offsetVia(history.FetchCommitted, 1, 0)
		newOffset = offsetVia(history.FetchCommitted, 1, 5)
		both      = recordsAt(0, 1)
	)
	for _, c := range []struct {
		name, want string
		ops        steps
		final      []history.Record
	}{
		{"committed", "", steps{readUnder(0, 2), commit, readUnder(0, 3, 0, 1), newOffset}, both},
		{"aborted", "", steps{abort, oldOffset}, nil},
		{"unknown and committed", "", steps{unknown, newOffset}, both},
		{"fenced and aborted", "", steps{fence, unknown, oldOffset}, nil},
		{"lost", "lost-write", steps{commit}, nil},
		{"half of the records", "lost-write", steps{unknown}, recordsAt(0)},
		{"offset without records", "lost-write", steps{unknown, newOffset}, nil},
		{"records without offset", "stale-read", steps{unknown, oldOffset}, both},
		{"aborted records", "G1a", steps{abort}, both},
		{"abandoned records", "G1a", nil, both},
		{"aborted offset", "G1a", steps{abort, newOffset}, nil},
		{"open records", "dirty-read", steps{readUnder(0, 2, 0), commit}, both},
		{"open offset", "dirty-read", steps{newOffset, commit}, both},
		{"zombie", "fenced-commit", steps{fence, unknown}, both},
	} {
		opt := linearizability.DefaultOptions()
		for _, opt.Kafka = range []bool{false, true} {
			wantKinds(t, c.name, opt, slices.Concat(writes, c.ops), history.Log{End: 3, Records: c.final}, c.want)
		}
	}
}
