package probe

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/pawlbroker/pawl/broker/server/franz"
)

// This file measures how much disk space `pawl topic trim` has freed.

const (
	// freeTimeout is how long Freed waits for a full broker to free part of a segment.
	freeTimeout      = 5 * time.Second
	freePollInterval = 100 * time.Millisecond
)

// ReplicaSizes has the sizes of a partition's replicas at one time.
type ReplicaSizes struct {
	topic     string
	partition int32
	byNode    map[int32]replicaSize
}

type replicaSize struct {
	bytes    int64
	diskFull bool
}

// MeasureReplicas returns the sizes of the replicas that respond within Timeout. There are none
// without permission to describe the cluster.
func MeasureReplicas(ctx context.Context, admin *kadm.Client, topic string, partition int32) ReplicaSizes {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	var set kadm.TopicsSet
	set.Add(topic, partition)
	all, _ := admin.DescribeAllLogDirs(ctx, set) // if some brokers fail, the result still has the others
	s := ReplicaSizes{topic, partition, map[int32]replicaSize{}}
	all.Each(func(dir kadm.DescribedLogDir) {
		if p, ok := dir.Topics.Lookup(topic, partition); ok && !p.IsFuture {
			s.byNode[dir.Broker] = replicaSize{p.Size, dir.UsableBytes == 0}
		}
	})
	return s
}

// Freed says how much a partition has shrunk, summed over the replicas that were measured.
type Freed struct {
	Bytes          int64 `json:"freed_bytes"`
	RemainingBytes int64 `json:"remaining_bytes"`
	Replicas       int   `json:"replicas"`

	stillFull bool // a replica that has records is on a full disk
}

// Freed measures the replicas again, after records were deleted, and compares them with before. While a
// replica that still has records is on a full disk, it repeats the measurement for up to freeTimeout. It
// returns nil if no replica responded both times.
func (before ReplicaSizes) Freed(ctx context.Context, admin *kadm.Client) (freed *Freed) {
	for deadline := time.Now().Add(freeTimeout); len(before.byNode) > 0; {
		var f Freed
		for node, current := range MeasureReplicas(ctx, admin, before.topic, before.partition).byNode {
			if old, ok := before.byNode[node]; ok {
				f.Bytes += max(old.bytes-current.bytes, 0) // a replica that has grown meanwhile has freed nothing
				f.RemainingBytes += current.bytes
				f.Replicas++
				if current.diskFull && current.bytes > 0 {
					f.stillFull = true
				}
			}
		}
		if f.Replicas > 0 {
			freed = &f
		}
		if !f.stillFull || time.Now().After(deadline) {
			break
		}
		_ = franz.Sleep(ctx, freePollInterval)
	}
	return freed
}

// String says what was freed and, if that is not enough, what to do or to wait for.
func (f *Freed) String() string {
	const mib = 1 << 20
	const trimMore = "a replica's disk is still full: trim more, with a higher --before or in other partitions"
	text := fmt.Sprintf("freed %.1f MiB, and %.1f MiB remain (replicas: %d)", float64(f.Bytes)/mib, float64(f.RemainingBytes)/mib, f.Replicas)
	switch {
	case f.stillFull && f.Bytes == 0:
		return "freed nothing yet, and " + trimMore + "; if that frees nothing either, trim a partition to its end or delete a topic"
	case f.stillFull:
		return text + "; " + trimMore
	case f.Bytes == 0 && f.RemainingBytes > 0:
		return "freed nothing yet: deleted records are freed with their whole segment, or sooner by a broker whose disk is nearly full"
	}
	return text
}
