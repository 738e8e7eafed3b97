package cleanup

import (
	"testing"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/storage/record"
)

// commitTombstones returns a compacted log with one tombstone at each offset, and its batches.
func commitTombstones(t *testing.T, keys ...string) (l *Log, replica *Replica) {
	l, replica = New(func() (_, _ record.Timestamp) { return 1, 1 }), &Replica{}
	l.Unobserved = true // no horizon is needed
	for i, key := range keys {
		b := record.NewBuilder().Append(1, []byte(key), nil).Build(record.Options{})
		b.Assign(record.Offset(i), 0)
		if f := l.Append(b, 1, 1); f != nil {
			t.Fatal(f)
		}
		l.Commit(0, record.Offset(i))
		stored, f := l.Verify(b)
		if f != nil {
			t.Fatal(f)
		}
		replica.Batches = append(replica.Batches, stored)
	}
	l.BeginPass(metadata.TopicConfig{Compact: true})
	return l, replica
}

func TestLastTombstoneMustStay(t *testing.T) {
	l, _ := commitTombstones(t, "a", "b")
	if _, f := l.Verify(record.Gap(0, 1, 0)); f != nil {
		t.Errorf("the removal of the first tombstone: %v", f)
	}
	if _, f := l.Verify(record.Gap(1, 2, 0)); f == nil || f.Check != CheckLastRecord {
		t.Errorf("the removal of the last tombstone: %v", f)
	}
}

func TestOnlyTheLastTombstoneMayStay(t *testing.T) {
	if _, replica := commitTombstones(t, "a"); replica.PendingCompaction() != "" {
		t.Errorf("the last tombstone: %s", replica.PendingCompaction())
	}
	if _, replica := commitTombstones(t, "a", "b"); replica.PendingCompaction() == "" {
		t.Error("an earlier tombstone may stay too")
	}
}

func TestAuditOfACopyLeavesTheModelAlone(t *testing.T) {
	l, _ := commitTombstones(t, "a", "b")
	if f := l.AuditCopy(0, []record.Batch{record.Gap(0, 1, 0)}, 0); f != nil {
		t.Fatalf("the removal of the first tombstone: %v", f)
	}
	if l.committed[0].removed || l.Purged != 0 || len(l.verified) != 2 {
		t.Errorf("the model has noted the removal: %+v", l)
	}
	if f := l.AuditCopy(0, []record.Batch{record.Gap(0, 2, 0)}, 0); f == nil || f.Check != CheckLastRecord {
		t.Errorf("the removal of both tombstones: %v", f)
	}
}
