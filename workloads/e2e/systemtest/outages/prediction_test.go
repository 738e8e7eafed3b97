//go:build outages && linux

package outages

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/broker/monitor/health"
)

const (
	// window is the predictors' unit of time, which is a minute by default.
	window = 250 * time.Millisecond
	// baselineWindows pass before anything degrades.
	baselineWindows = 120
	// maxWindows limits the rest of a row.
	maxWindows = 480
)

var predictions = []health.Kind{
	health.DiskFilling, health.RetentionLoss, health.DiskDegrading, health.LinkDegrading,
	health.IOErrors, health.Restarts,
}

// decline is a fault of the victim that grows until writes fail or stall.
type decline struct {
	name    string
	warning health.Kind // empty for the control
	// worsen is called about once a second.
	worsen func(b *testbed, elapsed time.Duration)
	// freeBytes, unless 0, is the space that the victim's disk has before the first record.
	freeBytes int64
}

var declines = []decline{
	{name: "healthy"},
	{name: "filling-disk", warning: health.DiskFilling, freeBytes: diskBytes/10 + 64<<20}, // a tenth is the reserve
	{name: "slowing-link", warning: health.LinkDegrading, worsen: narrowLink},
}

// narrowLink halves the bandwidth towards the victim every 60 windows.
func narrowLink(b *testbed, elapsed time.Duration) {
	rate := fmt.Sprintf("%.0fkbit", 20_000/math.Exp2(float64(elapsed)/float64(60*window)))
	run(b.t, "tc", "qdisc", "replace", "dev", b.victim.String(), "root",
		"tbf", "rate", rate, "burst", "2k", "limit", "1m")
}

// TestPrediction checks that the predictors, at their default thresholds, warn of the victim before writes suffer, and
// that a healthy cluster gets no warning. It needs an idle machine, since a starved CPU looks like slow links.
func TestPrediction(t *testing.T) {
	tb := newTable(t, "fault", "windows", "warning", "windows ahead", "other warnings")
	for _, d := range declines {
		tb.row(d.name, func(t *testing.T) {
			b := startTestbed(t, "isr", "ext4",
				fmt.Sprint("pawl.monitor.interval.ms=", window.Milliseconds()),
				fmt.Sprint("pawl.predict.window.ms=", window.Milliseconds()))
			b.createTopic(inputTopic, b.victim)
			if d.freeBytes > 0 {
				b.disk(b.victim).leaveFree(t, d.freeBytes)
			}
			b.startProbe(50*time.Millisecond, 10_000)
			b.events.awaitProgress(t, probeAcks)
			started()
			d.observe(b)
		})
	}
}

func (d decline) observe(b *testbed) {
	start := time.Now()
	errorsBefore := len(b.events.list(probeErrors))
	firstSeen := map[string]time.Time{} // by the key of the alert
	for now := start; ; now = time.Now() {
		elapsed := now.Sub(start) - baselineWindows*window
		stalled := b.events.longestOutage(probeAcks, start, now).length > time.Second
		rejected := len(b.events.list(probeErrors)) > errorsBefore
		if d.warning != "" && (stalled || rejected) {
			break
		}
		if elapsed > maxWindows*window {
			if d.warning != "" {
				b.t.Error("the fault has not affected any write")
			}
			break
		}
		if d.worsen != nil && elapsed > 0 {
			d.worsen(b, elapsed)
		}
		for _, key := range b.firingPredictions() {
			firstSeen[key] = cmp.Or(firstSeen[key], time.Now())
		}
		time.Sleep(time.Second)
	}

	windowsSince := func(at time.Time) string { return fmt.Sprint(int(time.Since(at) / window)) }
	expected := fmt.Sprintf("%s/node %d", d.warning, b.victim)
	warnedAt, warned := firstSeen[expected]
	delete(firstSeen, expected)
	others := strings.Join(slices.Sorted(maps.Keys(firstSeen)), ", ")
	if warned {
		report(d.name, windowsSince(start), expected, windowsSince(warnedAt), others)
		return
	}
	report(d.name, windowsSince(start), "", "", others)
	if d.warning != "" {
		b.t.Errorf("writes failed or stalled without the warning %s", expected)
	} else if others != "" {
		b.t.Errorf("false alarms: %s", others)
	}
}

// firingPredictions returns the keys of their alerts.
func (b *testbed) firingPredictions() (keys []string) {
	output, err := b.pawl("cluster", "alerts", "--json").Output()
	must(b.t, err)
	var list struct{ Alerts []health.Alert }
	must(b.t, json.Unmarshal(output, &list))
	for _, a := range list.Alerts {
		if a.State == health.Firing && slices.Contains(predictions, a.Kind) {
			keys = append(keys, a.Key())
		}
	}
	return keys
}
