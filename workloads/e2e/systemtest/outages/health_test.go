//go:build outages && linux

package outages

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"sync/atomic"
	"time"

	"github.com/pawlbroker/pawl/broker/monitor/health"
)

type healthReport struct{ Problems, Notices []health.Problem }

func (b *testbed) health() (report healthReport, err error) {
	output, err := b.pawl("cluster", "health", "--json").Output()
	if json.Unmarshal(output, &report) != nil {
		return report, fmt.Errorf("pawl cluster health printed %q: %v", output, err)
	}
	return report, nil // the command fails whenever it reports a problem
}

func (b *testbed) awaitHealthy() {
	b.t.Helper()
	b.await(func(context.Context) error {
		report, err := b.health()
		if len(report.Problems) > 0 {
			return errors.New(describe(report.Problems[0]))
		}
		return err
	})
}

func describe(p health.Problem) string { return fmt.Sprintf("%s: %s: %s", p.Kind, p.Text, p.Cause) }

// milestone is the time from a fault to the first occurrence of something. Any goroutine may use it.
type milestone struct{ after atomic.Pointer[time.Duration] }

func (m *milestone) reach(start time.Time) { m.after.CompareAndSwap(nil, new(time.Since(start))) }
func (m *milestone) reached() bool         { return m.after.Load() != nil }

func (m *milestone) String() string {
	if !m.reached() {
		return "-"
	}
	return seconds(*m.after.Load())
}

// diagnosis says when pawl cluster health first returned a problem, and first named the cause.
type diagnosis struct{ unclean, named milestone }

func (d *diagnosis) complete() bool { return d.unclean.reached() && d.named.reached() }

// watch runs the command every second, until the diagnosis is complete or ctx ends. It prints each new finding.
func (d *diagnosis) watch(ctx context.Context, b *testbed, start time.Time, cause string) {
	pattern := regexp.MustCompile(cause)
	printed := map[string]bool{}
	for tick := time.Tick(time.Second); !d.complete(); {
		<-tick
		report, err := b.health()
		if ctx.Err() != nil {
			return
		}
		if err != nil {
			fmt.Println(err)
		}
		if len(report.Problems) > 0 {
			d.unclean.reach(start)
		}
		for _, p := range slices.Concat(report.Problems, report.Notices) {
			if cause != "" && pattern.MatchString(describe(p)) {
				d.named.reach(start)
			}
			if finding := string(p.Kind) + p.Cause; !printed[finding] {
				printed[finding] = true
				fmt.Printf("health after %s s: %s\n", seconds(time.Since(start)), describe(p))
			}
		}
	}
}
