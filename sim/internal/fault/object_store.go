package fault

// This file has the faults of the object store. They disturb no node, so produce requests and fetches of local records
// must keep their usual latency meanwhile.

import (
	"time"

	"github.com/pawlbroker/pawl/internal/objstore"
	"github.com/pawlbroker/pawl/internal/objstore/simstore"
	"github.com/pawlbroker/pawl/sim/internal/faultspec"
	"github.com/pawlbroker/pawl/sim/kernel"
)

func init() {
	registerStoreFault("store-outage", storeOutage,
		"For up to 12 s every request to the object store times out, reaches an empty store, or is rejected as unavailable, throttled, denied or without a bucket")
	registerStoreFault("store-errors", storeErrors,
		"For up to 3 s some requests fail, are throttled or are slow, bodies break off or have a changed bit, and pages of listings are short or empty")
	registerStoreFault("store-late-write", storeLateWrites,
		"For up to 3 s some puts and deletes time out, and take effect before that or up to 2 s later")
}

// registerStoreFault registers a fault that half of the runs with an object store enable. It makes no partition
// unavailable, so it is unpaced: it does not wait for clients to make progress after earlier faults.
func registerStoreFault(name string, inject func(*occurrence), description string) {
	register(faultspec.Spec{Name: name, Description: description, OneIn: 2, IntervalsMillis: []int64{1500, 5000}, NeedsStore: true},
		kind{inject: inject, clusterWide: true, disturbs: noNode, unpaced: true})
}

func storeOutage(f *occurrence) {
	f.count()
	// With a nil error, requests time out.
	errs := []error{nil, nil, objstore.ErrUnavailable, objstore.ErrThrottled, objstore.ErrDenied, objstore.ErrNoBucket}
	faults := &f.cluster.Objects.Faults
	err := errs[f.rng.IntN(len(errs))]
	until := time.Duration(f.until(kernel.Skewed(f.rng, 100*time.Millisecond, 12*time.Second)))
	if kernel.Percent(f.rng, 25) {
		faults.EmptyUntil = until
	} else {
		faults.OutageErr, faults.OutageUntil = err, until
	}
}

func storeErrors(f *occurrence) {
	s := &f.cluster.Objects.Faults
	raiseStoreFaults(f, &s.FailPercent, &s.ThrottlePercent, &s.SlowPercent, &s.TruncatePercent, &s.FlipPercent, &s.ShortPagePercent)
}

func storeLateWrites(f *occurrence) {
	s := &f.cluster.Objects.Faults
	raiseStoreFaults(f, &s.LostResponsePercent, &s.LateWritePercent)
}

// raiseStoreFaults sets each of the given fault probabilities to a random value, and resets them to 0 after a while.
func raiseStoreFaults(f *occurrence, percents ...*int) {
	f.count()
	for _, p := range percents {
		*p = []int{0, 10, 40}[f.rng.IntN(3)]
	}
	f.undoAt(f.until(kernel.Between(f.rng, 100*time.Millisecond, 3*time.Second)), func() {
		for _, p := range percents {
			*p = 0
		}
	})
}

// healStore ends the faults of the object store, if there is one. Late writes still take effect.
func (in *Injector) healStore() {
	if store := in.cluster.Objects; store != nil {
		store.Faults = simstore.Faults{}
	}
}
