// Package delay checks that a simulated cluster delays no request and no commit unless a fault explains it. It runs
// during all phases of a run.
//
// Each wait involves some nodes, the links between them, and some partitions. A disturbance is anything that may slow
// one of those, such as a restart, a pause or a disk error. Each counts as quiet once it has had time to recover from
// its last disturbance. When all are quiet, the wait must end within a bound that follows from the run's network and
// disk delays. Faults elsewhere excuse nothing. In most runs the bound is far below the broker's timers, so a wait
// that only a timer ends is a violation. Commits have a stricter rule, in availability.go.
//
// The checker inspects the cluster at intervals (sample), and passes each wait that it finds to bound. That takes a
// time limit and a function, quietSince, that gives the instant from which all that the wait involves is quiet. That
// function may also call allow, for a longer wait that pawl's design needs. Such an allowance is a named exemption, so
// sweeps count its uses.
package delay

import (
	"fmt"
	"maps"
	"time"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/internal/exempt"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

const (
	// sampleInterval is the least time between two samples of the machines. Every second sample also looks for waits.
	sampleInterval = 10 * time.Millisecond
	// A scenario's outages pile up requests for minutes. More than backlogRequests on one node are checked only every
	// backlogSamples samples, and when they complete.
	backlogRequests, backlogSamples = 32, 40
	// idleSamples is the number of samples between two inspections of the logs while nothing happens to them.
	idleSamples = 10
)

type checker struct {
	cluster.NopObserver
	*cluster.Cluster
	disturbances
	requests requests
	leaders  []map[storage.LogID]*leadership // by machine

	heartbeatInterval time.Duration         // in simulated time on the slowest clock
	brokerConfig      metadata.BrokerConfig // the static settings

	nextSample  clock.Instant
	samples     int64
	logsActive  bool          // a log may have changed since inspectedAt
	inspectedAt clock.Instant // when the logs were last inspected
	waits       map[waitKey]*wait
}

// waitKey identifies a wait. check is the name of the check that fails if it lasts too long, and what describes it.
// The optional fields say where it is: on which node, and in which log.
type waitKey struct {
	check, what string
	node        metadata.NodeID
	log         storage.LogID
}

// wait is a leader's wait for its high watermark to reach a target. A new one then starts, for the records since.
type wait struct {
	since  clock.Instant
	target record.Offset
	sample int64 // the number of the latest sample that found it
}

// Attach adds the checker to a cluster that has not booted.
func Attach(c *cluster.Cluster) {
	k := &checker{Cluster: c, disturbances: newDisturbances(c), waits: map[waitKey]*wait{}}
	k.requests.pending = make([][]request, len(c.Machines))
	k.leaders = make([]map[storage.LogID]*leadership, len(c.Machines))
	c.Observers = append(c.Observers, k)
	c.Taps = append(c.Taps, k)
	c.OnApplied = append(c.OnApplied, k.applied, k.trackLeaders)
}

// Starting implements cluster.Observer.
func (c *checker) Starting(m *cluster.Machine, cfg *broker.Config) {
	c.brokerConfig = cfg.Broker
	c.heartbeatInterval = withDrift(cluster.Millis(cfg.Broker.Int("broker.heartbeat.interval.ms")))
	c.requests.pending[m.Index] = nil
	c.leaders[m.Index] = map[storage.LogID]*leadership{}
	c.machines[m.Index].movesLogs = false
	c.disturb(m)
}

// Stepping implements cluster.Tap. The cluster is inspected before an event, because that may be the timer which
// ends a needless wait.
func (c *checker) Stepping(m *cluster.Machine, ev broker.Event) {
	if now := c.Kernel.Now(); now >= c.nextSample {
		c.nextSample = now.Add(sampleInterval)
		c.sample()
	}
	switch ev := ev.(type) {
	case broker.JobDone:
		c.logsActive = true
	case broker.Request:
		c.logsActive = c.logsActive || ev.Produce != nil
		c.observeProgress(m, &ev)
		c.observeCorruptionReport(m, &ev)
		c.beginRequest(m, &ev)
	}
}

// sample inspects the cluster, and forgets the waits that it no longer finds.
func (c *checker) sample() {
	c.samples++
	c.sampleDisturbances()
	if c.samples%2 != 0 {
		return
	}
	if c.logsActive || len(c.waits) > 0 || c.samples%idleSamples == 0 {
		c.logsActive = false
		c.checkCommits()
		c.inspectedAt = c.now()
	}
	c.checkPendingRequests()
	maps.DeleteFunc(c.waits, func(_ waitKey, w *wait) bool { return w.sample != c.samples })
}

// roundTrip is the bound for one replicated write, including its time in queues.
func (c *checker) roundTrip() time.Duration {
	return 30*time.Millisecond + time.Duration(10*c.Config.NetMicros+10*c.Config.DiskMicros)*time.Microsecond
}

// withDrift returns the longest simulated time in which a node's clock advances by d.
func withDrift(d time.Duration) time.Duration { return d * 9 / 8 }

// bound reports a violation if a wait has exceeded the limit, counted from its start or from quietSince, whichever is
// later. It reports none once clocks have drifted further than the broker tolerates.
func (c *checker) bound(key waitKey, since clock.Instant, limit time.Duration, quietSince func() clock.Instant) {
	now := c.Kernel.Now()
	if now.Sub(since) <= limit {
		return
	}
	c.allowances = c.allowances[:0]
	quiet := quietSince()
	if now.Sub(quiet) <= limit {
		return
	}
	for _, a := range c.allowances {
		c.Exempt.Grant(a.name, exempt.Anywhere())
		if now.Sub(a.until) <= limit && c.Exempt.Excuses(exempt.Anywhere(), a.name) {
			return
		}
		quiet = max(quiet, a.until)
	}
	if !c.Exempt.ExcusesStale() {
		c.Check.Violate(key.check, "%s; %s for %v, of which %v without a disturbance, with a bound of %v",
			key.what, c.describe(key), now.Sub(since), now.Sub(max(since, quiet)), limit)
	}
}

func (c *checker) describe(key waitKey) string {
	subject := "pending"
	if topic, ok := c.Check.Newest().TopicByID(key.log.Topic); ok {
		subject = fmt.Sprintf("%s-%d", topic.Name, key.log.Partition)
	}
	return fmt.Sprintf("%s on node %d", subject, key.node)
}
