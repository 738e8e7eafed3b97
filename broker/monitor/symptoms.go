package monitor

// This file finds the partitions whose requests keep failing or waiting, whatever the reason. Each leader reports its
// symptoms, and the diagnosis adds a cause if it knows one. A busy partition has none, since it still commits.

import (
	"fmt"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/monitor/health"
	"github.com/pawlbroker/pawl/broker/monitor/telemetry"
)

// symptom describes a partition that its leader fails to serve.
type symptom struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Epoch     int32  `json:"epoch"` // the partition epoch
	// Either requests fail with Error, or writes wait and nothing has been committed for Seconds.
	Error   string `json:"error,omitempty"`
	Seconds int64  `json:"seconds,omitempty"`
	// Awaited are the followers in the ISR that lack the first uncommitted record.
	Awaited []metadata.NodeID `json:"awaited,omitempty"`
}

type commitPoint struct {
	topic         metadata.TopicID
	index         int32
	highWatermark int64
}

// symptomTracker remembers the first tick at which each waiting partition had its present high watermark.
type symptomTracker struct{ waitingSince map[commitPoint]clock.Instant }

// observe adds the symptoms of the partitions that this node leads to its report.
func (t *symptomTracker) observe(v *view, r *report) {
	before := t.waitingSince
	t.waitingSince = map[commitPoint]clock.Instant{}
	for i := range v.Partitions {
		p := &v.Partitions[i]
		since := v.now
		if p.Waiting {
			point := commitPoint{p.TopicID, p.Index, p.HighWatermark}
			if first, ok := before[point]; ok {
				since = first
			}
			t.waitingSince[point] = since
		}
		if v.now.Sub(since) < telemetry.MinOutage && p.Failure == "" {
			continue
		}
		state, ok := v.Image.Partition(p.TopicID, p.Index)
		switch {
		case !ok || len(state.ISR) < v.Image.EffectiveMinISR(state): // under-min-isr says the same
		case len(r.Symptoms) == maxReportedPerKind:
			r.Omitted++
		default:
			r.Symptoms = append(r.Symptoms, symptom{
				Topic: p.Topic, Partition: p.Index, Epoch: int32(state.Epoch), Awaited: awaitedFollowers(p),
				Error: truncateText(p.Failure, maxPathBytes), Seconds: int64(v.now.Sub(since) / time.Second),
			})
		}
	}
}

func awaitedFollowers(p *telemetry.Partition) (nodes []metadata.NodeID) {
	for _, f := range p.Followers {
		if uncommitted := p.LogEnd - p.HighWatermark; f.InSync && uncommitted > 0 && f.Lag >= uncommitted {
			nodes = append(nodes, f.Node)
		}
	}
	return nodes
}

// diagnoseSymptom adds the problem of a symptom, unless the leader or the ISR has changed since its report. d must
// already have the problems of the nodes.
func diagnoseSymptom(d *diagnosis, s symptom) {
	t, ok := d.Image.Topic(s.Topic)
	if !ok {
		return
	}
	p, ok := d.Image.Partition(t.ID, s.Partition)
	if !ok || int32(p.Epoch) > s.Epoch {
		return
	}
	problem := health.Problem{
		Kind: health.RequestsFailing, Resource: health.Resource{Topic: s.Topic, Partition: new(s.Partition)},
		Text:     fmt.Sprintf("writes wait on node %d, which has committed none for %d s", p.Leader, s.Seconds),
		Cause:    fmt.Sprintf("node %d knows no cause", p.Leader),
		NextStep: "check that node's log, disk and network", AffectsClients: !t.InTrash(),
	}
	if s.Error != "" {
		problem.Text = fmt.Sprintf("requests keep failing on node %d", p.Leader)
		problem.Cause = s.Error
	}
	var fault nodeFault
	for _, node := range slices.Concat([]metadata.NodeID{p.Leader}, p.ISR) {
		if fault.kind == "" {
			fault = replicaFault(d, replicaID{node, t.Name, p.Index}, p)
		}
	}
	if fault.kind != "" {
		d.blame(&problem, fault, p)
	} else if cause, next := explainStallingLoop(d.view, append([]metadata.NodeID{p.Leader}, s.Awaited...)...); cause != "" && s.Error == "" {
		problem = advised(problem, next)
		problem.Cause = cause
	} else if len(s.Awaited) > 0 {
		problem.Cause = fmt.Sprintf("node %d waits for its followers %s", p.Leader, formatNodes(s.Awaited))
		problem.NextStep = "check their disks, and the network between them and the leader"
		d.explainByConnection(&problem, s.Awaited, p.Leader)
	}
	kind := d.byKind[health.RequestsFailing]
	kind.cause = fault
	kind.hasUnreportedCause = kind.hasUnreportedCause || !d.explains(fault, health.RequestsFailing)
	d.add(problem)
}
