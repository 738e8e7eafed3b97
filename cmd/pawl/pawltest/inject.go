package pawltest

import (
	"context"
	"maps"
	"strings"
	"time"

	"github.com/pawlbroker/pawl/workloads/chaos/compare"
)

// InjectFaults injects faults one at a time for the given duration, while the application runs in other
// goroutines, and then waits until the cluster is healthy. The seed fixes their order, times and durations.
//
// The names are crash, crash-after-commit, duplicate-delivery, failover, fencing, graceful-restart, held-produce,
// leader-loss, lost-ack, outage, partition, power-failure, rebalance, rejected-produce and retriable-produce.
// Without names, it injects all that the cluster allows: the crashes and all aimed faults but rebalance need an
// Instance, partition needs two nodes, and leader-loss three. The outage, and the waits of aimed faults for the
// application, add to the duration.
// The test fails if a named fault never finds a target. The cluster must be in memory and healthy.
func (c *Cluster) InjectFaults(duration time.Duration, names ...string) {
	c.t.Helper()
	c.requireMemory("InjectFaults")
	c.must(c.injector.Inject(context.Background(), duration, names))
	if missed := c.injector.DescribeMissed(); missed != "" {
		c.t.Logf("pawltest: %s", missed)
	}
}

// MissedFaults returns the aimed faults that achieved nothing in the last InjectFaults, each with the reason. A test
// that passes says nothing about them. The cluster must be in memory.
func (c *Cluster) MissedFaults() map[string]string {
	c.t.Helper()
	c.requireMemory("MissedFaults")
	return maps.Clone(c.injector.Missed)
}

// Explain describes the earliest record of each kind in d, with the requests that carried or committed it, the faults
// and rebalances at that time, and the cause if those show it. It lists lost records that the application has not committed as unprocessed.
// The records must have the same keys and values in both topics. Each topic may be a list with commas, and
// outputTopic is empty if the output goes elsewhere. The cluster must be in memory.
func (c *Cluster) Explain(d Difference, inputTopic, outputTopic string) string {
	c.t.Helper()
	c.requireMemory("Explain")
	topics := compare.Topics{Identify: compare.ByKeyAndValue}
	for topic := range strings.SplitSeq(inputTopic, ",") {
		topics.Input = append(topics.Input, c.read(topic)...)
	}
	if outputTopic != "" {
		topics.OutputNames = strings.Split(outputTopic, ",")
	}
	for _, topic := range topics.OutputNames {
		topics.Output = append(topics.Output, c.read(topic)...)
	}
	isProcessed, err := c.injector.Processed()
	c.must(err)
	return c.injector.Explain(topics.Problems(d, isProcessed)).Text
}
