package observer

import (
	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/telemetry"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/storage/job"
)

// sampleEvery is the number of a node's steps between two samples.
const sampleEvery = 256

// metrics compares each node's telemetry with the events that the simulator delivered.
type metrics struct {
	base
	processes map[int]*delivered // by machine
}

// delivered counts the events of one process.
type delivered struct {
	steps, requests, appends, appendBytes int64
}

func (c metrics) Starting(m *cluster.Machine, _ *broker.Config) { c.processes[m.Index] = &delivered{} }

func (c metrics) Stepped(m *cluster.Machine, ev broker.Event) {
	d := c.processes[m.Index]
	switch ev := ev.(type) {
	case broker.Request:
		d.requests++
	case broker.JobDone:
		if j, ok := ev.Job.(job.Append); ok && !ev.Early && ev.Err == nil {
			d.appends++
			for _, b := range j.Batches {
				d.appendBytes += int64(len(b))
			}
		}
	}
	if d.steps++; d.steps%max(sampleEvery, c.SweepEvery()) == 1 { // the first may find the node recovering
		c.compare(m, d)
	}
}

// compare checks a sample of a node's telemetry against the counts in d, and against itself. A check that
// a is at most b is written as equal(what, max(0, a-b), 0).
func (c metrics) compare(m *cluster.Machine, d *delivered) {
	equal := func(what string, got, want int64) {
		if got != want {
			c.Check.Violate("metrics are accurate", "%s reports %d %s, want %d", m.Name, got, what, want)
		}
	}
	s := m.Node.Sample(telemetry.Full)
	var requests, sizeBytes int64
	for _, r := range s.Requests {
		requests += r.Count
		equal("responses without a request", max(0, r.Latency.Count-r.Count), 0)
	}
	for _, t := range s.Topics {
		sizeBytes += t.SizeBytes
	}
	equal("requests", requests, d.requests)
	equal("appends", s.Disk.Appends.Count, d.appends)
	equal("appended bytes", s.Disk.AppendBytes, d.appendBytes)
	equal("bytes in topics", sizeBytes, s.Replicas.SizeBytes)
	if !m.Serving() {
		return
	}
	var leaders, underReplicated int64
	for p := range s.Image.PartitionsOf(s.Node) {
		if p.Leader == s.Node {
			if leaders++; len(p.ISR) < len(p.Replicas)-len(p.Adding) {
				underReplicated++
			}
		}
	}
	// A leader may learn of a change before its image does, so these are upper bounds.
	equal("excess leaders", max(0, int64(s.Replicas.Leaders)-leaders), 0)
	equal("excess under-replicated partitions", max(0, int64(s.Replicas.UnderReplicated)-underReplicated), 0)
}
