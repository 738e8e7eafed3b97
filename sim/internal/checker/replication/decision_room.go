package replication

// This file checks that planned moves leave room for new records.

import (
	"slices"

	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

// CheckYields is the promise that work which no user has ordered neither stops nor overrides a user's. Package decision
// has its rules for the controller.
const CheckYields = "automatic work yields to users"

// roomForNewRecords is the space above the reserve that automatic work leaves free.
func roomForNewRecords(measured job.Result) int64 { return min(measured.Space.Total/10, 4<<30) }

// lacksRoomForCopies reports whether a measurement leaves at most half of the room for new records.
func lacksRoomForCopies(measured job.Result, reserveBytes int64) bool {
	return measured.Space.Total > 0 && measured.Space.Free-reserveBytes <= roomForNewRecords(measured)/2
}

// checkPlannedCopy checks a follower's append at an offset. No commit waits for a new replica that lacks committed records.
func (c *DecisionChecker) checkPlannedCopy(follower *replicaState, offset record.Offset) {
	node := follower.node
	if !node.dirs[follower.dir].lacksRoom || follower.move.releasesJobs || offset >= follower.process.evidence.leaderHighWatermark {
		return
	}
	image := c.Host.Image(node.index())
	if _, isPlanned := image.PlannedMove(follower.id.Topic, follower.id.Partition); !isPlanned {
		return
	}
	p, _ := image.Partition(follower.id.Topic, follower.id.Partition)
	if slices.Contains(p.Adding, node.id) && !slices.Contains(slices.Concat(p.ISR, p.ELR), node.id) {
		c.Violate(CheckYields, "a planned copy takes the room for new records: %s on node %d, at offset %d", follower.name(), node.id, offset)
	}
}
