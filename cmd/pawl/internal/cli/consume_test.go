package cli

import (
	"testing"
	"time"
)

func TestTimestampsThatOverflowNanoseconds(t *testing.T) {
	for _, millis := range []int64{-1, 0, 1_700_000_000_123, 1_700_000_000_123_456, -1 << 57, 1<<57 - 1} {
		if got := fixTimestampOverflow(time.Unix(0, millis*1e6)).UnixMilli(); got != millis {
			t.Errorf("got %d, want %d", got, millis)
		}
	}
}
