package controller

import (
	"cmp"
	"fmt"
	"math"

	"github.com/pawlbroker/pawl/broker/metadata"
)

// Topic policies replace Kafka's CreateTopicPolicy and AlterConfigPolicy. They reject only a change that takes a value
// beyond its limit, or further beyond it, so a topic that predates a policy can still be changed, moved and undeleted.
// Internal topics are exempt, since groups and transactions could not start without them.

const (
	maxPartitionsPolicy = "pawl.topic.policy.max.partitions"
	minISRPolicy        = "pawl.topic.policy.min.insync.replicas"
	minFactorPolicy     = "pawl.topic.policy.min.replication.factor"
)

func policyError(t *metadata.Topic, property string, value int, rule string, limit int64) error {
	return fmt.Errorf("%w: the %s of topic %s would be %d, but %s is %d",
		metadata.ErrPolicyViolation, property, t.Name, value, rule, limit)
}

func (d *draft) checkNewTopicPolicy(t *metadata.Topic, partitions, factor int) error {
	return cmp.Or(
		d.checkPartitionPolicy(t, partitions),
		d.checkFactorPolicy(t, math.MaxInt, factor),
		d.checkMinISRPolicy(t, math.MaxInt, d.image.MinISRFor(t.Configs, factor)),
	)
}

func (d *draft) checkPartitionPolicy(t *metadata.Topic, partitions int) error {
	if limit := d.brokerConfig().Int(maxPartitionsPolicy); int64(partitions) > limit && !metadata.IsInternal(t.Name) {
		return policyError(t, "partition count", partitions, maxPartitionsPolicy, limit)
	}
	return nil
}

// checkFactorPolicy also applies the policy for min.insync.replicas, whose effect the replication factor caps, and
// whose default follows it.
func (d *draft) checkFactorPolicy(t *metadata.Topic, from, to int) error {
	return cmp.Or(
		d.checkMinimum(minFactorPolicy, t, "replication factor", from, to),
		d.checkMinimum(minISRPolicy, t, "replication factor", from, to),
		d.checkMinISRPolicy(t, d.image.MinISRFor(t.Configs, from), d.image.MinISRFor(t.Configs, to)),
	)
}

func (d *draft) checkMinISRPolicy(t *metadata.Topic, from, to int) error {
	return d.checkMinimum(minISRPolicy, t, "min.insync.replicas", from, to)
}

func (d *draft) checkMinimum(rule string, t *metadata.Topic, property string, from, to int) error {
	if to >= from || metadata.IsInternal(t.Name) {
		return nil
	}
	if limit := d.brokerConfig().Int(rule); limit > 1 && int64(to) < limit { // 1 turns the policy off
		return policyError(t, property, to, rule, limit)
	}
	return nil
}

// checkDefaultsPolicy checks what topics, also those in the trash, inherit in next. The policy is that of next too.
func (d *draft) checkDefaultsPolicy(next metadata.Image) error {
	if next.ChosenMinISR(nil) == d.image.ChosenMinISR(nil) {
		return nil
	}
	after := *d
	after.setImage(next)
	for t := range next.AllTopics() {
		replicas := next.FewestReplicas(t.ID)
		if err := after.checkMinISRPolicy(t, d.image.MinISRFor(t.Configs, replicas), next.MinISRFor(t.Configs, replicas)); err != nil {
			return err
		}
	}
	return nil
}

// policyConflict describes a default for new topics that breaks a policy, or returns "".
func (c *Controller) policyConflict(image metadata.Image) string {
	const format = "%s is %d, but %s is %d"
	cfg := c.cfg.Broker.WithDynamic(image, metadata.EveryBroker).ForNewTopics(image)
	if value, limit := cfg.Int("num.partitions"), cfg.Int(maxPartitionsPolicy); value > limit {
		return fmt.Sprintf(format, "num.partitions", value, maxPartitionsPolicy, limit)
	}
	for _, minimum := range []struct{ setting, rule string }{
		{"default.replication.factor", minFactorPolicy},
		{"default.replication.factor", minISRPolicy},
		{"min.insync.replicas", minISRPolicy},
	} {
		if value, limit := cfg.Int(minimum.setting), cfg.Int(minimum.rule); value < limit {
			return fmt.Sprintf(format, minimum.setting, value, minimum.rule, limit)
		}
	}
	return ""
}
