//go:build outages && linux

package outages

import (
	"cmp"
	"context"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/internal/sys/process"
	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

// experiment is a row of TestOutages.
type experiment struct {
	*testbed
	fault     fault
	system    system
	libraries []string

	progress   []stream  // of the probe and all clients
	start, end time.Time // of the fault
	diagnosis  diagnosis
	notes      []string
}

// prepare starts the cluster and its clients, and waits until all of them work.
func (e *experiment) prepare(t *testing.T) {
	e.testbed = startTestbed(t, e.system, cmp.Or(e.fault.fileSystem, "ext4"))
	leader, coordinator := e.victim, e.victim
	switch e.fault.role {
	case leaderOnly:
		coordinator = e.bystander
	case coordinatorOnly:
		leader = e.bystander
	}
	e.createTopic(inputTopic, leader)
	e.createIdleGroups()
	if setting := e.fault.clientSetting; setting != "" {
		must(t, addClientSetting(setting))
	}
	e.startProbe(pace, valueBytes)
	e.progress = []stream{probeAcks}
	for _, library := range e.libraries {
		e.progress = append(e.progress, e.startClient(library, leader, coordinator)...)
	}
	e.events.awaitProgress(t, e.progress...)
	started()
	e.restoreLeaders()
	e.awaitRecovery()
	switch e.findController() {
	case e.bystander:
		e.controller, e.bystander = e.bystander, e.controller
	case e.victim:
		e.notes = append(e.notes, "the victim had become the controller")
	}
}

func (e *experiment) awaitRecovery() {
	e.t.Helper()
	e.awaitInSync()
	if e.system != kafka {
		e.awaitHealthy()
	}
	e.events.awaitProgress(e.t, e.progress...)
}

func (e *experiment) measure() {
	var verifier *process.Process
	if *withVerify {
		verifier = e.startVerify()
	}
	errorsBefore := len(e.events.list(probeErrors))
	e.holdFault()
	errorCount := len(e.events.list(probeErrors)) - errorsBefore
	lost := "unknown"
	defer func() { e.report(errorCount, lost) }() // the times are of use even if the recovery fails

	e.fault.heal(e.testbed)
	e.awaitRecovery()
	lost = e.checkRecords()
	if verifier != nil {
		if err := verifier.Wait(); err != nil {
			e.t.Fatalf("pawl verify: %v\n%s", err, verifier.Tail(4000))
		}
		fmt.Print(verifier.Tail(500))
		e.notes = append(e.notes, "verify passed")
	}
}

func (e *experiment) startVerify() *process.Process {
	model := "strict"
	if e.system == kafka {
		model = "kafka"
	}
	duration := *maxHold + e.fault.extraHold + 5*time.Second // covers the healing too
	p := spawn(e.t, "verify", e.pawl("verify", "--model", model, "--duration", duration.String(), "--rate", "50"))
	ctx, cancel := context.WithTimeout(e.t.Context(), testcluster.Timeout)
	defer cancel()
	_, err := p.AwaitLines(ctx, "inject faults now")
	must(e.t, err)
	return p
}

func (e *experiment) holdFault() {
	if e.fault.inject != nil {
		e.fault.inject(e.testbed)
	} else {
		for range *burners {
			defer spawn(e.t, "burner", exec.Command("sh", "-c", "while :; do :; done")).Kill()
		}
	}
	e.start = time.Now()
	fmt.Printf("%s from %s: the victim is %v, and the controller %v\n",
		e.fault, e.start.Format(time.StampMilli), e.victim, e.controller)
	ctx, cancel := context.WithCancel(e.t.Context())
	defer cancel()
	if e.system != kafka {
		go e.diagnosis.watch(ctx, e.testbed, e.start, e.fault.cause)
	}
	for time.Since(e.start) < *maxHold+e.fault.extraHold && !e.mayEndEarly() {
		time.Sleep(pace)
	}
	if *mustResume {
		e.events.awaitProgress(e.t, e.progress...)
	}
	e.end = time.Now()
}

func (e *experiment) mayEndEarly() bool {
	now := time.Now()
	held := now.Sub(e.start)
	if e.fault.inject == nil || *withVerify || held < max(*minHold, steadyPeriod) {
		return false
	}
	if e.system != kafka && !e.diagnosis.complete() && held < healthPatience {
		return false
	}
	return !slices.ContainsFunc(e.progress, func(s stream) bool {
		return e.events.longestOutage(s, now.Add(-steadyPeriod), now).length > steadyGap
	})
}

// checkRecords checks that every acknowledged record is in its topic, that each consumer has read the input, and that
// each relay has copied it exactly once. It returns the number of lost records as text.
func (e *experiment) checkRecords() string {
	input := e.events.keys(probeAcks)
	if lost := input.missingFrom(e.read(inputTopic)); lost > 0 {
		e.t.Errorf("%d acknowledged records of the probe are lost", lost)
		return fmt.Sprint(lost, " of the probe")
	}
	var counts []string
	for _, library := range e.libraries {
		pending := e.events.keys(stream{library, sent})
		var copies keyCounts
		e.await(func(context.Context) error {
			if n := pending.missingFrom(e.events.keys(stream{library, acked}, stream{library, failed})); n > 0 {
				return fmt.Errorf("the producer of %s has no result for %d records", library, n)
			}
			if n := input.missingFrom(e.events.keys(stream{library, consumed})); n > 0 {
				return fmt.Errorf("the consumer of %s has not read %d records", library, n)
			}
			copies = e.read(library + "-copy")
			if n := input.missingFrom(copies); n > 0 {
				return fmt.Errorf("the relay of %s has not copied %d records", library, n)
			}
			return nil
		})
		if n := copies.duplicates(); n > 0 {
			e.t.Errorf("the relay of %s has committed %d duplicates", library, n)
		}
		acknowledged := e.events.keys(stream{library, acked})
		if lost := acknowledged.missingFrom(e.read(library)); lost > 0 {
			e.t.Errorf("%d acknowledged records of %s are lost", lost, library)
			counts = append(counts, fmt.Sprint(lost, " of ", library))
		}
	}
	return cmp.Or(strings.Join(counts, ", "), "0")
}

func (e *experiment) report(probeErrorCount int, lost string) {
	longest := func(s stream) outage { return e.events.longestOutage(s, e.start, e.end) }
	c := costs{}
	for _, s := range e.progress {
		c.add(fmt.Sprintf("seconds in which %s %s nothing", s.client, s.step), longest(s).length.Seconds(), outageNoiseSeconds)
	}
	cells := []string{
		e.fault.name, string(e.system), fmt.Sprintf("%.0f", e.end.Sub(e.start).Seconds()),
		fmt.Sprintf("%v (%d)", longest(probeAcks), probeErrorCount),
	}
	var expired []string
	for _, library := range e.libraries {
		cells = append(cells, fmt.Sprintf("%v / %v / %v / %v", longest(stream{library, acked}),
			longest(stream{library, committed}), longest(stream{library, relayed}), longest(stream{library, inspected})))
		c.add("expired records of "+library, float64(len(e.events.list(stream{library, failed}))), 0)
		if len(e.events.list(stream{library, abandoned})) > 0 {
			e.notes = append(e.notes, "a call of "+library+"'s relay hung")
		}
		if n := len(e.events.list(stream{library, failed})); n > 0 {
			expired = append(expired, fmt.Sprint(n, " of ", library))
		}
	}
	c.report(e.t)
	var diagnosed string
	if e.system != kafka {
		diagnosed = fmt.Sprintf("%v / %v", &e.diagnosis.unclean, &e.diagnosis.named)
	}
	report(append(cells, cmp.Or(strings.Join(expired, ", "), "0"), lost, diagnosed, strings.Join(e.notes, "; "))...)
}
