package link

import (
	"encoding/json"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/broker/backup/backupwire"
)

func TestVerificationOfCompactedTopicsFitsIntoACall(t *testing.T) {
	cursor := verifyCursor{Comparison: comparison{Unmatched: map[uint64]unmatched{}}}
	for i := range uint64(maxUnmatched) {
		cursor.Comparison.Unmatched[math.MaxUint64-i] = unmatched{Offset: backupwire.MaxOffset}
	}
	cursors := slices.Repeat([]verifyCursor{cursor}, verifyPartitions)
	n := cursorsInCall(cursors)
	if args, _ := json.Marshal(verifyArgs{Cursors: cursors[:n]}); n == 0 || len(args) > 1<<20 {
		t.Errorf("%d cursors have %d bytes", n, len(args))
	}
}

func TestAHugeBatchIsComparedInParts(t *testing.T) {
	log := parseLog("0:" + strings.Repeat("a,", maxDecodedRecords) + "a")
	c := comparison{To: maxDecodedRecords + 1}
	for _, want := range []int64{maxDecodedRecords, maxDecodedRecords + 1} {
		if err := c.advance(newRecordReader(log), newRecordReader(log), false); err != nil || c.Equal != want {
			t.Fatalf("%d records are equal, want %d: %v", c.Equal, want, err)
		}
	}
}
