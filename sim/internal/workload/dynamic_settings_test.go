package workload

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/sim/internal/client/keyed"
	"github.com/pawlbroker/pawl/sim/internal/client/sharegroup"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/kernel"
	"github.com/pawlbroker/pawl/sim/swarm"
)

// rebalancerSettings collects the settings in the rebalancer's requests.
func rebalancerSettings() map[SettingKey][]string {
	c := &cluster.Cluster{FaultsActive: true}
	c.Config.Scaling.Continuous = 1
	r, rng, keys := rebalancer{set: &Set{Cluster: c}}, kernel.Stream(1, "test"), map[SettingKey][]string{}
	for range 200 {
		_, req := r.drawRequest(rng)
		if alter, ok := req.(*kmsg.IncrementalAlterConfigsRequest); ok {
			for _, resource := range alter.Resources {
				for _, config := range resource.Configs {
					keys[SettingKey{resource.ResourceType, config.Name}] = nil
				}
			}
		}
	}
	return keys
}

func TestEveryDynamicSettingIsChanged(t *testing.T) {
	run, values := swarm.Base(), rebalancerSettings()
	values[demotionSwitch.SettingKey] = []string{"true", "false"}
	values[commitSwitch.SettingKey] = []string{"isr", "quorum"}
	values[SettingKey{kmsg.ConfigResourceTypeTopic, metadata.CommitConfig}] = []string{"isr", "quorum"}
	values[SettingKey{kmsg.ConfigResourceTypeTopic, sharegroup.DeadLetterEnable}] = []string{"true", "false"}
	values[SettingKey{kmsg.ConfigResourceTypeBroker, metadata.TrashRetentionConfig}] = []string{"0"}
	// The script tightenPolicies changes these.
	for _, rule := range []string{"max.partitions", "min.insync.replicas", "min.replication.factor"} {
		values[SettingKey{kmsg.ConfigResourceTypeBroker, "pawl.topic.policy." + rule}] = []string{"1", "3"}
	}
	values[SettingKey{kmsg.ConfigResourceTypeBroker, metadata.HoldConfig}] = []string{"true"} // set and deleted in migrateOldCluster
	// The backup workload changes these through pawl backup.
	values[SettingKey{kmsg.ConfigResourceTypeBroker, metadata.LastBackupConfig}] = nil
	values[SettingKey{kmsg.ConfigResourceTypeBroker, metadata.BackupHistoryConfig}] = nil
	values[SettingKey{kmsg.ConfigResourceTypeTopic, metadata.RestoreIDConfig}] = nil
	values[SettingKey{kmsg.ConfigResourceTypeTopic, metadata.RestorePendingConfig}] = nil
	for _, s := range sharegroup.BrokerSettings {
		values[SettingKey{kmsg.ConfigResourceTypeBroker, s.Name}] = s.Values
	}
	for _, s := range keyed.TieringBrokerSettings {
		values[SettingKey{kmsg.ConfigResourceTypeBroker, s.Name}] = s.Values
	}
	for name, value := range validationSettings {
		values[SettingKey{kmsg.ConfigResourceTypeTopic, name}] = []string{value}
	}
	const mayExpire = true
	for seed := range uint64(50) {
		for name, value := range keyed.DrawTieringChange(kernel.Stream(seed, "test"), mayExpire) {
			key := SettingKey{kmsg.ConfigResourceTypeTopic, name}
			values[key] = append(values[key], value)
		}
	}
	for _, s := range liveSettings(&run) {
		for _, key := range s.Keys() {
			values[key] = s.values
		}
	}
	for _, s := range IntrusiveSettings {
		for _, key := range s.Keys() {
			values[key] = []string{s.Value}
		}
	}
	check := func(resource kmsg.ConfigResourceType, defs []*metadata.ConfigDef) {
		for _, def := range defs {
			key := SettingKey{resource, def.Name}
			if _, changed := values[key]; !def.ReadOnly && !def.Inert && !def.Unsupported && !changed {
				t.Errorf("no run changes %v: add it to dynamic_settings.go", key)
			}
			for _, value := range values[key] {
				if err := def.Validate(value); err != nil || def.ReadOnly {
					t.Errorf("%v cannot be set to %q: %v", key, value, err)
				}
			}
			delete(values, key)
		}
	}
	check(kmsg.ConfigResourceTypeBroker, metadata.BrokerConfigs())
	check(kmsg.ConfigResourceTypeTopic, metadata.TopicConfigs())
	for _, s := range liveSettings(&run) {
		if def := metadata.ListenerConfig(s.broker); def != nil {
			check(kmsg.ConfigResourceTypeBroker, []*metadata.ConfigDef{def})
		}
	}
	if len(values) > 0 {
		t.Errorf("unknown settings: %v", values)
	}
}
