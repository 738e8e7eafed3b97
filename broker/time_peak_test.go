package broker

import (
	"testing"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/storage/record"
)

func TestTimePeakLastsAnHour(t *testing.T) {
	var peak timePeak
	for _, step := range []struct {
		at            time.Duration
		cluster, want record.Timestamp
	}{
		{0, 500, 500},
		{time.Minute, 900, 900},
		{2 * time.Minute, 100, 900},
		{time.Hour + time.Minute, 200, 900},
		{time.Hour + 2*time.Minute, 300, 300},
	} {
		if got := peak.observe(step.cluster, clock.Instant(0).Add(step.at)); got != step.want {
			t.Errorf("%+v: got %d", step, got)
		}
	}
}
