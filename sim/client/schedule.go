package client

import (
	"github.com/pawlbroker/pawl/sim/internal/client/schedule"
	"github.com/pawlbroker/pawl/sim/kernel"
	"github.com/pawlbroker/pawl/sim/plan"
)

// Rota is the schedule of client actions during a run's workload. A turn is one opportunity for
// a client to act. It comes after the client's random pause or, when a recorded plan is
// replayed, exactly when the plan says.
type Rota schedule.Schedule

// NewRota returns the schedule of a load that begins now.
func NewRota(k *kernel.Kernel, p *plan.Plan) *Rota { return (*Rota)(schedule.New(k, p)) }

// Of returns the part of the schedule that belongs to the named client.
func (r *Rota) Of(who string) *Turns { return (*Turns)((*schedule.Schedule)(r).Of(who)) }

// Turns is one client's part of a Rota.
type Turns schedule.Turns
