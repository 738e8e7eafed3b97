package monitor

import (
	"fmt"

	"github.com/pawlbroker/pawl/broker/health"
)

// divergedReplicas reports the local followers that refuse to truncate, because they have committed
// records that their leader lacks.
func divergedReplicas(v *view) (problems []health.Problem) {
	for i := range v.Partitions {
		r := &v.Partitions[i]
		// Diverged describes the records that the leader lacks.
		if r.Diverged == "" {
			continue
		}
		state, ok := v.Image.Partition(r.TopicID, r.Index)
		if !ok {
			continue
		}
		elect := fmt.Sprintf("pawl cluster elect %s %d --unclean --replica", r.Topic, r.Index)
		problems = append(problems, health.Problem{
			Kind: health.ReplicaDiverged, Resource: health.Resource{Node: new(int32(v.Node)), Topic: r.Topic, Partition: new(r.Index)},
			Text:  fmt.Sprintf("the replica keeps committed records (%s) that its leader, node %d, lacks", r.Diverged, state.Leader),
			Cause: "a node whose files were damaged or restored became leader while no other eligible replica was available",
			NextStep: fmt.Sprintf("to keep these records and drop what the leader has accepted since, run %s %d; to drop them, run %s %d; "+
				"pawl dump --records exports either side first", elect, v.Node, elect, state.Leader),
		})
	}
	return problems
}
