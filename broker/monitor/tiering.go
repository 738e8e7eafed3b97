package monitor

import (
	"fmt"
	"time"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/monitor/health"
	"github.com/pawlbroker/pawl/internal/advice"
)

// failingStore reports that the node's requests to the object store fail. Brief retriable failures are normal.
func failingStore(v *view) []health.Problem {
	t := &v.Tiering
	isBrief := int64(t.FailingFor/time.Second) < v.rule(health.ObjectStoreFailing).Threshold
	if t.StoreError == "" || isBrief && !t.StoreRejects {
		return nil
	}
	p := health.Problem{
		Kind: health.ObjectStoreFailing, Resource: nodeResource(v.Node),
		Text: fmt.Sprintf("requests to the object store have failed for %v, and %d MiB wait for their upload",
			t.FailingFor.Round(time.Second), t.UploadLagBytes>>20),
		Cause:    truncateText(t.StoreError, maxPathBytes),
		NextStep: "check the store and the network; until it is back, old records cannot be read and the disk fills up",
	}
	if t.StoreRejects {
		p.NextStep = "correct the store or its credentials, or change pawl.remote.url and restart the node"
	}
	return []health.Problem{p}
}

// failingRemoteLogs reports the tiered partitions that this node leads and cannot upload or read, although the store
// works.
func failingRemoteLogs(v *view) (problems []health.Problem) {
	nextStep := "restore an archived object, or correct its permissions; the node retries, and its log has the details"
	if !v.Config.RemoteStorageEnabled() {
		nextStep = "give this node the remote.log.storage.system.enable and pawl.remote.url of the other nodes, and restart it"
	}
	for i := range v.Partitions {
		replica := &v.Partitions[i]
		if replica.Remote == nil || replica.Remote.Error == "" {
			continue
		}
		problems = append(problems, health.Problem{
			Kind: health.RemoteLogFailing, Resource: health.Resource{Node: new(int32(v.Node)), Topic: replica.Topic, Partition: new(replica.Index)},
			Text: "an object of the partition cannot be read or written", Cause: truncateText(replica.Remote.Error, maxPathBytes),
			NextStep: nextStep,
		})
		if r := replica.Remote; r.LostFrom < r.LostTo {
			restore := advice.New("start any stopped replica, or make the objects readable in the store again")
			next := restore.Or("to give up only these records, run `pawl recover skip %s %d %d-%d`", replica.Topic, replica.Index, r.LostFrom, r.LostTo-1)
			if metadata.IsTrashName(replica.Topic) {
				next = restore.Or("to give up only these records, first run `pawl topic undelete %s`", replica.Topic).
					Or("or erase this deleted topic with `pawl topic purge %s`", replica.Topic)
			}
			problems[len(problems)-1] = advised(problems[len(problems)-1], next)
		}
	}
	return problems
}

// otherHistories reports what the store has of other copies of the cluster.
func otherHistories(v *view) (problems []health.Problem) {
	if key := v.Tiering.ForeignClaim; key != "" {
		problems = append(problems, advised(localProblem(v, health.StoreShared,
			"another copy of this cluster has used the object store, so no object is deleted",
			"the cluster was cloned, restored or rebuilt; the other copy has written "+key, ""),
			advice.New("give a clone its own copy of the prefix; once the other copy will never use this one again, run `pawl recover store`")))
	}
	if unknown := v.Tiering.Unknown; unknown.Objects > 0 {
		problems = append(problems, advised(localProblem(v, health.ObjectsKept,
			fmt.Sprintf("the store has objects of partitions that this cluster does not know: %d", unknown.Objects),
			"another copy of the cluster, or its predecessor, has written "+unknown.First, ""),
			advice.New("to serve their topics, run `pawl recover remote --from` with this cluster's pawl.remote.url; "+
				"it omits deleted topics, whose objects `pawl dump --records` exports").Or("or, unless a recovery is under way, delete them in the store")))
	}
	for i := range v.Partitions {
		if replica := &v.Partitions[i]; replica.Remote != nil && replica.Remote.Kept.Objects > 0 {
			problems = append(problems, advised(health.Problem{
				Kind: health.ObjectsKept, Resource: health.Resource{Node: new(int32(v.Node)), Topic: replica.Topic, Partition: new(replica.Index)},
				Text:  fmt.Sprintf("the store has objects whose records may not be in the partition: %d", replica.Remote.Kept.Objects),
				Cause: "a restore, a clone, a repair or an unclean election has left " + replica.Remote.Kept.First,
			}, advice.New("`pawl dump --records` exports an object, and the node's log has all keys, except for archived objects; "+
				"unless another copy of the cluster needs them, delete them in the store or let them expire with their offsets")))
		}
	}
	return problems
}
