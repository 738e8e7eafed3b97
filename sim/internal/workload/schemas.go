package workload

import (
	"errors"
	"fmt"
	"time"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/sim/internal/checker/liveness"
	"github.com/pawlbroker/pawl/sim/internal/checker/schemas"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/client/schemaclient"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/kernel"
)

const (
	// schemaRounds and healedSchemaRounds are the most turns that each client takes under load, and after it.
	schemaRounds, healedSchemaRounds = 30, 6
	// firstAuditVariant is above the variants that clients draw. A variant is a number that makes a schema distinct.
	firstAuditVariant = 100
)

// schemaWorkload runs clients of the schema registry, and checks the history of their operations. After the faults it
// audits the registry: a new client reads all of it and registers one more schema. Unless the run tests an upgrade, a
// producer also writes to a topic with schema validation (see validates, in schemas_validation.go).
type schemaWorkload struct {
	set     *Set
	load    schemaclient.Workload
	actors  []schemaActor
	clients []backgroundClient // of the actors
	// waived is set once faults may have destroyed records of the registry. The history is checked up to then.
	waived bool
	audits int // counts the audits, each of which needs its own connections and schema
}

// schemaActor is a client and what it does in a turn. act calls describe before it blocks.
type schemaActor struct {
	*schemaclient.Client
	act func(describe func(string))
}

func schemaRegistry(s *Set) hooks {
	if s.Config.Schemas.Clients == 0 {
		return hooks{}
	}
	w := &schemaWorkload{set: s}
	w.load = schemaclient.Workload{
		WallClock: s.Clocks.Now,
		History:   schemas.History{Violate: w.violate},
		Observe:   w.checkBeforeDataLoss,
		Count:     func(event string) { s.Count("schemas: " + event) },
	}
	h := hooks{start: w.start, verify: w.verify, verifyRestarted: w.audit}
	// The registry's topic, __pawl_schemas, shares this setting with the transaction log.
	if s.Config.Transactions.Writers == 0 { // otherwise the transactions workload sets it
		h.settings = []metadata.Config{cluster.Setting("transaction.state.log.min.isr", s.Config.MinISR)}
	}
	h.topics = []kafka.NewTopic{s.NewTopic(schemaclient.Validated.Name, 1)}
	h.prepare = w.enableValidation
	return h
}

func (w *schemaWorkload) start() {
	for _, name := range numberedNames("schema-client", w.set.Config.Schemas.Clients) {
		client := w.newClient(name)
		w.startActor(client, func(describe func(string)) {
			op := w.load.Draw(client.Rand)
			describe(op.String())
			client.Act(op)
		})
	}
	producer := w.newProducer(w.newClient("schema-producer"))
	w.startActor(producer.Client, func(describe func(string)) {
		describe("produce to " + schemaclient.Validated.Name)
		producer.Act()
	})
	w.set.background = append(w.set.background, w.clients...)
}

// newClient returns the client of the next actor.
func (w *schemaWorkload) newClient(name string) *schemaclient.Client {
	s, i := w.set, len(w.actors)
	timeout := max(2*s.requestTimeout(), 400*time.Millisecond)
	conns := s.connect(i%len(s.Shared), schemaConnections+i, timeout)
	return w.load.NewClient(s.newSequential(name, conns), timeout)
}

// startActor gives a client a turn in each round. The clients start together, so that their few operations overlap.
func (w *schemaWorkload) startActor(c *schemaclient.Client, act func(describe func(string))) {
	s := w.set
	w.actors, w.clients = append(w.actors, schemaActor{c, act}), append(w.clients, c)
	round := max(cluster.Millis(s.Config.DurationMillis)/schemaRounds, 50*time.Millisecond)
	scheduleNext := func() {
		untilNextRound := round - time.Duration(s.Kernel.Now())%round
		c.ScheduleTurn(untilNextRound + kernel.Between(c.Rand, 0, time.Millisecond))
	}
	scheduleNext()
	c.TakeTurnsUntil(func() bool { return s.FaultsEnded }, func() {
		act(c.Describe)
		scheduleNext()
	})
}

func (w *schemaWorkload) idle() bool { return allIdle(w.clients) }

func (w *schemaWorkload) violate(check, format string, args ...any) {
	if !w.waived && !(check == schemas.CheckLinearizable && w.set.Exempt.ExcusesStale()) {
		w.set.Check.Violate(check, format, args...)
	}
}

// checkBeforeDataLoss is called before each result is recorded. Once faults may have destroyed records of the
// registry, it checks the history so far, and waives all later checks.
func (w *schemaWorkload) checkBeforeDataLoss() {
	if w.set.DataLost() {
		w.checkHistory()
		w.waived = true
	}
}

// checkHistory checks the operations so far.
func (w *schemaWorkload) checkHistory() {
	if w.waived {
		return
	}
	if w.load.History.Check() {
		w.load.Count("history checked")
	} else {
		w.load.Count("history too long to check")
		w.set.Exempt.Skip("schema history search limit")
	}
}

// mustServe reports whether the registry is required to be available. It first brings w.waived up to date, which may
// check the history.
func (w *schemaWorkload) mustServe() bool {
	w.checkBeforeDataLoss()
	return !w.waived && !w.set.LivenessWaived()
}

// verify runs after the faults have ended. Before the audit it gives the clients a few more turns, because in many runs
// the registry is unavailable for most of the load.
func (w *schemaWorkload) verify() {
	s := w.set
	for round := 0; round < healedSchemaRounds && w.mustServe() && w.idle(); round++ {
		for i, actor := range w.actors {
			actor.Rand = s.Kernel.Stream("schema client after faults", uint64(i), uint64(round))
			actor.Go(func() { actor.act(func(string) {}) })
		}
		s.RunUntil(cluster.HealLimit, w.idle)
	}
	w.audit()
	w.scanValidated()
}

// audit reads the whole registry and checks the history. After the nodes have restarted, the reads show what the
// coordinator loads from the compacted topic.
func (w *schemaWorkload) audit() {
	s := w.set
	if w.mustServe() {
		w.audits++
		conns := s.connect(s.probeHost(), schemaAuditConnections+w.audits, liveness.ClientTimeout)
		auditor := w.load.NewClient(s.newSequential(fmt.Sprint("schema-audit-", w.audits), conns), cluster.HealLimit)
		failure := errors.New("the final reads do not finish")
		auditor.Go(func() { failure = auditor.Audit(firstAuditVariant + w.audits) })
		s.RunUntil(10*cluster.HealLimit, func() bool { return auditor.Idle() && w.idle() })
		if failure != nil && w.mustServe() {
			w.violate(schemas.CheckAvailable, "without faults: %v", failure)
		}
		conns.Disconnect()
		s.AwaitConvergence()
	}
	if !s.Ended() {
		w.checkHistory()
	}
}
