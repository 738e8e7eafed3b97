package controller

// This file describes the controller's changes to package impact. pawl's commands ask for the effects with a tagged
// field, so Kafka's tools get the responses that Kafka would give.

import (
	"fmt"
	"iter"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/metadata/impact"
	"github.com/pawlbroker/pawl/internal/advice"
)

// maxEffects bounds the effects of one change of settings, which may concern every topic.
const maxEffects = 1000

func setEffects(tags *kmsg.Tags, effects []impact.Effect) { impact.Attach(tags, effects) }

// withEffects adds effects to the response that carries a plan of moves or a listing of the trash.
func withEffects(resp kmsg.Response, effects []impact.Effect) kmsg.Response {
	setEffects(&resp.(*kmsg.AlterPartitionAssignmentsResponse).UnknownTags, effects)
	return resp
}

func impactOf(image metadata.Image, p *metadata.Partition) impact.Partition {
	t, _ := image.TopicByID(p.Topic)
	replicas := originalReplicas(p)
	return impact.Partition{
		Topic: t.Name, Index: p.Index, Replicas: len(replicas), InSync: len(p.ISR), MinISR: image.MinISR(p), Racks: countRacks(image, replicas),
	}
}

// countRacks counts the racks of the registered nodes among replicas.
func countRacks(image metadata.Image, replicas []metadata.NodeID) int {
	racks := map[string]bool{}
	for _, n := range replicas {
		if b, ok := image.Broker(n); ok {
			racks[b.Rack] = true
		}
	}
	return len(racks)
}

func reassignmentEffects(image metadata.Image, p *metadata.Partition, target []metadata.NodeID) []impact.Effect {
	return impact.Reassign(impactOf(image, p), len(target), countRacks(image, target))
}

// checkFactor rejects lowering a replication factor below the topic's min.insync.replicas or, for an internal topic,
// below the factor that TryAutoBalance would restore.
func (d *draft) checkFactor(t *metadata.Topic, from, to int) error {
	if err := d.checkFactorPolicy(t, from, to); err != nil {
		return err
	}
	minFactor, reason := d.image.MinISRFor(t.Configs, to), "its min.insync.replicas"
	remedy := advice.Sprintf("; first run `pawl topic config %s --set min.insync.replicas=%d`", t.Name, to)
	if metadata.IsInternal(t.Name) {
		minFactor, reason, remedy = internalReplicationFactor(d.image, d.brokerConfig(), t.Name), "the factor that it would grow back to", ""
	}
	if to < min(minFactor, from) {
		return fmt.Errorf("%w: %d for %s is below %s, %d%s", metadata.ErrInvalidReplicationFactor, to, t.Name, reason, minFactor, remedy)
	}
	return nil
}

// trashFor returns how long the trash would keep what is deleted of t now.
func (c *Controller) trashFor(image metadata.Image, t *metadata.Topic) impact.Trash {
	if metadata.IsInternal(t.Name) {
		return impact.NoTrash
	}
	millis := c.trashRetention(image)
	return impact.Trash(millis)
}

// resourceEffects returns the effects of a request's change to the settings of one resource. With now, the trash holds
// no retention.
func (c *Controller) resourceEffects(before, after metadata.Image, r configResource, now bool) []impact.Effect {
	if t, ok := after.Topic(r.name); ok && r.kind == kmsg.ConfigResourceTypeTopic {
		return c.settingsEffects(before, after, slices.Values([]*metadata.Topic{t}), now)
	} else if r.kind == kmsg.ConfigResourceTypeBroker {
		effects := c.defaultsEffects(before, after, now)
		if conflict := c.policyConflict(after); conflict != "" && conflict != c.policyConflict(before) {
			effects = append(effects, impact.Effect{Reason: "topics cannot be auto-created or use the defaults: " + conflict})
		}
		if takesReplicas(before) && !takesReplicas(after) {
			effects = append(effects, impact.CordonLastNode())
		}
		return effects
	}
	return nil
}

// releaseEffects returns the effects of the records that end the hold of a retention which is still lowered.
func (d *draft) releaseEffects(records []metadata.Record, r configResource) (effects []impact.Effect) {
	for _, record := range records {
		release, ok := record.(*metadata.SetTrash)
		if !ok || release.Trash.Held != (metadata.Retention{}) {
			continue
		}
		t, _ := d.image.TopicByID(release.Topic)
		kept := configuredRetention(t, d.brokerConfig())
		isAltered := r.kind == kmsg.ConfigResourceTypeBroker || r == configResource{kmsg.ConfigResourceTypeTopic, t.Name}
		if isAltered && kept.Max(t.Trash.Held) != kept {
			effects = append(effects, impact.ReleaseHold(t.Name))
		}
	}
	return effects
}

func takesReplicas(image metadata.Image) bool {
	for b := range image.Brokers() {
		if !image.Cordoned(b.Node) && !image.DedicatedController(b.Node) {
			return true
		}
	}
	return false
}

// defaultsEffects returns the effects of the changes to the brokers' defaults between two images.
func (c *Controller) defaultsEffects(before, after metadata.Image, now bool) []impact.Effect {
	from := c.trashRetention(before)
	to := c.trashRetention(after)
	var reserve []impact.Effect
	for b := range after.Brokers() {
		value := func(image metadata.Image) string {
			return c.cfg.Broker.WithDynamic(image, b.Node).Text(impact.ReserveSetting)
		}
		if reserve == nil {
			reserve = impact.ChangeReserve(value(before), value(after))
		}
	}
	offsetsMinutes := func(image metadata.Image) int64 {
		return c.cfg.Broker.WithDynamic(image, metadata.EveryBroker).Int("offsets.retention.minutes")
	}
	offsets := impact.ChangeOffsetsRetention(offsetsMinutes(before), offsetsMinutes(after))
	isHeld := func(image metadata.Image) bool {
		return c.cfg.Broker.WithDynamic(image, metadata.EveryBroker).Bool(metadata.HoldConfig)
	}
	if isHeld(before) && !isHeld(after) {
		offsets = append(offsets, impact.ResumeCleanup())
	}
	return slices.Concat(impact.ChangeTrash(impact.Trash(from), impact.Trash(to)), reserve, offsets,
		c.settingsEffects(before, after, after.AllTopics(), now))
}

// relevantDefaults returns a text that differs between any two configurations whose defaults have other effects.
func relevantDefaults(b metadata.BrokerConfig) string {
	text := b.DataDefaults()
	for _, name := range impact.RiskyDefaults {
		text += " " + b.TopicValue(nil, name)
	}
	return text
}

// settingsEffects returns the effects, on any broker, of the changes to the settings of topics between two images.
func (c *Controller) settingsEffects(before, after metadata.Image, topics iter.Seq[*metadata.Topic], now bool) (effects []impact.Effect) {
	distinct, unchanged := map[[2]string]bool{}, before.ChosenMinISR(nil) == after.ChosenMinISR(nil)
	var brokers []brokerDefaults
	for b := range after.Brokers() {
		static := c.cfg.Broker.WithReportOf(after, b.Node) // this node's own may not count
		d := brokerDefaults{static.WithDynamic(before, b.Node), static.WithDynamic(after, b.Node)}
		if key := [2]string{relevantDefaults(d.before), relevantDefaults(d.after)}; !distinct[key] && !after.DedicatedController(b.Node) {
			distinct[key], brokers = true, append(brokers, d)
			unchanged = unchanged && key[0] == key[1]
		}
	}
	for t := range topics {
		old, _ := before.TopicByID(t.ID)
		if unchanged && slices.Equal(old.Configs, t.Configs) {
			continue
		}
		if len(effects) >= maxEffects {
			return append(effects, impact.Effect{Kind: effects[len(effects)-1].Kind, Subject: "any further topic", Reason: "the list is cut short, and the same may apply"})
		}
		trash, first := c.trashFor(before, t), len(effects)
		if now {
			trash = impact.NoTrash
		}
		for _, b := range brokers {
			oldDefaults, newDefaults := b.before.ForTopic(before, t.ID), b.after.ForTopic(after, t.ID)
			from := func(name string) string { return oldDefaults.TopicValue(old.Configs, name) }
			to := func(name string) string { return newDefaults.TopicValue(t.Configs, name) }
			for _, e := range impact.Configure(t.Name, from, to, trash) {
				if !slices.Contains(effects[first:], e) {
					effects = append(effects, e)
				}
			}
		}
		for p := range before.Partitions(t.ID) {
			if minISR := after.MinISR(p); minISR > before.MinISR(p) {
				effects = append(effects, impact.RaiseMinISR(impactOf(before, p), minISR)...)
			}
		}
	}
	return effects
}
