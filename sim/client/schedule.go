package client

import (
	"github.com/pawlbroker/pawl/sim/internal/client/schedule"
	"github.com/pawlbroker/pawl/sim/kernel"
	"github.com/pawlbroker/pawl/sim/plan"
)

// Rota schedules the turns at which clients act under load: after their pauses, or exactly as
// a decided plan says.
type Rota schedule.Schedule

// NewRota returns the schedule of a load that begins now.
func NewRota(k *kernel.Kernel, p *plan.Plan) *Rota { return (*Rota)(schedule.New(k, p)) }

// Of returns the turns of a client.
func (r *Rota) Of(who string) *Turns { return (*Turns)((*schedule.Schedule)(r).Of(who)) }

// Turns are the turns of one client.
type Turns schedule.Turns
