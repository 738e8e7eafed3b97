package migration

import (
	"log/slog"
	"time"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/link"
	"github.com/pawlbroker/pawl/broker/link/linkwire"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/sim/internal/client/coroutine"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
)

// linkUser is the engines' principal on the source, where it may only read and describe.
const linkUser = "link"

// engines hosts a link engine in each process of the destination.
type engines struct {
	cluster.NopObserver
	*migration
	tuning    link.Tuning
	all       []*engine       // including those of earlier processes
	clientIDs map[string]bool // on the source

	likeKafka    bool     // see imitateKafka
	delayPercent int      // of the requests that change the destination
	delayed      []func() // each sends one of them
}

// engine is the kclient.Runtime of a link.Engine, which pauses and ends with its broker's process.
type engine struct {
	*coroutine.Process
	*link.Engine
	host    *engines
	machine *cluster.Machine
}

func hostEngines(m *migration) *engines {
	h := &engines{migration: m, clientIDs: map[string]bool{}, likeKafka: m.oneIn(3), tuning: link.Tuning{
		Poll: 25 * time.Millisecond, SyncInterval: pick(m.rng, 300*time.Millisecond, time.Second), FetchWait: 200 * time.Millisecond,
		Quiet: 20 * time.Millisecond, FetchBytes: pick[int32](m.rng, 300, 3000, 1<<20),
	}}
	m.dest.NewNode = h.newNode
	m.dest.Observers = append(m.dest.Observers, h)
	m.source.Identify = func(_ *cluster.Machine, req *wire.Request) {
		if h.clientIDs[req.ClientID] {
			req.Principal = "User:" + linkUser
		}
	}
	return h
}

func (h *engines) newNode(cfg broker.Config, env broker.Env) cluster.Node {
	e := &engine{Process: coroutine.New(h.dest.Kernel, h.dest.Clocks.Now()), host: h, machine: h.dest.Running}
	env.LinkCall = func(call linkwire.Call) { e.start(func() { e.Serve(call) }) }
	node := broker.New(cfg, env)
	e.Engine = link.New(link.Env{
		Runtime: e, Go: e.start, Node: e.machine.NodeID(), ClusterID: h.dest.ID, Image: node.Image, Tuning: h.tuning,
		Connect: func() (link.Conn, error) { return &conn{engine: e, site: h.dest}, nil },
		Dial:    func([]string, []byte) (link.Conn, error) { return &conn{engine: e, site: h.source}, nil },
		Log:     slog.New(slog.DiscardHandler), //pawl:allow os nothing is written
	})
	e.start(e.Run)
	h.all = append(h.all, e)
	return node
}

// Exiting implements cluster.Observer.
func (h *engines) Exiting(m *cluster.Machine) {
	for _, e := range h.all {
		if e.machine == m {
			e.Kill()
		}
	}
}

func (h *engines) close() {
	for _, e := range h.all {
		e.Close()
	}
}

func (e *engine) start(task func()) {
	if e.Err() == nil && !e.host.ended { // the final checks run each cluster alone
		e.Go(e.host.guard(task))
	}
}

func (e *engine) Parallel(n int, worker func()) { e.Process.Parallel(n, e.host.guard(worker)) }

func (e *engine) Sleep(d time.Duration) error {
	err := e.Process.Sleep(d)
	for err == nil && e.machine.Paused() {
		err = e.Process.Sleep(e.host.tuning.Poll)
	}
	return err
}
