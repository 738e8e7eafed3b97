package clusterfile

import (
	"cmp"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/broker/kclient/clustermeta"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/metadata/impact"
)

// planSettingsAndTopics changes each topic before or after the cluster's defaults, so that the state in between deletes
// no record that both the old and the new state keep.
func (p *plan) planSettingsAndTopics() {
	oldDefaults := allBut(p.have.settings, metadata.TrashRetentionConfig) // see planTrash
	oldPolicies, oldDefaults := clustermeta.SplitPolicies(oldDefaults)
	newDefaults := oldDefaults
	var defaults, policies step
	if p.want.settings != nil {
		p.checkClusterSettings()
		newPolicies, want := clustermeta.SplitPolicies(allBut(p.want.settings, metadata.TrashRetentionConfig))
		policies = p.planPolicies(oldPolicies, newPolicies)
		// Kafka sets this one itself, and rejects its removal (KIP-966).
		if name := "min.insync.replicas"; !p.have.isPawl() && has(oldDefaults, name) && !has(want, name) {
			want[name] = oldDefaults[name]
		}
		defaults, newDefaults = p.settingsStep(kmsg.ConfigResourceTypeBroker, "", "cluster", oldDefaults, want)
		p.addEffects(impact.ChangeReserve(oldDefaults[impact.ReserveSetting].value, newDefaults[impact.ReserveSetting].value))
	}
	// A topic in the trash, or on its way there, inherits the new defaults too.
	markTrashed := func(name string, own settings, condition string) {
		if reason := p.have.loss(layers{own, oldDefaults}, layers{own, newDefaults}); reason != "" {
			defaults.changes = append(defaults.changes, change{Action: alter, Resource: "topic " + name + " in the trash", DeletesRecords: reason + condition})
		}
	}
	if len(defaults.changes) > 0 && p.have.isPawl() {
		trash := p.listTrash()
		for _, t := range trash.Topics {
			markTrashed(t.Topic, nil, ", unless it has settings of its own")
		}
		if trash.Off == unreadableTrash && p.have.trashPeriod(p.have.settings) > impact.NoTrash {
			markTrashed("*", nil, ", if there is one: "+unreadableTrash)
		}
	}
	for _, name := range keys(p.have.uncovered) {
		before, after := layers{p.have.uncovered[name], oldDefaults}, layers{p.have.uncovered[name], newDefaults}
		p.addEffects(p.have.effects(name, before, after, p.trash))
		if reason := p.have.loss(before, after); reason != "" {
			defaults.changes = append(defaults.changes, change{Action: alter, Resource: "topic " + name, DeletesRecords: reason})
		}
	}
	var later []step
	for _, name := range keys(p.have.topics) {
		have, want := p.have.topics[name], p.want.topics[name]
		if !has(p.want.topics, name) {
			if p.prune && p.want.topics != nil && !p.have.mirrors[name] {
				if p.trash > impact.NoTrash {
					markTrashed(name, have.settings, "")
				}
				continue // it is deleted
			}
			want = have
		}
		s, own := p.settingsStep(kmsg.ConfigResourceTypeTopic, name, "topic "+name, have.settings, want.settings)
		before, after := layers{have.settings, oldDefaults}, layers{own, newDefaults}
		p.addEffects(p.have.effects(name, before, after, p.trash))
		if reason := p.have.loss(before, after); reason != "" {
			mark := change{Action: alter, Resource: "topic " + name, DeletesRecords: reason}
			if len(s.changes) > 0 {
				s.changes = append(s.changes, mark)
			} else {
				defaults.changes = append(defaults.changes, mark)
			}
		}
		isSafe := func(between layers) bool {
			return p.have.loss(before, between) == "" || p.have.loss(after, between) == ""
		}
		switch {
		case isSafe(layers{have.settings, newDefaults}):
			later = append(later, p.afterDefaults(s, after, func(pinned settings) step {
				s, _ := p.settingsStep(kmsg.ConfigResourceTypeTopic, name, "topic "+name, have.settings, pinned)
				return s
			}))
		case isSafe(layers{own, oldDefaults}):
			p.add(s)
		default:
			p.reject(want.line, "topic %s could lose records between its change and that of the cluster's settings: first apply its final retention as its own settings", name)
		}
		later = append(later, p.resizeStep(name, have, want))
	}
	p.add(defaults)
	p.add(later...)

	// Brokers validate each new topic alone, so they miss a collision between two.
	created := map[string]string{}
	for _, name := range keys(p.want.topics) {
		if want := p.want.topics[name]; !has(p.have.topics, name) {
			metricName := strings.ReplaceAll(name, ".", "_")
			if has(created, metricName) {
				p.reject(want.line, "topic %s collides with %s, since '.' and '_' count as the same", name, created[metricName])
			}
			created[metricName] = name
			p.add(p.afterDefaults(p.createStep(name, want), layers{want.settings, newDefaults}, func(pinned settings) step {
				want.settings = pinned
				return p.createStep(name, want)
			}))
		}
	}
	p.add(policies)
	if len(created) > 0 && p.have.isPawl() {
		p.warnOfTrashedTopics()
	}
}

// afterDefaults adapts a topic's step that follows the change of the cluster's defaults. Its validation precedes that
// change, so a rejected step is validated again with the new defaults as the topic's own settings.
func (p *plan) afterDefaults(s step, final layers, withSettings func(settings) step) step {
	run := s.run
	s.run = func(validateOnly bool) error {
		err := run(validateOnly)
		mayNeedDefaults := errors.Is(err, kerr.InvalidConfig) || errors.Is(err, kerr.PolicyViolation)
		if !validateOnly || !mayNeedDefaults || len(p.have.brokers) == 0 {
			return err
		}
		broker, present, pinned := p.have.brokers[0], layers{final.topic, p.have.settings}, settings{}
		maps.Copy(pinned, final.topic)
		for _, def := range metadata.TopicConfigs() {
			if value := final.effective(broker, def.Name); value != present.effective(broker, def.Name) {
				pinned[def.Name] = setting{value: value}
			}
		}
		return withSettings(pinned).run(validateOnly)
	}
	return s
}

// checkClusterSettings rejects unknown names. Kafka would store them, and then hide them as possible secrets.
func (p *plan) checkClusterSettings() {
	broker := p.have.brokers[0]
	isPawl := p.have.isPawl() // pawl validates the names that it does not describe
	for _, name := range keys(p.want.settings) {
		described, ok := broker[listenerPrefix.ReplaceAllString(name, "")]
		if ok && !described.IsSensitive || has(p.have.settings, name) || isPawl && brokerDefinition(name).Name != "" {
			continue
		}
		hint := ""
		if suggestion := metadata.SuggestConfig(name, metadata.BrokerConfigs()); suggestion != "" && suggestion != name {
			hint = ": did you mean " + suggestion + "?"
		}
		p.reject(p.want.settings[name].line, "the brokers describe no setting %s%s", name, hint)
	}
}

func (p *plan) createStep(name string, want topic) step {
	const brokerDefault = -1
	t := kmsg.CreateTopicsRequestTopic{
		Topic: name, NumPartitions: int32(cmp.Or(want.partitions, brokerDefault)), ReplicationFactor: int16(cmp.Or(want.replication, brokerDefault)),
	}
	resource := "topic " + name
	detail := strings.ReplaceAll(fmt.Sprintf("partitions %d, replication %d", t.NumPartitions, t.ReplicationFactor), "-1", "by default")
	changes, names, _ := p.compare(resource, nil, want.settings)
	changes = slices.Insert(changes, 0, change{Action: add, Resource: resource, Detail: detail, line: want.line})
	for _, name := range names {
		t.Configs = append(t.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: name, Value: new(want.settings[name].value)})
	}
	return step{changes, "Create and DescribeConfigs on " + resource, func(validateOnly bool) error {
		resp, err := sendToController[*kmsg.CreateTopicsResponse](p.cluster, &kmsg.CreateTopicsRequest{
			Topics: []kmsg.CreateTopicsRequestTopic{t}, TimeoutMillis: p.cluster.timeoutMillis, ValidateOnly: validateOnly,
		})
		if err != nil || len(resp.Topics) != 1 {
			return cmp.Or(err, kclient.ErrIncomplete)
		}
		r := resp.Topics[0]
		return kclient.BrokerError(cmp.Or(r.ErrorCode, r.ConfigErrorCode), r.ErrorMessage)
	}}
}

func (p *plan) resizeStep(name string, have, want topic) step {
	if want.replication != 0 && want.replication != have.replication {
		p.reject(want.line, "topic %s has replication %d, and apply moves no replicas: correct the file, or first run `pawl topic replicas %[1]s %[3]d` (on Kafka, reassign its partitions)",
			name, have.replication, want.replication)
	}
	if want.partitions != 0 && want.partitions < have.partitions {
		p.reject(want.line, "topic %s has %d partitions, which cannot be reduced to %d: correct the file", name, have.partitions, want.partitions)
	}
	if want.partitions <= have.partitions {
		return step{}
	}
	detail := fmt.Sprintf("partitions %d -> %d (keys will map to other partitions)", have.partitions, want.partitions)
	c := change{Action: alter, Resource: "topic " + name, Detail: detail, line: want.line}
	return step{[]change{c}, "Alter on " + c.Resource, func(validateOnly bool) error {
		resp, err := sendToController[*kmsg.CreatePartitionsResponse](p.cluster, &kmsg.CreatePartitionsRequest{
			Topics:        []kmsg.CreatePartitionsRequestTopic{{Topic: name, Count: int32(want.partitions)}},
			TimeoutMillis: p.cluster.timeoutMillis, ValidateOnly: validateOnly,
		})
		if err != nil || len(resp.Topics) != 1 {
			return cmp.Or(err, kclient.ErrIncomplete)
		}
		return kclient.BrokerError(resp.Topics[0].ErrorCode, resp.Topics[0].ErrorMessage)
	}}
}

// deadLetterGroups returns, by topic, the groups whose settings name it for their dead letters.
func deadLetterGroups(groups map[string]settings) map[string][]string {
	byTopic := map[string][]string{}
	for _, name := range keys(groups) {
		topic := groups[name][metadata.DeadLetterTopicConfig].value
		byTopic[topic] = append(byTopic[topic], name)
	}
	return byTopic
}

// presentDeadLetterGroups is deadLetterGroups for the cluster's groups, even if the file does not cover them.
func (p *plan) presentDeadLetterGroups() map[string][]string {
	s := *p.have
	if p.want.groups == nil {
		if err := p.cluster.readGroups(&s, nil); err != nil {
			p.warnings = append(p.warnings, "cannot tell which groups lose their dead-letter topic: "+err.Error())
		}
	}
	return deadLetterGroups(s.groups)
}

// defaultDeadLetterTopics returns the dead-letter topics that the file lacks and no group names. The brokers create those
// for a group's first dead letter, so no file can foresee them.
func (p *plan) defaultDeadLetterTopics(isNamed func(topic string) bool) map[string]settings {
	names := slices.DeleteFunc(keys(p.have.topics), func(name string) bool {
		return has(p.want.topics, name) || !strings.HasPrefix(name, p.have.deadLetterPrefix())
	})
	if len(names) == 0 || !p.have.isPawl() {
		return nil
	}
	// Without the permission a topic stays an extra. Pruning has already needed it.
	topics, _ := p.cluster.readSettings(p.have, kmsg.ConfigResourceTypeTopic, metadata.FromTopic, names...)
	maps.DeleteFunc(topics, func(name string, own settings) bool {
		return own["errors.deadletterqueue.group.enable"].value != "true" || isNamed(name)
	})
	return topics
}

func (s *snapshot) deadLetterPrefix() string {
	for _, broker := range s.brokers {
		if value := broker["errors.deadletterqueue.topic.name.prefix"].Value; value != nil && *value != "" {
			return *value
		}
	}
	return "dlq."
}

func (p *plan) planTopicDeletions() {
	if p.want.topics == nil {
		return
	}
	present, wanted := sync.OnceValue(p.presentDeadLetterGroups), deadLetterGroups(p.want.groups)
	unforeseen := p.defaultDeadLetterTopics(func(topic string) bool { return has(wanted, topic) || has(present(), topic) })
	for _, name := range keys(p.have.topics) {
		info := p.have.topicInfo[name]
		// The id makes the plan differ if the topic is re-created before the confirmation.
		c := change{Action: remove, Resource: "topic " + name, Detail: "id " + base64.RawURLEncoding.EncodeToString(info.TopicID[:])}
		if has(p.want.topics, name) || p.have.mirrors[name] || has(unforeseen, name) || !p.prunes(c) {
			continue
		}
		c.DeletesRecords = "all of them"
		p.addEffects(impact.DeleteTopic(name, p.trash))
		senders := wanted[name]
		if p.want.groups == nil {
			senders = present()[name]
		}
		for _, group := range senders {
			p.effects = append(p.effects, impact.DeleteDeadLetters(name, group))
		}
		p.add(step{[]change{c}, "Delete on " + c.Resource, func(validateOnly bool) error {
			switch {
			case !allows(info.AuthorizedOperations, kmsg.ACLOperationDelete):
				return kerr.TopicAuthorizationFailed
			case p.have.everyBroker("delete.topic.enable", func(v string) bool { return strings.EqualFold(v, "false") }):
				return kerr.TopicDeletionDisabled
			case validateOnly:
				return nil
			}
			target := kmsg.DeleteTopicsRequestTopic{TopicID: info.TopicID}
			if target.TopicID == [16]byte{} { // with an inter.broker.protocol.version before 2.8
				target.Topic = &name
			}
			resp, err := sendToController[*kmsg.DeleteTopicsResponse](p.cluster, &kmsg.DeleteTopicsRequest{
				Topics: []kmsg.DeleteTopicsRequestTopic{target}, TimeoutMillis: p.cluster.timeoutMillis,
			})
			if err != nil || len(resp.Topics) != 1 {
				return cmp.Or(err, kclient.ErrIncomplete)
			}
			return kclient.BrokerError(resp.Topics[0].ErrorCode, resp.Topics[0].ErrorMessage)
		}})
	}
}
