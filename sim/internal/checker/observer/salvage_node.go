package observer

import (
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/monitor/health"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/internal/objstore"
	"github.com/pawlbroker/pawl/internal/objstore/simstore"
	"github.com/pawlbroker/pawl/sim/simdisk"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

// This file checks that a node can start after a salvage, which rebuilds the logs of a corrupt data directory by
// scanning its files. salvageChecker salvages a copy of a directory at the end of a run, and then calls serveSalvaged.

// maxStartSteps bounds the events of a single node's start.
const maxStartSteps = 5000

// isolatedHost runs a single node outside the simulation, without clients or faults.
type isolatedHost struct {
	now  clock.Instant
	wall record.Timestamp
	jobs []job.Job

	objects       *simstore.Store   // or nil
	objectResults []objstore.Result // not delivered
}

func (h *isolatedHost) Now() clock.Instant                 { return h.now }
func (h *isolatedHost) Wall() record.Timestamp             { return h.wall }
func (h *isolatedHost) Submit(j job.Job)                   { h.jobs = append(h.jobs, j) }
func (*isolatedHost) Reply(broker.Caller, wire.Response)   {}
func (*isolatedHost) Log(slog.Level, string, ...slog.Attr) {}

// Start implements broker.Objects.
func (h *isolatedHost) Start(id objstore.TaskID, task objstore.Task) {
	h.objectResults = append(h.objectResults, objstore.Run(h.objects, id, task))
}

// copyStore returns a store with the same objects and no faults, or nil for nil.
func copyStore(original *simstore.Store) *simstore.Store {
	if original == nil {
		return nil
	}
	store := simstore.New(rand.New(rand.NewPCG(1, 1)), func() time.Duration { return 0 })
	for _, key := range original.Keys() {
		data, _ := original.Peek(key)
		store.Set(key, data)
	}
	return store
}

// serveSalvaged starts a single node on a salvaged disk. It must lead every partition, and each high
// watermark must reach the log end that the salvage plan promised.
func serveSalvaged(disk *simdisk.Disk, objects *simstore.Store, cfg broker.Config, wall record.Timestamp, plan *storage.Salvage) (err error) {
	defer func() {
		//pawl:allow recover this is a host, and it reports the panic as a violation
		if p := recover(); p != nil {
			err = fmt.Errorf("the node panics: %v", p)
		}
	}()
	host := &isolatedHost{wall: wall, objects: objects}
	store := job.NewHolder(disk, storage.DefaultConfig())
	cfg.Monitor = health.Options{}
	node := broker.New(cfg, broker.Env{
		Clock: host, Disk: host, Network: host, Log: host, Objects: host,
		Rand: rand.New(rand.NewPCG(1, 1)),
		Stop: func(reason error) { err = errors.Join(errors.New("the node stops"), reason) },
	})

	ready := false
	// Step the node until it is ready and has no disk job or object store task left. Complete them one at a time, and when
	// there is none, advance the clock to its next timer.
	for steps := 0; steps < maxStartSteps && err == nil && (!ready || len(host.jobs)+len(host.objectResults) > 0); steps++ {
		switch {
		case len(host.jobs) > 0:
			result := job.Run(store, host.jobs[:1])[0]
			host.jobs = host.jobs[1:]
			node.Step(broker.JobDone{Result: result})
		case len(host.objectResults) > 0:
			result := host.objectResults[0]
			host.objectResults = host.objectResults[1:]
			node.Step(broker.ObjectDone{Result: result})
		default:
			host.now = max(host.now, node.NextWake())
			node.Step(broker.Wake{})
		}
		_, ready = node.Ready()
	}
	if err != nil {
		return err
	}
	if !ready {
		return errors.New("the node does not become ready")
	}
	for _, status := range node.Table().Status() {
		i := slices.IndexFunc(plan.Logs, func(l storage.SalvagedLog) bool { return l.ID == status.Log })
		belowPlannedEnd := i >= 0 && status.HighWatermark < plan.Logs[i].End
		if status.Corruption != nil || !status.Leads || belowPlannedEnd {
			return fmt.Errorf("%s-%d has high watermark %d, leads=%t, corruption=%v",
				status.Topic, status.Log.Partition, status.HighWatermark, status.Leads, status.Corruption)
		}
	}
	return nil
}
