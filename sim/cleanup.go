package sim

import (
	"fmt"
	"maps"
	"math"
	"strings"
	"time"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/check"
	"github.com/pawlbroker/pawl/sim/client"
	"github.com/pawlbroker/pawl/sim/internal/client/keyed"
	"github.com/pawlbroker/pawl/sim/internal/logmodel"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

const (
	keyedPrefix  = "keyed-"
	keyedUnclean = keyedPrefix + "unclean"
	keyedCluster = 3000 // the number of the workload's connections
)

// cleanup runs the retention and compaction workload in a world.
type cleanup struct {
	w    *World
	load keyed.Workload
}

func newCleanup(w *World) *cleanup {
	c, cfg := &cleanup{w: w}, w.cfg.Cleanup
	c.load = keyed.Workload{
		Kernel: w.k, Watcher: w.check, Found: c.found, Skipped: c.skipped, Wall: w.wall,
		Keys: int(cfg.Keys) + 1, Replication: int(w.cfg.Replication), Reassign: w.cfg.Operators > 0,
		Timeout: time.Duration(w.cfg.PatienceMillis) * time.Millisecond / 2,
	}
	for i := range cfg.Topics {
		policy := []string{"delete", "compact", "compact,delete"}[(cfg.Policy+i)%3]
		c.load.Topics = append(c.load.Topics, keyed.Topic{Name: fmt.Sprint(keyedPrefix, i), Policy: policy})
	}
	if cfg.Topics > 0 && cfg.Unclean > 0 && w.cfg.Replication > 1 {
		t := keyed.Topic{Name: keyedUnclean, Policy: "compact", Unclean: true}
		c.load.Topics = append(c.load.Topics, t)
		w.check.Lax(t.Partition())
	}
	return c
}

// brokerConfigs returns the broker settings of the run.
func (c *cleanup) brokerConfigs() []metadata.Config {
	cfg := c.w.cfg.Cleanup
	set := []metadata.Config{
		{Name: "log.retention.ms", Value: "-1"}, // World.pass moves the clocks by weeks
		{Name: "pawl.disk.reserve.bytes", Value: fmt.Sprint(cfg.ReserveBytes)},
	}
	add := func(name string, value, least int64) {
		if value > 0 {
			set = append(set, metadata.Config{Name: name, Value: fmt.Sprint(max(value, least))})
		}
	}
	add("log.retention.check.interval.ms", cfg.CheckMillis, 1)
	add("log.cleaner.backoff.ms", cfg.CheckMillis, 1)
	add("log.cleaner.delete.retention.ms", cfg.CheckMillis, 1) // for __consumer_offsets
	add("log.cleaner.dedupe.buffer.size", cfg.DedupeBytes, 1)
	add("log.cleaner.io.buffer.size", cfg.BufferBytes, 1)
	add("log.cleaner.io.max.bytes.per.second", cfg.BytesPerSecond, 1)
	add("offsets.topic.segment.bytes", cfg.OffsetsSegmentBytes, 14)
	if cfg.ProducerExpiryMillis > 0 {
		add("producer.id.expiration.ms", cfg.ProducerExpiryMillis, 1000)
		add("producer.id.expiration.check.interval.ms", cfg.CheckMillis, 1)
	} else {
		add("producer.id.expiration.ms", math.MaxInt32, 1)
	}
	return set
}

// topics returns the topics to create.
func (c *cleanup) topics() (list []client.NewTopic) {
	for _, t := range c.load.Topics {
		topic := c.w.topic(t.Name, 1)
		maps.Copy(topic.Configs, t.DrawConfigs(c.w.k.Stream(t.Name)))
		list = append(list, topic)
	}
	return list
}

// start starts the clients. Each has its own connections, so that no other client's
// parked fetch delays it.
func (c *cleanup) start() {
	if len(c.load.Topics) == 0 {
		return
	}
	const pause = 50 * time.Millisecond
	w := c.w
	connect := func(i int) *client.Cluster { return w.connectFrom(i%len(w.clusters), keyedCluster+i, 2*c.load.Timeout) }
	w.others = append(w.others,
		c.load.StartProducer(connect(0), w.rota.Of("keyed-producer"), pause, false),
		c.load.StartProducer(connect(1), w.rota.Of("keyed-idempotent"), pause, true),
		c.load.StartConsumer(connect(2), w.rota.Of("keyed-consumer"), 2*pause))
	if every := time.Duration(w.cfg.Cleanup.AlterMillis) * time.Millisecond; every > 0 {
		w.others = append(w.others, c.load.StartAdmin(connect(3), w.rota.Of("keyed-admin"), every))
	}
}

func (c *cleanup) found(p history.Partition, target record.Timestamp, known record.Offset, f logmodel.Found) {
	if checker := c.w.check; !checker.Rotten && !checker.Beyond {
		c.report(p, checker.Model(p).VerifyLookup(target, known, f))
	}
}

func (c *cleanup) skipped(p history.Partition, from, to record.Offset) {
	c.report(p, c.w.check.Model(p).VerifySkipped(from, to))
}

func (c *cleanup) report(p history.Partition, f *logmodel.Failure) {
	if f != nil {
		c.w.check.Violate(f.Check, "%s; %s as served", f.Text, p)
	}
}

// tally adds what retention and compaction have removed to the counts of a run.
func (c *cleanup) tally(counts map[string]int64) {
	for t := range c.w.check.Newest().Topics() {
		prefix := "cleanup: "
		if t.Name == metadata.ConsumerOffsets {
			prefix = "cleanup of offsets: "
		}
		for i := range t.Partitions {
			if m := c.w.check.Model(history.Partition{Topic: t.Name, Index: i}); m != nil {
				counts[prefix+"superseded record removed"] += m.Superseded
				counts[prefix+"tombstone purged"] += m.Purged
				counts["cleanup: offset expired"] += m.Expired
			}
		}
	}
}

func modelled(topic string) bool {
	return topic == metadata.ConsumerOffsets || strings.HasPrefix(topic, keyedPrefix)
}

// host is the checker's access to the machines.
func (c *cleanup) host() check.Host {
	w := c.w
	return check.Host{
		Modelled:             modelled,
		ProducerExpiryMillis: w.cfg.Cleanup.ProducerExpiryMillis,
		ReserveBytes:         w.cfg.Cleanup.ReserveBytes,
		Clock:                w.clocks.bounds,
		Level:                func(node int) metadata.FeatureLevel { return w.machines[node].node.Image().FeatureLevel() },
		TopicConfig: func(node int, id metadata.TopicID) (config metadata.TopicConfig) {
			if t, ok := w.machines[node].node.Image().TopicByID(id); ok {
				config = t.Config(w.brokerConfig)
			}
			return config
		},
		View: func(node int, id storage.LogID) (view storage.View) {
			w.machines[node].node.Table().Glances(func(g partition.Glance) {
				if g.Log == id {
					view = g.View
				}
			})
			return view
		},
		ReadFile: func(node int, name string) []byte {
			data, _ := w.machines[node].disk.Peek(name)
			return data
		},
	}
}
