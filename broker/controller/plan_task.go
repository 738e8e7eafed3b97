package controller

import (
	"errors"
	"math"

	"github.com/pawlbroker/pawl/broker/controller/balance"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/internal/assert"
)

// maxPlanRestarts is how often a plan begins again because its input has changed. After
// that it is computed in one call, so that a changing cluster cannot starve it.
const maxPlanRestarts = 2

// errPlanPending says that a PlanTask has more to do.
var errPlanPending = errors.New("the plan is not finished")

// A PlanTask splits the computation of a rebalance plan into slices, so that it does not block the event
// loop. The caller passes the task to TryBalance or TryAutoBalance. If that reports that it is not done,
// the caller calls Continue, once per event, until it returns true, and then repeats the first call with
// the current image. Planning restarts if the replica placement has changed meanwhile.
type PlanTask struct {
	// SliceSteps is about how many replicas one call examines. Zero means no limit.
	SliceSteps int

	planner  *balance.Planner
	restarts int
}

// Continue does the next slice of work, and reports whether the plan is complete.
func (t *PlanTask) Continue() bool {
	if t.planner == nil {
		return true
	}
	if t.SliceSteps == 0 || t.restarts > maxPlanRestarts {
		return t.planner.Run(math.MaxInt)
	}
	return t.planner.Run(t.SliceSteps)
}

// plan returns the target replicas of each partition, but computes only the next
// slice of the work. It returns errPlanPending if more remains.
func (t *PlanTask) plan(nodes []balance.Node, partitions []balance.Partition, opts balance.Options) ([][]metadata.NodeID, error) {
	// Discard the work done so far if the input is no longer the one that the planner began with.
	if t.planner != nil && !t.planner.Matches(nodes, partitions, opts) {
		assert.Reached("controller: placement changed during planning")
		t.planner = nil
		t.restarts++
	}
	if t.planner == nil {
		t.planner = balance.NewPlanner(nodes, partitions, opts)
	}
	if finished := t.Continue(); !finished {
		assert.Reached("controller: planning continues in a later event")
		return nil, errPlanPending
	}
	return t.planner.Result()
}
