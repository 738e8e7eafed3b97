package observer

import (
	"slices"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/storage/codec"
	"github.com/pawlbroker/pawl/storage/job"
)

// compressionChecker checks the codec of the batches that leaders append.
type compressionChecker struct{ base }

func newCompressionChecker(b base) compressionChecker {
	b.Taps = append(b.Taps, compressionChecker{b})
	return compressionChecker{b}
}

// Stepping checks the batches of a completed append against the cluster's compression.type. It runs
// before the node handles the result, because the node then releases their memory. It skips a follower's
// appends, and runs that keep the producer's codec (Compression is 0).
func (c compressionChecker) Stepping(m *cluster.Machine, ev broker.Event) {
	done, _ := ev.(broker.JobDone)
	j, ok := done.Job.(job.Append)
	if !ok || j.Fetched || c.Config.Compression == 0 {
		return
	}
	// A topic with a setting of its own may have changed it since the batch arrived.
	topic, ok := m.Node.Image().TopicByID(j.Log.Topic)
	isCompressionType := func(config metadata.Config) bool { return config.Name == "compression.type" }
	if !ok || metadata.IsInternal(topic.Name) || slices.ContainsFunc(topic.Configs, isCompressionType) {
		return
	}
	// The same holds for a dynamic setting of all brokers or of this one.
	for _, node := range []metadata.NodeID{metadata.EveryBroker, m.NodeID()} {
		if _, overridden := m.Node.Image().BrokerConfig(node, "compression.type"); overridden {
			return
		}
	}
	want, _ := codec.Parse(c.Config.CompressionType()) // uncompressed gives None
	for _, b := range j.Batches {
		if !b.Control() && b.Codec() != want {
			c.Check.Violate("batches are stored in their topic's codec", "%s: %s at offset %d is %s, want %s",
				m.Name, topic.Name, b.BaseOffset(), codec.Name(b.Codec()), codec.Name(want))
		}
	}
}
