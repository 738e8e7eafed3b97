package traffic

import (
	"slices"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

func TestCheckLog(t *testing.T) {
	const records = 32
	compact := Cleanup{Compact: true}
	for name, c := range map[string]struct {
		cleanup Cleanup
		start   int64
		removed []int64
		ok      bool
	}{
		"complete":             {ok: true},
		"hole":                 {removed: []int64{7}},
		"lost tail":            {removed: []int64{31}},
		"no retention":         {start: 1},
		"expired by size":      {cleanup: Cleanup{RetentionBytes: 22}, start: 10, ok: true},
		"early by size":        {cleanup: Cleanup{RetentionBytes: 23}, start: 10},
		"expired by time":      {cleanup: Cleanup{RetentionTime: 23 * time.Second}, start: 10, ok: true},
		"early by time":        {cleanup: Cleanup{RetentionTime: 24 * time.Second}, start: 10},
		"compacted":            {cleanup: compact, removed: []int64{2, 3, 5, 29}, ok: true},
		"latest value lost":    {cleanup: compact, removed: []int64{30}},
		"deleted key restored": {cleanup: compact, removed: []int64{29}},
	} {
		topic := Topic{Name: "t", Cleanup: c.cleanup}
		log := testcluster.Log{Start: c.start, ReadAt: time.Unix(records, 0)}
		var produced []int64
		for offset := range int64(records) { // one byte and one second each
			r := topic.recordAt(0, offset)
			r.Offset, r.Timestamp = offset, time.Unix(offset, 0)
			produced = append(produced, r.Timestamp.UnixMilli())
			if offset >= c.start && !slices.Contains(c.removed, offset) {
				log.Records, log.End, log.Bytes = append(log.Records, r), offset+1, log.Bytes+1
			}
		}
		if err := topic.checkLog(log, produced); (err == nil) != c.ok {
			t.Errorf("%s: got %v", name, err)
		}
	}
}
