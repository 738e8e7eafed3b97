package workload

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/client/sequential"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/kernel"
)

// reconfigurer is a client that keeps changing dynamic settings of one broker, all brokers or the main topic.
type reconfigurer struct {
	set      *Set
	client   *sequential.Client
	settings []liveSetting   // what it may change, with values under which every check holds
	changed  []settingTarget // what restore must reset
}

// settingTarget is a setting of one resource.
type settingTarget struct {
	SettingKey
	resourceName string // a topic, a group or a node id; "" means all brokers
}

// idleGroupSession is the session timeout of a group that no client joins. Changing it must not affect other groups.
var idleGroupSession = settingTarget{SettingKey{kmsg.ConfigResourceTypeGroupConfig, "consumer.session.timeout.ms"}, "idle"}

// reconfigure is the workload that changes dynamic settings under load and faults.
func reconfigure(s *Set) hooks {
	if s.Config.Search.ReconfigureMillis == 0 {
		return hooks{}
	}
	r := &reconfigurer{set: s, settings: liveSettings(&s.Config)}
	return hooks{verify: r.restore, start: func() {
		r.client = s.newSequential("reconfigurer", s.connect(0, reconfigureConnections, s.requestTimeout()))
		r.client.ScheduleTurn(cluster.Millis(s.Config.Search.ReconfigureMillis))
		r.client.TakeTurns(r.takeTurn)
		s.background = append(s.background, r.client)
	}}
}

// takeTurn changes a random setting.
func (r *reconfigurer) takeTurn() {
	rng := r.client.Rand
	setting := r.settings[0]
	// The first setting, min.insync.replicas, is favoured because it interacts most with faults.
	if rng.IntN(4) > 0 {
		setting = r.settings[rng.IntN(len(r.settings))]
	}
	keys := setting.Keys()
	target := settingTarget{SettingKey: keys[rng.IntN(len(keys))]}
	value := setting.values[rng.IntN(len(setting.values))]
	switch {
	// Sometimes change a group config instead.
	case r.set.usesGroupConfigs() && rng.IntN(8) == 0:
		target, value = idleGroupSession, fmt.Sprint(50_000+rng.IntN(10_000))
	case target.Resource == kmsg.ConfigResourceTypeTopic:
		target.resourceName = cluster.MainTopic
	// Half of the broker settings go to one node, but min.insync.replicas is always cluster-wide.
	case target.Name != minISRSetting && rng.IntN(2) == 0:
		target.resourceName = fmt.Sprint(1 + rng.IntN(len(r.set.Machines)))
	}
	if !slices.Contains(r.changed, target) {
		r.changed = append(r.changed, target)
	}

	r.client.Describe(fmt.Sprintf("set %s=%s on %v %q", target.Name, value, target.Resource, target.resourceName))
	if resp, _ := r.client.Send(target.request(value)); kafka.ErrorCode(resp) == 0 {
		r.set.Count("live setting changed")
	}
	r.client.ScheduleTurn(kernel.Between(rng, 0, cluster.Millis(r.set.Config.Search.ReconfigureMillis)))
}

// restore returns to the settings that the final checks assume. A changed setting gets the value with which
// the main topic was created, or is deleted if it had none.
func (r *reconfigurer) restore() {
	if len(r.changed) == 0 {
		return
	}
	r.set.await("a topic has one retention", cluster.HealLimit, r.differingRetention)
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	initial := r.set.NewTopic(cluster.MainTopic, 1).Configs
	// The log cleaner's dedupe buffer gets a fixed, large size instead. A cleaner that was turned off has a backlog,
	// which would take minutes with a tiny buffer.
	buffer := settingTarget{SettingKey: SettingKey{kmsg.ConfigResourceTypeBroker, dedupeBufferSetting}}
	buffer.addTo(req, "100000")
	for _, target := range r.changed {
		if target != buffer {
			target.addTo(req, initial[target.Name])
		}
	}
	r.set.command(req)
	r.set.AwaitConvergence()
}

// differingRetention describes how two nodes differ in what they keep and sync of the main topic, or returns "".
func (r *reconfigurer) differingRetention() string {
	image := r.set.Check.Newest()
	t, ok := image.Topic(cluster.MainTopic)
	if !ok {
		return ""
	}
	var limits [][7]int64
	for _, m := range r.set.Machines {
		if m.Node != nil && m.Node.Image().Offset() == image.Offset() {
			c := r.set.Check.Host.TopicConfig(m.Index, t.ID)
			limits = append(limits, [...]int64{c.RetentionMillis, c.RetentionBytes, c.DeleteRetentionMillis,
				c.MinCompactionLagMillis, c.MaxCompactionLagMillis, c.FlushMessages, c.FlushMillis})
		}
	}
	if limits = slices.Compact(limits); len(limits) > 1 {
		return fmt.Sprint("the nodes apply the limits ", limits)
	}
	return ""
}

// addTo adds a change to a request. An empty value deletes the setting. Resources are matched by name alone,
// so those of different types in one request must have different names.
func (t settingTarget) addTo(req *kmsg.IncrementalAlterConfigsRequest, value string) {
	change := t.request(value).Resources[0]
	for i := range req.Resources {
		if r := &req.Resources[i]; r.ResourceName == t.resourceName {
			r.Configs = append(r.Configs, change.Configs...)
			return
		}
	}
	req.Resources = append(req.Resources, change)
}

func (t settingTarget) request(value string) *kmsg.IncrementalAlterConfigsRequest {
	return kafka.SetConfigRequest(t.Resource, t.resourceName, t.Name, value)
}
