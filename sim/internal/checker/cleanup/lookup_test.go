package cleanup

import (
	"testing"

	"github.com/pawlbroker/pawl/storage/record"
)

// Apache Kafka 4.4 also returns the first record if none has a timestamp.
func TestMaxTimestampFindsARecordWithoutOne(t *testing.T) {
	var first, second Record
	first.Offset, first.Timestamp = 3, record.NoTimestamp
	second.Offset, second.Timestamp = 4, record.NoTimestamp
	if !first.isBetterThan(LookupResult{-1, -1}, MaxTimestamp) {
		t.Error("no result is as good as a record without a timestamp")
	}
	if second.isBetterThan(LookupResult{first.Offset, first.Timestamp}, MaxTimestamp) {
		t.Error("a later record is better than the first")
	}
}
