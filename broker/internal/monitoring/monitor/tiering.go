package monitor

import (
	"fmt"
	"time"

	"github.com/pawlbroker/pawl/broker/health"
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
	nextStep := "if an object is missing or corrupt, restore it in the store, or give up its records with pawl topic trim; the node's log has their offsets"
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
	}
	return problems
}
