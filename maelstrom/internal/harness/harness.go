// Package harness runs Maelstrom's kafka workload without a JVM: it starts nodes,
// routes their messages, injects faults, drives clients and checks the history.
// In that workload a key names a log, like a Kafka partition. A client sends values
// to keys, assigns itself some keys, and polls them and commits its offsets. The
// nemesis is Jepsen's name for the fault injector.
//
// Network faults are latency and partitions, including one-way ones. Node faults
// are kill -9 and restart of one or all nodes, SIGSTOP and SIGCONT, and permanent
// failure. Not modelled: power loss, message loss or duplication outside
// partitions, Maelstrom's services such as lin-kv, and clock faults.
//
// Nodes run in real time, so a seed fixes the faults and the load but not the run.
package harness

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pawlbroker/pawl/maelstrom/internal/checker"
	"github.com/pawlbroker/pawl/maelstrom/internal/protocol"
)

// Fault is a kind of fault that the nemesis can cause.
type Fault string

// The kinds of fault.
const (
	Partition Fault = "partition"
	OneWay    Fault = "one-way"  // drops messages in one direction only; not in Maelstrom
	Kill      Fault = "kill"     // kills one node and restarts it
	KillAll   Fault = "kill-all" // kills all nodes at once and restarts them
	Pause     Fault = "pause"    // suspends one node
)

// Config describes a run. The names follow Maelstrom's options.
type Config struct {
	Seed         uint64
	NodeCount    int
	Concurrency  int           // number of clients; client i uses node i mod NodeCount
	Rate         int           // operations per second, over all clients
	TimeLimit    time.Duration // length of the main phase
	KeyCount     int           // number of keys being written at a time
	MaxWrites    int           // sends after which a key is retired
	AssignEvery  int           // one in this many operations is an assign
	CrashEvery   time.Duration // mean time between crashes of one client
	RPCTimeout   time.Duration
	Latency      time.Duration // mean delay between nodes
	Faults       []Fault       // the kinds to inject; may be empty
	FaultEvery   time.Duration // mean length of a fault, and of the interval after it
	Deaths       int           // number of nodes, from the first, killed permanently soon after half of TimeLimit
	Settle       time.Duration // wait between healing the last fault and the final polls
	FinalTime    time.Duration // time limit of a client's final polls
	Availability float64       // minimum fraction of operations that must be ok
}

// DefaultConfig returns Maelstrom's defaults, with two clients per node.
func DefaultConfig() Config {
	return Config{
		Seed: 1, NodeCount: 1, Concurrency: 2, Rate: 100, TimeLimit: 20 * time.Second,
		KeyCount: 10, MaxWrites: 16, AssignEvery: 64, CrashEvery: 30 * time.Second,
		RPCTimeout: 5 * time.Second, FaultEvery: 5 * time.Second,
		Settle: 10 * time.Second, FinalTime: 10 * time.Second,
	}
}

// Result is the outcome of a run.
type Result struct {
	Config    Config
	History   checker.History
	Verdict   checker.Verdict
	Muted     []string // nodes whose output was ignored after an invalid line, with the reason
	Malformed []string // responses that broke the schema
	Faults    map[Fault]int
	Messages  int // number of messages routed
	Between   int // those of them between nodes
}

// Valid reports whether the run passed Maelstrom's checks and the additional ones, without
// any of the errors that Maelstrom only logs.
func (r Result) Valid() bool {
	return r.Verdict.Valid(r.Config.Availability) && len(r.Muted) == 0 && len(r.Malformed) == 0
}

func (r Result) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "seed %d: %d operations, %d commits, %d lists, %d messages (%d between nodes), faults %v\n%s",
		r.Config.Seed, len(r.History.Ops), len(r.History.Commits), len(r.History.Lists), r.Messages, r.Between, r.Faults, r.Verdict)
	for _, m := range r.Muted {
		fmt.Fprintf(&b, "\nmuted: %s", m)
	}
	if len(r.Malformed) > 0 {
		fmt.Fprintf(&b, "\nmalformed responses: %d, first %s", len(r.Malformed), r.Malformed[0])
	}
	return b.String()
}

// run is the state of a run in progress.
type run struct {
	cfg          Config
	net          *network
	keys         *keyGenerator
	start        time.Time
	stop         chan struct{} // closed when a node has failed unexpectedly
	clientNumber atomic.Int64
	mu           sync.Mutex
	history      checker.History
	malformed    []string
	faults       map[Fault]int
	deadCount    int // number of nodes, from the first, killed permanently
}

func (r *run) now() time.Duration { return time.Since(r.start) }

// Run runs the workload on nodes started by launch. It returns an error, and no verdict, if
// a node fails to start or exits unexpectedly.
func Run(cfg Config, launch Launcher) (Result, error) {
	var names []string
	for i := range cfg.NodeCount {
		names = append(names, "n"+strconv.Itoa(i))
	}
	r := &run{
		cfg: cfg, start: time.Now(), stop: make(chan struct{}), faults: map[Fault]int{},
		net:  newNetwork(launch, names, cfg.Latency, cfg.Seed),
		keys: newKeyGenerator(cfg.KeyCount, cfg.MaxWrites, cfg.Seed),
	}
	defer r.net.close()
	if err := r.bootAll(names); err != nil {
		return Result{}, err
	}

	// Main phase: the workers run while the nemesis injects faults.
	r.start = time.Now()
	var clients, nemesis sync.WaitGroup
	mainPhaseDone := make(chan struct{}) // closed when the main phase ends
	nemesis.Go(func() { r.runNemesis(mainPhaseDone) })
	clients.Go(r.stopOnNodeExit)
	for i := range cfg.Concurrency {
		clients.Go(func() { r.runWorker(i) })
	}
	clients.Wait()
	close(mainPhaseDone)
	nemesis.Wait()
	if err := r.net.failure(); err != nil {
		return Result{}, err
	}

	// Final phase: with the faults healed, read everything back.
	time.Sleep(cfg.Settle)
	for i := range cfg.Concurrency {
		clients.Go(func() { r.finalPolls(i) })
	}
	clients.Wait()
	r.finalLists()
	if err := r.net.failure(); err != nil {
		return Result{}, err
	}

	r.net.mu.Lock()
	defer r.net.mu.Unlock()
	return Result{
		Config: cfg, History: r.history, Verdict: checker.Check(r.history),
		Muted: r.net.muted, Malformed: r.malformed, Faults: r.faults,
		Messages: r.net.messages, Between: r.net.peerMessages,
	}, nil
}

// initTimeout limits the wait for a node's response to init.
const initTimeout = 10 * time.Second

// bootAll boots nodes at once, as Maelstrom does. A node may wait for the others before it responds to init.
func (r *run) bootAll(names []string) error {
	errs := make([]error, len(names))
	var boots sync.WaitGroup
	for i, name := range names {
		boots.Go(func() { errs[i] = r.boot(name) })
	}
	boots.Wait()
	return errors.Join(errs...)
}

// boot starts a node and waits for its response to init.
func (r *run) boot(name string) error {
	if err := r.net.start(name); err != nil {
		return err
	}
	c := r.newClient(-1, name) // no process number, since init is not part of the history
	defer c.close()
	request := protocol.InitRequest{Header: protocol.Header{Type: protocol.Init}, NodeID: name, NodeIDs: r.net.names}
	var response protocol.Header
	if err := c.call(&request, &request.Header, protocol.InitOK, &response, initTimeout); err != nil {
		return errors.Join(fmt.Errorf("init of %s: %w", name, err), r.net.failure())
	}
	return nil
}

// stopOnNodeExit ends the main phase early if a node has failed.
func (r *run) stopOnNodeExit() {
	for r.now() < r.cfg.TimeLimit {
		time.Sleep(100 * time.Millisecond)
		if r.net.failure() != nil {
			close(r.stop)
			return
		}
	}
}

func (r *run) isStopped() bool {
	select {
	case <-r.stop:
		return true
	default:
		return false
	}
}

// runWorker runs a worker's main phase. A worker performs one operation at a time through a client. As
// in Jepsen, a new client with a new process number replaces one that crashed or whose operation
// has an unknown outcome.
func (r *run) runWorker(worker int) {
	rnd := rand.New(rand.NewPCG(r.cfg.Seed, 100+uint64(worker)))
	process := worker
	c := r.newClient(process, r.nodeOf(worker))
	defer func() { c.close() }()
	// replaceClient replaces the client. Steps of Concurrency keep the workers' process numbers distinct.
	replaceClient := func() {
		c.close()
		process += r.cfg.Concurrency
		c = r.newClient(process, r.nodeOf(worker))
	}
	crashAt := r.randomDuration(rnd, r.cfg.CrashEvery)
	for {
		// The mean delay is Concurrency/Rate seconds, so that all workers together reach Rate.
		maxDelay := 2 * int64(time.Second) * int64(r.cfg.Concurrency) / int64(r.cfg.Rate)
		time.Sleep(time.Duration(rnd.Int64N(maxDelay + 1)))
		if r.now() >= r.cfg.TimeLimit || r.isStopped() {
			return
		}
		if c.node != r.nodeOf(worker) { // the client's node was killed permanently
			replaceClient()
		}
		var outcome checker.Outcome
		switch {
		case r.now() > crashAt:
			c.crash()
			replaceClient()
			crashAt = r.now() + r.randomDuration(rnd, r.cfg.CrashEvery)
			continue
		// A client without assigned keys polls nothing, so it assigns more often.
		case rnd.IntN(r.cfg.AssignEvery) == 0 || len(c.positions) == 0 && rnd.IntN(4) == 0:
			outcome = c.assign(r.keys.nextAssignment())
		case rnd.IntN(2) == 0:
			outcome = c.send()
		default:
			outcome = c.poll()
		}
		if outcome == checker.Info { // Jepsen's name for an unknown outcome
			replaceClient()
		}
	}
}

// liveNodes returns the nodes that have not been killed permanently.
func (r *run) liveNodes() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.net.names[r.deadCount:]
}

// nodeOf returns worker i's node, or a substitute if that was killed permanently.
func (r *run) nodeOf(i int) string {
	living := r.liveNodes()
	dead := len(r.net.names) - len(living)
	if index := i % len(r.net.names); index >= dead {
		return r.net.names[index]
	}
	return living[i%len(living)]
}

// randomDuration returns a uniformly distributed duration up to twice the mean.
func (r *run) randomDuration(rnd *rand.Rand, mean time.Duration) time.Duration {
	return time.Duration(rnd.Int64N(2*int64(mean) + 1))
}

const finalPollInterval = 200 * time.Millisecond

// finalPolls runs worker i's final phase: a new client polls every key from the start until it has
// passed all known offsets. After a poll of unknown outcome, another client starts over.
func (r *run) finalPolls(i int) {
	process := 1_000_000 + i // above the process numbers of the main phase
	end := r.now() + r.cfg.FinalTime
	for r.now() < end && !r.isStopped() {
		c := r.newClient(process, r.nodeOf(i))
		process += r.cfg.Concurrency
		c.rewind(r.keys.all())
		for r.now() < end && !r.isStopped() {
			if c.poll() == checker.Info {
				break
			}
			if r.keys.isCaughtUp(c.positions) {
				c.close()
				return
			}
			time.Sleep(finalPollInterval)
		}
		c.close()
	}
}

// finalLists lists every key's committed offset on each living node, with up to three attempts.
// client.list adds the result to the history.
func (r *run) finalLists() {
	for _, node := range r.liveNodes() {
		c := r.newClient(-1, node)
		for range 3 {
			if err := c.list(r.keys.all()); err == nil {
				break
			}
		}
		c.close()
	}
}
