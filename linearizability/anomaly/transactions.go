package anomaly

import (
	"fmt"

	"github.com/pawlbroker/pawl/linearizability/history"
)

// transaction is what a history shows of one transaction.
type transaction struct {
	writes []*history.Operation // its appends and offset commits
	commit *history.Operation   // nil if no commit can have taken effect
	fence  *history.Operation   // the successful InitProducer of a successor, or nil
	// visible is set if a response or a final log has one of the writes. firstRead is the earliest such response.
	visible   bool
	firstRead *history.Operation
}

// writeKey identifies a record or, with a group, an offset commit.
type writeKey struct {
	partition history.Partition
	group     string
	value     history.Value
}

// Transactions reports dirty reads and commits of fenced producers, and changes the outcome of each write of an
// uncommitted transaction to Failed. A transaction of unknown outcome has committed if any of its writes is
// visible. Log and Committed then check atomicity, since they require all other acknowledged writes to be
// present, and failed ones to be absent.
func Transactions(h *history.History) (findings []Finding) {
	count := map[Kind]int{}
	report := func(kind Kind, at *history.Operation, text string, first, second *history.Operation) {
		if count[kind]++; count[kind] <= PerKind {
			findings = append(findings, Finding{Kind: kind, Partition: at.Partition, Group: at.Group,
				Operations: []int{first.ID, second.ID}, Text: fmt.Sprintf("transaction %#x %s", uint64(second.Txn), text)})
		}
	}
	all, writers := collectTransactions(h)
	markVisible(h, writers)
	for _, t := range all {
		switch {
		case len(t.writes) == 0:
		case t.commit == nil || t.commit.Outcome == history.Unknown && !t.visible:
			for _, o := range t.writes {
				o.Outcome = history.Failed
			}
		case t.fence != nil && t.fence.Return < t.commit.Call:
			report(FencedCommit, t.writes[0], "committed after its producer was fenced", t.commit, t.fence)
		case t.firstRead != nil && t.firstRead.Return < t.commit.Call:
			report(DirtyRead, t.firstRead, "was visible before its commit was called", t.firstRead, t.commit)
		}
	}
	return findings
}

func collectTransactions(h *history.History) (all []*transaction, writers map[writeKey]*transaction) {
	byID := map[history.Value]*transaction{}
	writers = map[writeKey]*transaction{}
	for i := range h.Operations {
		o := &h.Operations[i]
		if o.Txn == 0 || o.Outcome == history.Failed {
			continue
		}
		t := byID[o.Txn]
		if t == nil {
			t = new(transaction)
			byID[o.Txn], all = t, append(all, t)
		}
		switch o.Kind {
		case history.Append:
			t.writes = append(t.writes, o)
			for _, v := range o.Values {
				writers[writeKey{o.Partition, "", v}] = t
			}
		case history.Commit:
			t.writes = append(t.writes, o)
			writers[writeKey{o.Partition, o.Group, o.Token}] = t
		case history.CommitTxn:
			t.commit = o
		case history.InitProducer:
			if o.Outcome == history.OK {
				t.fence = o
			}
		}
	}
	return all, writers
}

func markVisible(h *history.History, writers map[writeKey]*transaction) {
	mark := func(key writeKey, reader *history.Operation) {
		if t := writers[key]; t != nil {
			t.visible = true
			if reader != nil && (t.firstRead == nil || reader.Return < t.firstRead.Return) {
				t.firstRead = reader
			}
		}
	}
	for i := range h.Operations {
		o := &h.Operations[i]
		if o.Kind == history.FetchCommitted {
			mark(writeKey{o.Partition, o.Group, o.Token}, o)
		}
		for _, r := range o.Records {
			mark(writeKey{o.Partition, "", r.Value}, o)
		}
	}
	for _, log := range h.Final {
		for _, r := range log.Records {
			mark(writeKey{log.Partition, "", r.Value}, nil)
		}
	}
}
