package monitor

import (
	"fmt"
	"slices"

	"github.com/pawlbroker/pawl/broker/health"
)

const unverifiedCause = "a restarted node became leader after pawl.recovery.wait.ms, without a comparison with this " +
	"log; if no node's files were damaged or restored, these records were never acknowledged with acks=all"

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
		electCommand := fmt.Sprintf("pawl cluster elect %s %d --unclean --replica", replica.Topic, replica.Index)
		keep := fmt.Sprintf("%s %d", electCommand, v.Node)
		if !slices.Contains(state.Replicas, v.Node) { // a reassignment has removed it
			keep = fmt.Sprintf("pawl cluster move %s %d --to %s,%d --no-wait and %s", replica.Topic, replica.Index, formatNodes(state.Replicas), v.Node, keep)
		}
		cause := "a node whose files were damaged or restored became leader while no other eligible replica was available"
		if state.UnverifiedEpoch > state.UncleanEpoch {
			cause = unverifiedCause
		}
		if replica.SetAsideFailure != "" {
			cause += "; the replica rejoins by itself once it can set them aside: " + replica.SetAsideFailure
		}
		problems = append(problems, health.Problem{
			Kind: health.ReplicaDiverged, Resource: health.Resource{Node: new(int32(v.Node)), Topic: replica.Topic, Partition: new(replica.Index)},
			Text:  fmt.Sprintf("the replica keeps committed records (%s) that its leader, node %d, lacks", replica.Diverged, state.Leader),
			Cause: cause,
			NextStep: fmt.Sprintf("to keep these records and drop what the leader has accepted since, run %s; to drop them, run %s %d; "+
				"pawl dump --records exports either side first", keep, electCommand, state.Leader),
		})
	}
	return problems
}
