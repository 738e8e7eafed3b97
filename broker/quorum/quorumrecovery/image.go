package quorumrecovery

import (
	"fmt"
	"math"
	"slices"

	"github.com/pawlbroker/pawl/broker/controller"
	"github.com/pawlbroker/pawl/broker/controller/epochgap"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition/tier/storeclaim"
	"github.com/pawlbroker/pawl/storage/record"
)

// This file builds the metadata image with which a recovered quorum starts. It is based on that of the
// survivor, the node from whose directory the quorum is rebuilt.
//
// The survivor's image may be out of date. The lost voters may have issued leader epochs, partition epochs,
// broker epochs and producer ids that it never saw, and that clients and other nodes still hold. To avoid
// issuing them again, advanceCounter raises each of these counters by a large gap.
//
// The gap alone would let two recoveries from different survivors arrive at the same numbers. Each recovery
// therefore has a generation, a number that grows with the wall clock, and every counter also advances at
// least to a multiple of that.

const (
	// counterGap is the gap for the 32-bit epochs of a partition.
	counterGap = epochgap.Size
	// Broker epochs and producer ids have 64 bits, so their gaps and generations are multiplied by these
	// factors.
	brokerEpochScale = epochgap.BrokerSize / counterGap
	producerIDScale  = 1 << 20

	// A generation is the seconds since 2025. The limit leaves room in epochs of 32 bits.
	generationOriginMillis = 1735689600_000
	maxGeneration          = 1 << 30

	holdMillis = 24 * 60 * 60 * 1000
)

func generationAt(now record.Timestamp) uint32 {
	seconds := (int64(now) - generationOriginMillis) / 1000
	return uint32(min(max(seconds, 1), maxGeneration))
}

// advanceCounter advances a counter by counterGap*scale, and at least to generation*scale.
func advanceCounter(counter int64, generation uint32, scale int64) int64 {
	return max(counter+counterGap*scale, int64(generation)*scale)
}

// recoveredImage returns the image with which the new quorum starts.
// All brokers are fenced but stay registered, so that the
// controller can tell those that return with their directories from those that return empty.
func (d *Directory) recoveredImage(generation uint32) (metadata.Image, error) {
	var nodes []metadata.NodeID
	for b := range d.Image.Brokers() {
		nodes = append(nodes, b.Node)
	}
	// Use a temporary controller to compute the records that fence all brokers.
	fencing := controller.New(controller.DefaultConfig()).Fence(d.Image, nodes)
	image, _, err := metadata.Apply(d.Image, d.Image.Offset(), fencing.Records)
	if err != nil {
		return image, err
	}
	records := []metadata.Record{
		&metadata.BrokerEpochs{Next: metadata.BrokerEpoch(advanceCounter(int64(image.NextBrokerEpoch()), generation, brokerEpochScale))},
		&metadata.ProducerIDs{Next: record.ProducerID(advanceCounter(int64(image.NextProducerID()), generation, producerIDScale))},
	}
	// The lost voters may have committed more objects. Without its claims the cluster finds that it was rolled back.
	if len(storeclaim.LineageOf(image).Runs) > 0 {
		records = append(records, storeclaim.Lineage{}.Record())
	}
	for t := range image.AllTopics() {
		// The operator needs time to repeat what the lost voters may have committed: a longer retention, or an undelete.
		if !metadata.IsInternal(t.Name) {
			records = append(records, t.SuspendRetention(holdMillis))
		}
		for p := range image.Partitions(t.ID) {
			leaderEpoch := advanceCounter(int64(p.LeaderEpoch), generation, 1)
			epoch := advanceCounter(int64(p.Epoch), generation, 1)
			if max(leaderEpoch, epoch) > math.MaxInt32-counterGap {
				return image, fmt.Errorf("the epochs of %s-%d are exhausted", t.Name, p.Index)
			}
			next := d.preferOwnReplica(*p)
			next.LeaderEpoch = record.LeaderEpoch(leaderEpoch)
			next.Epoch = metadata.PartitionEpoch(epoch)
			records = append(records, &next)
		}
	}
	image, _, err = metadata.Apply(image, image.Offset(), records)
	return image, err
}

// preferOwnReplica makes the survivor the only eligible leader replica (ELR) of p if it has all committed
// records, so that the election waits for no other node. In any case its replica, if it has one, becomes the
// last known ELR. That is the first choice of an unclean election, ahead of nodes that return empty.
func (d *Directory) preferOwnReplica(p metadata.Partition) metadata.Partition {
	onlySurvivor := []metadata.NodeID{d.Node()}
	if slices.Contains(p.Replicas, d.Node()) {
		p.LastKnownELR = onlySurvivor
	}
	if d.HasAllCommitted(&p) {
		p.ELR, p.Quorum = onlySurvivor, metadata.QuorumCommit{}
		p.Restarted = nil // the ELR members that may have lost records
	}
	return p
}
