package observer

import (
	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/monitor/telemetry"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/storage/job"
)

// sampleEvery is the number of a node's steps between two samples.
const sampleEvery = 256

// metricsChecker compares each node's telemetry with the events that the simulator delivered.
type metricsChecker struct {
	base
	processes map[int]*eventCounts // by machine
}

// eventCounts counts the events of one process.
type eventCounts struct {
	steps, requests, appends, appendBytes int64
}

func (c metricsChecker) Starting(m *cluster.Machine, _ *broker.Config) {
	c.processes[m.Index] = &eventCounts{}
}

func (c metricsChecker) Stepped(m *cluster.Machine, ev broker.Event) {
	counts := c.processes[m.Index]
	switch ev := ev.(type) {
	case broker.Request:
		counts.requests++
	case broker.JobDone:
		// An early result is followed by the final one for the same append, so only the latter counts.
		if j, ok := ev.Job.(job.Append); ok && !ev.Unsynced && ev.Err == nil {
			counts.appends++
			for _, b := range j.Batches {
				counts.appendBytes += int64(len(b))
			}
		}
	}
	counts.steps++
	if counts.steps%max(sampleEvery, c.FullCheckInterval()) == 1 { // from step 1, to sample a recovering node too
		c.compare(m, counts)
	}
}

// compare checks a sample of a node's telemetry against the event counts, and against itself.
func (c metricsChecker) compare(m *cluster.Machine, counts *eventCounts) {
	equal := func(what string, got, want int64) {
		if got != want {
			c.Check.Violate("metrics are accurate", "%s reports %d %s, want %d", m.Name, got, what, want)
		}
	}
	atMost := func(what string, got, limit int64) { equal(what, max(0, got-limit), 0) }

	sample := m.Node.Sample(telemetry.Full)
	var requests, sizeBytes int64
	for _, r := range sample.Requests {
		requests += r.Count
		atMost("responses without a request", r.Latency.Count, r.Count)
	}
	for _, t := range sample.Topics {
		sizeBytes += t.SizeBytes
	}
	equal("requests", requests, counts.requests)
	equal("appends", sample.Disk.Appends.Count, counts.appends)
	equal("appended bytes", sample.Disk.AppendBytes, counts.appendBytes)
	equal("bytes in topics", sizeBytes, sample.Replicas.SizeBytes)
	if !m.Serving() {
		return
	}
	var leaders, underReplicated int64
	for p := range sample.Image.PartitionsOf(sample.Node) {
		if p.Leader == sample.Node {
			leaders++
			if len(p.ISR) < len(p.Replicas)-len(p.Adding) {
				underReplicated++
			}
		}
	}
	// A leader may learn of a change before its image does, so these are upper bounds.
	atMost("excess leaders", int64(sample.Replicas.Leaders), leaders)
	atMost("excess under-replicated partitions", int64(sample.Replicas.UnderReplicated), underReplicated)
}
