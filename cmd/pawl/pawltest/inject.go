package pawltest

import (
	"context"
	"time"

	"github.com/pawlbroker/pawl/cmd/pawl/internal/compare"
)

// InjectFaults injects faults one at a time for the given duration, while the application runs in other
// goroutines, and then waits until the cluster is healthy. The seed fixes their order, times and durations.
//
// The names are crash, crash-after-commit, duplicate-delivery, failover, fencing, held-produce, lost-ack,
// partition, power-failure and rebalance. Without names, it injects all that the cluster allows: the crashes,
// fencing and held-produce need an Instance, and partition needs several nodes. The test fails if a named fault
// never finds a target. The cluster must be in memory and healthy.
func (c *Cluster) InjectFaults(duration time.Duration, names ...string) {
	c.t.Helper()
	c.requireMemory("InjectFaults")
	c.must(c.injector.Inject(context.Background(), duration, names))
}

// Explain describes the first record of each kind in d, with the requests that carried or committed it and the
// faults at that time. The records must have the same keys and values in both topics. outputTopic is empty if the
// output goes elsewhere. The cluster must be in memory.
func (c *Cluster) Explain(d Difference, inputTopic, outputTopic string) string {
	c.t.Helper()
	c.requireMemory("Explain")
	topics := compare.Topics{Input: c.read(inputTopic), Identify: compare.ByKeyAndValue}
	if outputTopic != "" {
		topics.Output = c.read(outputTopic)
	}
	text, _ := c.injector.Explain(topics.Problems(d))
	return text
}
