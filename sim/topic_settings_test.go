package sim

import (
	"slices"
	"testing"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/plan"
	"github.com/pawlbroker/pawl/sim/swarm"
	"github.com/pawlbroker/pawl/storage/job"
)

// unmetTopicSettings says why the load never meets a setting that has an effect.
var unmetTopicSettings = map[string]string{
	"confluent.key.schema.validation":       "the keys of the validated topic tell the checker whether a batch is valid",
	"confluent.key.subject.name.strategy":   "only the default is accepted",
	"confluent.value.subject.name.strategy": "only the default is accepted",
	metadata.RestoreIDConfig:                "only a restore sets it, in a cluster without load",
	metadata.RestorePendingConfig:           "only a restore sets it, and the topic then rejects producers",
}

// settingsTap notes the topic settings that have another value than their default when a leader appends under load.
type settingsTap struct {
	cluster.NopObserver
	cluster *cluster.Cluster
	met     map[string]bool
}

func (s settingsTap) Stepping(m *cluster.Machine, ev broker.Event) {
	done, _ := ev.(broker.JobDone)
	j, isAppend := done.Job.(job.Append)
	if !isAppend || j.Fetched || !s.cluster.FaultsActive {
		return
	}
	topic, exists := m.Node.Image().TopicByID(j.Log.Topic)
	if !exists || metadata.IsInternal(topic.Name) {
		return
	}
	for _, c := range topic.Configs {
		isDefault := func(def *metadata.ConfigDef) bool { return def.Name == c.Name && def.Default == c.Value }
		s.met[c.Name] = s.met[c.Name] || !slices.ContainsFunc(metadata.TopicConfigs(), isDefault)
	}
}

// A setting that is only switched on for a probe never meets faults, retries or unusual records.
func TestLoadMeetsEveryTopicSetting(t *testing.T) {
	var missing []string
	for _, def := range metadata.TopicConfigs() {
		if !def.Inert && !def.Unsupported && unmetTopicSettings[def.Name] == "" {
			missing = append(missing, def.Name)
		}
	}
	// The runs take these in turn. Each has workloads that default seeds draw, with more frequent changes.
	workloads := []string{
		"keyed_topics=3 cleanup_ms=200 alter_ms=50 compression=1 timestamp_settings=1 boundary_percent=10 lax=3",
		"producers=1 reconfigure_ms=5 commit=2 lax=1",
		"producers=1 keyed_topics=1 tiered_percent=100 tier_operate_ms=50 cleanup_ms=200",
		"producers=1 operators=1 plan_ms=50 schema_clients=2 share_consumers=1 share_dead_letters=1",
	}
	met := map[string]bool{}
	const maxSeeds = 40
	for seed := 0; seed < maxSeeds && len(missing) > 0; seed++ {
		cfg, err := swarm.Parse(threeNodes + "scenario=none " + workloads[seed%len(workloads)])
		if err != nil {
			t.Fatal(err)
		}
		w := newWorld(plan.Of(uint64(seed), cfg))
		w.cluster.Taps = append(w.cluster.Taps, settingsTap{cluster: w.cluster, met: met})
		if r, err := w.run(Options{}); err != nil || r.Verdict != OK {
			t.Fatal(r.Explain(), err)
		}
		missing = slices.DeleteFunc(missing, func(name string) bool { return met[name] })
	}
	if len(missing) > 0 {
		t.Errorf("the load never meets %q; let a workload draw each, or give the reason in unmetTopicSettings", missing)
	}
	for name := range unmetTopicSettings {
		exists := slices.ContainsFunc(metadata.TopicConfigs(), func(def *metadata.ConfigDef) bool { return def.Name == name })
		if met[name] || !exists {
			t.Errorf("remove %s from unmetTopicSettings: the load meets it, or there is no such setting", name)
		}
	}
}
