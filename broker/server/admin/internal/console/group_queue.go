package console

import (
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/monitor/health"
)

// queueDetail has the settings and the dead letters of a share group.
type queueDetail struct {
	Settings        []configEntry    `json:"settings"`
	Blocked         []health.Problem `json:"blocked"`
	DeadLetterTopic string           `json:"deadLetterTopic"`
	DeadLetters     *int64           `json:"deadLetters"` // retained in that topic; nil if unknown
}

// describeQueue returns nil unless g is a share group whose settings the caller may describe.
func describeQueue(r *request, g *group) *queueDetail {
	if !g.hasType("share") || !r.caller.Allowed(opDescribeConfigs, groupResource, g.ID) {
		return nil
	}
	settings, err := fetchConfigs(r, r.client.SeedBrokers()[0], kmsg.ConfigResourceTypeGroupConfig, g.ID)
	if err != nil {
		r.warn("group %q: %v", g.ID, err)
		return nil
	}
	q := &queueDetail{Settings: []configEntry{}, Blocked: []health.Problem{}}
	for _, s := range settings {
		if strings.HasPrefix(s.Name, "share.") || strings.HasPrefix(s.Name, "errors.deadletterqueue.") {
			q.Settings = append(q.Settings, s)
		}
		if s.Name == "errors.deadletterqueue.topic.name" && s.Value != nil {
			q.DeadLetterTopic = strings.TrimSpace(*s.Value)
		}
	}
	status := r.node.ClusterHealth()
	for _, p := range slices.Concat(status.Problems, status.Notices) {
		if p.Kind != health.DeadLettersBlocked || p.Group != g.ID || !r.mayDescribeTopic(p.Topic) {
			continue
		}
		if !r.mayDescribeTopic(q.DeadLetterTopic) { // the cause would tell whether it exists
			p.Cause, p.Steps, p.NextStep = "", nil, "to see the cause, ask for DESCRIBE on the dead-letter topic"
		}
		q.Blocked = append(q.Blocked, p)
	}
	q.DeadLetters = retainedRecords(r, q.DeadLetterTopic)
	return q
}

// retainedRecords returns the number of offsets in a topic, or nil if that is unknown or hidden from the caller.
func retainedRecords(r *request, topic string) *int64 {
	t, ok := r.image.Topic(topic)
	if !ok || !r.mayDescribeTopic(topic) {
		return nil
	}
	partitions := slices.Collect(r.image.Partitions(t.ID))
	starts, ends := logBounds(r, partitions)
	var total int64
	for _, p := range partitions {
		start, hasStart := starts[p]
		end, hasEnd := ends[p]
		if !hasStart || !hasEnd {
			return nil
		}
		total += max(end-start, 0)
	}
	return &total
}
