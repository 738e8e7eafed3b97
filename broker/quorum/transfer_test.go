package quorum

import (
	"io"
	"slices"
	"strings"
	"testing"
	"time"
)

// catchUp has a new learner restore a snapshot of ten chunks and a bit, and
// returns the chunks sent. The network loses those for which drop is true.
func catchUp(t *testing.T, chunks bool, drop func(w *world, sent int) bool) (sent int) {
	w := newWorld(t, 1, plan{voters: 1, others: 1, reliable: true, idle: true, chunks: chunks}, io.Discard)
	leader, learner := w.nodes[0], w.nodes[1]
	learner.cut = true
	w.advance(time.Second)
	w.propose(leader)
	w.advance(time.Second)
	state := strings.Repeat("x", 10*testChunkBytes)
	w.call(leader, func(q *Quorum, out *Output) {
		q.Compact(q.Applied(), []byte(`["`+state+`"]`), out)
	})
	w.advance(time.Second)
	w.filter = func(m Message) bool {
		if size := len(m.Marshal()); chunks && size > testChunkBytes+64 {
			t.Errorf("%v has %d bytes", m, size)
		}
		if m.control == nil || m.control.kind != msgChunk {
			return true
		}
		sent++
		return drop == nil || !drop(w, sent)
	}
	learner.cut = false
	w.advance(30 * time.Second)
	if !slices.Equal(learner.state, []string{state}) {
		t.Fatalf("snapshot not restored:\n%s", w.show())
	}
	if len(leader.q.transfers.outgoing) > 0 || learner.q.transfers.incoming.data != nil {
		t.Error("transfer not released")
	}
	return sent
}

func TestSnapshotChunks(t *testing.T) {
	if n := catchUp(t, false, nil); n != 0 {
		t.Errorf("%d chunks without a limit", n)
	}
	if n := catchUp(t, true, nil); n != 11 {
		t.Errorf("%d chunks, want 11", n)
	}
	if n := catchUp(t, true, func(_ *world, sent int) bool { return sent == 8 }); n != 13 {
		t.Errorf("%d chunks after one loss, want only the first and the lost one repeated", n)
	}
	catchUp(t, true, func(w *world, sent int) bool {
		if sent == 8 {
			w.after(0, func() { w.crash(w.nodes[1]) })
		}
		return false
	})
}
