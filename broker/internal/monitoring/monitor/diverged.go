package monitor

import (
	"fmt"

	"github.com/pawlbroker/pawl/broker/health"
)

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
		problems = append(problems, health.Problem{
			Kind: health.ReplicaDiverged, Resource: health.Resource{Node: new(int32(v.Node)), Topic: replica.Topic, Partition: new(replica.Index)},
			Text:  fmt.Sprintf("the replica keeps committed records (%s) that its leader, node %d, lacks", replica.Diverged, state.Leader),
			Cause: "a node whose files were damaged or restored became leader while no other eligible replica was available",
			NextStep: fmt.Sprintf("to keep these records and drop what the leader has accepted since, run %s %d; to drop them, run %s %d; "+
				"pawl dump --records exports either side first", electCommand, v.Node, electCommand, state.Leader),
		})
	}
	return problems
}
