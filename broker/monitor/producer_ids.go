package monitor

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/pawlbroker/pawl/broker/monitor/health"
	"github.com/pawlbroker/pawl/broker/monitor/telemetry"
	"github.com/pawlbroker/pawl/internal/advice"
)

func hasManyProducerIDs(v *view) bool {
	return v.Replicas.ProducerIDs > v.rule(health.ManyProducerIDs).Threshold
}

// manyProducerIDs reports a node whose replicas remember very many producers, and names the topic with the most.
func manyProducerIDs(v *view) []health.Problem {
	if !hasManyProducerIDs(v) || len(v.Topics) == 0 {
		return nil
	}
	top := slices.MaxFunc(v.Topics, func(a, b telemetry.Topic) int { return cmp.Compare(a.ProducerIDs, b.ProducerIDs) })
	p := localProblem(v, health.ManyProducerIDs,
		fmt.Sprintf("the topic has %d of the node's %d producer ids, counted once in each partition", top.ProducerIDs, v.Replicas.ProducerIDs),
		"each new idempotent producer takes memory until producer.id.expiration.ms has passed, as when an application creates one for every request", "")
	p = advised(p, advice.New("make the applications that write to this topic reuse their producers; `pawl cluster clients` lists those that are connected"))
	p.Topic = top.Name
	return []health.Problem{p}
}
