package monitor

import (
	"fmt"
	"slices"

	"github.com/pawlbroker/pawl/broker/monitor/health"
	"github.com/pawlbroker/pawl/internal/advice"
)

const unverifiedCause = "a restarted node became leader after pawl.recovery.wait.ms, without a comparison with this " +
	"log; if any node's files were damaged or restored, or the topic has pawl.flush=os, this may be the only copy of acknowledged records; " +
	"otherwise they were never acknowledged with acks=all"

// divergedReplicas reports the local followers that refuse to truncate, because they have committed
// records that their leader lacks.
func divergedReplicas(v *view) (problems []health.Problem) {
	for i := range v.Partitions {
		replica := &v.Partitions[i]
		// Diverged describes the records that the leader lacks.
		if replica.Diverged == "" {
			continue
		}
		state, ok := v.Image.Partition(replica.TopicID, replica.Index)
		if !ok {
			continue
		}
		const elect = "`pawl cluster elect %s %d --unclean --replica %d`"
		keep := advice.New(elect, replica.Topic, replica.Index, v.Node)
		if !slices.Contains(state.Replicas, v.Node) { // a reassignment has removed it
			keep = advice.New("`pawl cluster move %s %d --to %s,%d --no-wait` and ", replica.Topic, replica.Index, formatNodes(state.Replicas), v.Node).Join(keep)
		}
		cause := "a node whose files were damaged or restored became leader while no other eligible replica was available"
		if state.UnverifiedEpoch > state.UncleanEpoch {
			cause = unverifiedCause
		}
		if replica.SetAsideFailure != "" {
			cause += "; the replica rejoins by itself once it can set them aside: " + replica.SetAsideFailure
		}
		next := advice.New("to keep these records and drop what the leader has accepted since, run ").Join(keep).
			Or("to drop them, run "+elect+"; `pawl dump --records` exports either side first", replica.Topic, replica.Index, state.Leader)
		problems = append(problems, advised(health.Problem{
			Kind: health.ReplicaDiverged, Resource: health.Resource{Node: new(int32(v.Node)), Topic: replica.Topic, Partition: new(replica.Index)},
			Text:  fmt.Sprintf("the replica keeps committed records (%s) that its leader, node %d, lacks", replica.Diverged, state.Leader),
			Cause: cause,
		}, next))
	}
	return problems
}
