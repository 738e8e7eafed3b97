//go:build outages && linux

package outages

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

// step is what happened to a record. A client prints a line "STEP PARTITION KEY" for each.
type step string

const (
	sent      step = "sent"      // the producer is about to send it
	acked     step = "acked"     // the producer has its acknowledgement
	failed    step = "failed"    // the producer has given up
	consumed  step = "consumed"  // the consumer has read it
	committed step = "committed" // the consumer has committed its offset
	relayed   step = "relayed"   // the relay has committed its copy
	inspected step = "inspected" // the admin client has listed and described; the key is arbitrary
	abandoned step = "abandoned" // the relay has given up on a call that does not return
)

// stream identifies the events of one client and step.
type stream struct {
	client string
	step   step
}

type event struct {
	at        time.Time
	partition int
	key       string
}

// recorder collects the events of a row. Any goroutine may use it.
type recorder struct {
	mu     sync.Mutex
	events map[stream][]event // in time order
}

func newRecorder() *recorder { return &recorder{events: map[stream][]event{}} }

func (r *recorder) add(s stream, partition int, key string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.events[s] = append(r.events[s], event{time.Now(), partition, key})
}

func (r *recorder) list(s stream) []event {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.events[s]
}

func (r *recorder) keys(streams ...stream) keyCounts {
	keys := keyCounts{}
	for _, s := range streams {
		for _, e := range r.list(s) {
			keys[e.key]++
		}
	}
	return keys
}

// outage is a time in which a partition had no event.
type outage struct {
	length  time.Duration
	ongoing bool // at the end of the period examined
}

func (o outage) String() string {
	if o.ongoing && o.length > steadyGap {
		return fmt.Sprintf(">%.0f", o.length.Seconds())
	}
	return seconds(o.length)
}

func seconds(d time.Duration) string { return fmt.Sprintf("%.1f", d.Seconds()) }

// longestOutage returns the longest outage of any partition between from and to.
func (r *recorder) longestOutage(s stream, from, to time.Time) (longest outage) {
	latest := slices.Repeat([]time.Time{from}, partitions)
	for _, e := range r.list(s) {
		if e.at.After(from) && e.at.Before(to) {
			longest.length = max(longest.length, e.at.Sub(latest[e.partition]))
			latest[e.partition] = e.at
		}
	}
	if open := to.Sub(slices.MinFunc(latest, time.Time.Compare)); open > longest.length {
		return outage{length: open, ongoing: true}
	}
	return longest
}

// awaitProgress waits for a new event in each partition of each stream.
func (r *recorder) awaitProgress(t *testing.T, streams ...stream) {
	t.Helper()
	from := time.Now()
	testcluster.Await(t, func() error {
		now := time.Now()
		for _, s := range streams {
			if r.longestOutage(s, from, now).length == now.Sub(from) {
				return fmt.Errorf("%s has %s nothing in some partition", s.client, s.step)
			}
		}
		return nil
	})
}

// keyCounts says how often each key occurs.
type keyCounts map[string]int

func (k keyCounts) missingFrom(other keyCounts) (n int) {
	for key := range k {
		if other[key] == 0 {
			n++
		}
	}
	return n
}

func (k keyCounts) duplicates() (n int) {
	for _, count := range k {
		n += count - 1
	}
	return n
}

func TestLongestOutage(t *testing.T) {
	r := newRecorder()
	for second := range int64(60) {
		for p := range partitions {
			if stalled := p == 1 && second > 10 && second < 40; !stalled {
				r.events[probeAcks] = append(r.events[probeAcks], event{at: time.Unix(second, 0), partition: p})
			}
		}
	}
	for _, c := range []struct {
		from, to int64
		want     string
	}{{0, 10, "1.0"}, {0, 60, "30.0"}, {0, 30, ">20"}, {15, 60, "25.0"}, {15, 30, ">15"}} {
		if got := r.longestOutage(probeAcks, time.Unix(c.from, 0), time.Unix(c.to, 0)); got.String() != c.want {
			t.Errorf("from %d to %d: got %v, want %s", c.from, c.to, got, c.want)
		}
	}
}
