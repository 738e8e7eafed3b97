package cleaner

import (
	"testing"

	"github.com/pawlbroker/pawl/storage/record"
)

func TestTombstonesAndMarkersExpireExactlyAtTheirLimits(t *testing.T) {
	const offset, horizon = 5, 100
	filter := func(b record.Batch, change func(*Options)) record.Batch {
		opts := Options{Dirty: 9, Limit: 9, PurgeLimit: offset + 1, Tail: offset + 1, Now: horizon, Horizon: horizon, MaxBytes: 1 << 16, MaxBatchBytes: 1000}
		change(&opts)
		var c Cleaner
		c.Reset(opts)
		kept, err := c.Filter(b, false)
		if err != nil {
			t.Fatal(err)
		}
		return kept
	}
	for kind, b := range map[string]record.Batch{
		"tombstone": record.NewBuilder().Append(1, []byte("k"), nil).Build(record.Options{}),
		"marker":    record.NewMarker(1, 0, record.Marker{}, 1),
	} {
		b.Assign(offset, 0)
		dated := filter(b, func(*Options) {})
		for name, c := range map[string]struct {
			change          func(*Options)
			isKept, isDated bool
		}{
			"within all limits":          {func(*Options) {}, false, false},
			"at the purge limit":         {func(o *Options) { o.PurgeLimit-- }, true, true},
			"in the tail":                {func(o *Options) { o.Tail-- }, true, false},
			"before its horizon":         {func(o *Options) { o.Now-- }, true, true},
			"before the minimum horizon": {func(o *Options) { o.MinHorizon = horizon + 1 }, true, true},
		} {
			kept := filter(dated, c.change)
			if isKept := kept != nil; isKept != c.isKept {
				t.Errorf("a %s %s is kept: %t", kind, name, isKept)
			} else if isKept && kept.DeleteHorizon() != c.isDated {
				t.Errorf("a %s %s has a delete horizon: %t", kind, name, kept.DeleteHorizon())
			}
		}
	}
}
