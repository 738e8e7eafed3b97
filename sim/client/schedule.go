package client

import (
	"github.com/pawlbroker/pawl/sim/internal/client/schedule"
	"github.com/pawlbroker/pawl/sim/kernel"
	"github.com/pawlbroker/pawl/sim/plan"
)

// Schedule is the schedule of client actions during a run's workload. A turn is one opportunity for
// a client to act. It comes after the client's random pause or, when a recorded plan is
// replayed, exactly when the plan says.
type Schedule schedule.Schedule

// NewSchedule returns the schedule of a workload that begins now. p is the plan of the run.
func NewSchedule(k *kernel.Kernel, p *plan.Plan) *Schedule { return (*Schedule)(schedule.New(k, p)) }

// Close frees the goroutines of the schedule's clients. Call it when the run has ended, unless all are retired and idle.
func (s *Schedule) Close() { (*schedule.Schedule)(s).Close() }

// Of returns the part of the schedule that belongs to the named client.
func (s *Schedule) Of(name string) *Turns { return (*Turns)((*schedule.Schedule)(s).ForClient(name)) }

// Turns is one client's part of a Schedule.
type Turns schedule.Turns
