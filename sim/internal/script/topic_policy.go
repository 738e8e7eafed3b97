package script

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
)

// tightenPolicies changes the topic policies and a topic at random. Exactly the changes that take a value further beyond
// its limit must be rejected.
func tightenPolicies(e *env) {
	e.boot(3, 1)
	e.create(topic, 1, 1, 2)
	e.configure(allBrokers, "min.insync.replicas", "1")
	type shape struct{ partitions, factor, minISR int }
	current, policy := shape{1, 2, 1}, shape{100, 1, 1}
	minISROwner := pick(e.rng, allBrokers, topic)
	attempt := func(req kmsg.Request, allowed bool) bool {
		e.request(e.anyNode(), req, errorIf(!allowed, kerr.PolicyViolation))
		return allowed
	}
	for range 40 {
		next := shape{current.partitions + e.rng.IntN(3), 1 + e.rng.IntN(3), 1 + e.rng.IntN(3)}
		partitionsComply, minISRComplies := next.partitions <= policy.partitions, next.minISR >= policy.minISR
		factorComplies := next.factor >= max(policy.factor, policy.minISR)
		minISR := new(fmt.Sprint(next.minISR))
		switch e.rng.IntN(5) {
		case 0:
			policy = next
			e.configure(allBrokers, "pawl.topic.policy.max.partitions", fmt.Sprint(policy.partitions))
			e.configure(allBrokers, "pawl.topic.policy.min.replication.factor", fmt.Sprint(policy.factor))
			e.configure(allBrokers, "pawl.topic.policy.min.insync.replicas", *minISR)
			if e.oneIn(4) {
				e.restart(1)
				e.settle()
			}
		case 1:
			attempt(&kmsg.CreateTopicsRequest{
				TimeoutMillis: timeoutMillis, ValidateOnly: true, Topics: []kmsg.CreateTopicsRequestTopic{{
					Topic: "new", NumPartitions: int32(next.partitions), ReplicationFactor: int16(next.factor),
					Configs: []kmsg.CreateTopicsRequestTopicConfig{{Name: "min.insync.replicas", Value: minISR}},
				}},
			}, partitionsComply && factorComplies && minISRComplies)
		case 2:
			req := kafka.GrowRequest(topic, int32(next.partitions), cluster.Millis(timeoutMillis))
			if next.partitions > current.partitions && attempt(req, partitionsComply) {
				current.partitions = next.partitions
			}
		case 3:
			req := kafka.SetConfigRequest(minISROwner.kind(), string(minISROwner), "min.insync.replicas", *minISR)
			if attempt(req, minISRComplies || next.minISR >= current.minISR) {
				current.minISR = next.minISR
			}
		case 4:
			if attempt(reassignment([]node{1, 2, 3}[:next.factor]...), factorComplies || next.factor >= current.factor) {
				current.factor = next.factor
				e.await("the reassignment ends", func() bool { return !e.partition().Reassigning() })
			}
		}
	}
}
