package console

import (
	"slices"

	"github.com/pawlbroker/pawl/broker/internal/control/balance"
	"github.com/pawlbroker/pawl/broker/metadata"
)

// reassignment is a row of the reassignment list. From and To are the replicas before and after the move.
// The byte counts are summed over the new replicas, and are nil if the leader's size is unknown.
type reassignment struct {
	Topic       string            `json:"topic"`
	Partition   int32             `json:"partition"`
	State       string            `json:"state"`            // copying, queued or blocked
	Reason      string            `json:"reason,omitempty"` // why it is blocked
	From        []metadata.NodeID `json:"from"`
	To          []metadata.NodeID `json:"to"`
	CopiedBytes *int64            `json:"copiedBytes"`
	TotalBytes  *int64            `json:"totalBytes"`
}

// listReassignments lists the running reassignments, then those that the controller has planned.
func listReassignments(r *request) (any, error) {
	partitions := slices.Collect(r.image.Reassigning())
	for move := range r.image.PlannedMoves() {
		if p, ok := r.image.Partition(move.Topic, move.Index); ok && !p.Reassigning() {
			partitions = append(partitions, p)
		}
	}
	selected := paginate(&r.query, partitions)
	sizes := replicaSizes(r, selected.Items)
	return mapPage(selected, func(p *metadata.Partition) reassignment {
		// During a reassignment, p.Replicas is the union of the old and the new replicas.
		a := reassignment{Topic: r.topicName(p.Topic), Partition: p.Index, State: "copying",
			From: without(p.Replicas, p.Adding), To: without(p.Replicas, p.Removing)}
		if move, ok := r.image.PlannedMove(p.Topic, p.Index); ok && !p.Reassigning() {
			a.State, a.To = "queued", move.Replicas
		}
		if a.Reason = balance.Blocker(r.image, p, a.To); a.Reason != "" {
			a.State = "blocked"
		}
		// Each new replica has to copy as many bytes as the leader has.
		if size, ok := sizes[replica{p, p.Leader}]; ok {
			a.CopiedBytes, a.TotalBytes = new(int64), new(int64)
			for _, node := range without(a.To, a.From) {
				*a.CopiedBytes += min(size, sizes[replica{p, node}])
				*a.TotalBytes += size
			}
		}
		return a
	}), nil
}

func without(nodes, excluded []metadata.NodeID) []metadata.NodeID {
	return slices.DeleteFunc(slices.Clone(nodes), func(id metadata.NodeID) bool { return slices.Contains(excluded, id) })
}
