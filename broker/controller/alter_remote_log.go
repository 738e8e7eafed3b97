package controller

import (
	"math"
	"slices"

	"github.com/pawlbroker/pawl/broker/controller/epochgap"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition/tier/storeclaim"
	"github.com/pawlbroker/pawl/broker/wire"
)

// AlterRemoteLog
//
// This API is pawl's own. With tiered storage, a partition's leader sends it to replace the partition's
// metadata.RemoteLog, the list of its objects in the object store.
//
// Behavior:
//   - A broker that is not registered with the request's epoch gets STALE_BROKER_EPOCH.
//   - A change is committed if the sender leads the tiered partition in the given leader epoch, and the change
//     follows the current version and lowers neither the start nor the end offset. Other changes are ignored, and so
//     are those beyond the limits of one request.
//   - A change adds objects only if the sender's store is the one that has the cluster's other objects.
//   - After an unclean election, a change may lower the end offset; see metadata.RemoteLog.PrecedesUncleanElection.
//   - If an object has a later leader epoch than the partition, the partition gets a new one above that.
//   - A change of the claim is committed if it starts from the current lineage (package storeclaim).

func init() { handle((*Controller).alterRemoteLog) }

func (c *Controller) alterRemoteLog(image metadata.Image, req *wire.AlterRemoteLog) Result {
	if _, err := registeredBroker(image, int32(req.Node), int64(req.BrokerEpoch)); err != nil {
		return Result{Response: &wire.AlterRemoteLogResponse{ErrorCode: wire.Code(err)}}
	}
	d := c.newDraft(image)       // collects the records; d.image has them applied
	store := image.RemoteStore() // the id of the store with the cluster's objects, or 0
	if claim := req.Claim; claim != nil && claim.From == storeclaim.LineageOf(image).String() {
		_ = d.add(storeclaim.ParseLineage(claim.To).Record()) // the sender repeats a change that is not committed
	}
	for _, change := range req.Changes {
		if !mayAlterRemoteLog(d.image, req.Node, change) {
			continue
		}
		next := *change.Log
		if addsObjects(d.image.RemoteLog(next.Topic, next.Index), &next) {
			otherStore := store != 0 && store != req.Store
			if req.Store == 0 || otherStore {
				continue
			}
			store = req.Store
		}
		next.Store = store
		if err := d.add(append([]metadata.Record{&next}, epochAboveObjects(d.image, &next)...)...); err != nil {
			break // the request has reached its limits
		}
	}
	return Result{Records: d.records, Response: &wire.AlterRemoteLogResponse{}}
}

// epochAboveObjects returns the record, if one is needed, that keeps leader epochs from decreasing along a log. Objects
// that are adopted after a cold restore may have later epochs than the metadata, and consumers would take that for a truncation.
func epochAboveObjects(image metadata.Image, log *metadata.RemoteLog) []metadata.Record {
	p, _ := image.Partition(log.Topic, log.Index)
	next := *p
	for _, o := range log.Objects {
		if o.LastEpoch > p.LeaderEpoch && o.LastEpoch < math.MaxInt32-epochgap.Size {
			next.LeaderEpoch, next.Epoch = max(next.LeaderEpoch, o.LastEpoch+1), p.Epoch+1
		}
	}
	if next.Epoch == p.Epoch {
		return nil
	}
	return []metadata.Record{&next}
}

// addsObjects reports whether next lists an object that current does not. current may be nil.
func addsObjects(current, next *metadata.RemoteLog) bool {
	if current == nil {
		return len(next.Objects) > 0
	}
	// Objects are dropped from the front, so without additions next is a suffix of current.
	dropped := len(current.Objects) - len(next.Objects)
	return dropped < 0 || !slices.Equal(current.Objects[dropped:], next.Objects)
}

// mayAlterRemoteLog reports whether a change is valid, comes from the partition's leader and directly follows
// the current state. It must have the next version, and the same generation, which counts how often tiering was disabled.
func mayAlterRemoteLog(image metadata.Image, sender metadata.NodeID, change wire.RemoteLogChange) bool {
	next := change.Log
	p, ok := image.Partition(next.Topic, next.Index)
	if !ok || p.Leader != sender || p.LeaderEpoch != change.LeaderEpoch {
		return false
	}
	if t, _ := image.TopicByID(next.Topic); !t.Tiered() || next.Validate() != nil {
		return false
	}
	current := image.RemoteLog(next.Topic, next.Index)
	if current == nil {
		current = &metadata.RemoteLog{}
	}
	follows := next.Version == current.Version+1 && next.Generation == current.Generation
	return follows && next.Start >= current.Start && (next.End() >= current.End() || current.PrecedesUncleanElection(p))
}
