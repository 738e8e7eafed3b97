// Package traffic runs franz-go producers and consumer groups against a test
// cluster and checks what they wrote and read. Each partition has one idempotent
// producer and a record is a function of its offset, so any lost, duplicated or
// reordered record is detected without keeping a history.
package traffic

import (
	"bytes"
	"fmt"
	"maps"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

// Topic describes a topic that only a Producer writes to.
type Topic struct {
	Name       string
	Partitions int
	ValueBytes int
	Cleanup    Cleanup
}

// Cleanup is what the cluster may remove from a topic. At most one field is set;
// the zero value keeps everything.
type Cleanup struct {
	Compact        bool
	RetentionBytes int64
	RetentionTime  time.Duration
}

// Create creates the topic with further key=value configs.
func (t Topic) Create(c *testcluster.Cluster, configs ...string) {
	policy := "retention.ms=-1"
	switch {
	case t.Cleanup.Compact:
		policy = "cleanup.policy=compact"
	case t.Cleanup.RetentionBytes > 0:
		policy = fmt.Sprint("retention.bytes=", t.Cleanup.RetentionBytes)
	case t.Cleanup.RetentionTime > 0:
		policy = fmt.Sprint("retention.ms=", t.Cleanup.RetentionTime.Milliseconds())
	}
	c.CreateTopic(t.Name, t.Partitions, append(configs, policy)...)
}

// keyAt returns the key of the record at an offset. The first keys are never
// written again, some are written once and deleted later, and the rest are
// overwritten continually, so the number of live keys is bounded.
func keyAt(offset int64) (key string, tombstone bool) {
	const coldKeys, hotKeys, period = 2, 3, 16
	switch {
	case offset < coldKeys:
		return fmt.Sprint("cold", offset), false
	// In each period of 16 offsets, one record writes a new temporary key, and a later one deletes the key
	// of the previous period.
	case offset%period == 5:
		return fmt.Sprint("temporary", offset/period+1), false
	case offset%period == 13:
		return fmt.Sprint("temporary", offset/period), true
	}
	return fmt.Sprint("hot", offset%hotKeys), false
}

// recordAt returns the record that belongs at an offset. Its value repeats the topic, partition and offset,
// up to about ValueBytes.
func (t Topic) recordAt(partition int32, offset int64) *kgo.Record {
	key, tombstone := keyAt(offset)
	r := &kgo.Record{Topic: t.Name, Partition: partition, Key: []byte(key)}
	if !tombstone {
		id := fmt.Appendf(nil, "%s/%d@%d ", t.Name, partition, offset)
		r.Value = bytes.Repeat(id, max(t.ValueBytes/len(id), 1))
	}
	return r
}

func (t Topic) checkRecord(r *kgo.Record) error {
	if want := t.recordAt(r.Partition, r.Offset); !bytes.Equal(r.Key, want.Key) || !bytes.Equal(r.Value, want.Value) {
		return fmt.Errorf("offset %d holds %q=%.40q, want %q=%.40q", r.Offset, r.Key, r.Value, want.Key, want.Value)
	}
	return nil
}

// checkLog returns an error unless log is what Cleanup may leave of the produced
// records, whose timestamps are given in Unix milliseconds by offset.
func (t Topic) checkLog(log testcluster.Log, produced []int64) error {
	if log.End != int64(len(produced)) {
		return fmt.Errorf("the log ends at %d, but %d records were acknowledged", log.End, len(produced))
	}
	for _, r := range log.Records {
		if err := t.checkRecord(r); err != nil {
			return err
		}
		if got := r.Timestamp.UnixMilli(); got != produced[r.Offset] {
			return fmt.Errorf("offset %d has timestamp %d, want %d", r.Offset, got, produced[r.Offset])
		}
	}
	if t.Cleanup.Compact {
		return checkLatestValues(log)
	}
	// Without compaction the log has no gaps, and only retention may remove records from its start.
	if int64(len(log.Records)) != log.End-log.Start {
		return fmt.Errorf("%d records in [%d, %d)", len(log.Records), log.Start, log.End)
	}
	if log.Start == 0 {
		return nil
	}
	// The deletion was allowed if at least RetentionBytes remain, or if the newest deleted record had
	// reached RetentionTime.
	cleanup := t.Cleanup
	age := log.ReadAt.Sub(time.UnixMilli(produced[log.Start-1]))
	allowedBySize := cleanup.RetentionBytes > 0 && log.Bytes >= cleanup.RetentionBytes
	allowedByTime := cleanup.RetentionTime > 0 && age >= cleanup.RetentionTime
	if allowedBySize || allowedByTime {
		return nil
	}
	return fmt.Errorf("offset %d was deleted early: it is %v old, %d bytes remain, and the policy is %+v", log.Start-1, age, log.Bytes, cleanup)
}

// checkLatestValues compares the state that a consumer restores from the log with
// the state that all produced records give.
func checkLatestValues(log testcluster.Log) error {
	apply := func(state map[string]int64, offset int64) {
		if key, tombstone := keyAt(offset); tombstone {
			delete(state, key)
		} else {
			state[key] = offset
		}
	}
	got, want := map[string]int64{}, map[string]int64{}
	for _, r := range log.Records {
		apply(got, r.Offset)
	}
	for offset := range log.End {
		apply(want, offset)
	}
	if !maps.Equal(got, want) {
		return fmt.Errorf("the latest offsets by key are %v, want %v", got, want)
	}
	return nil
}
