// Package kafkaclient runs a workload against any Kafka-protocol cluster, using
// franz-go.
//
// Appends use franz-go's producers. A non-idempotent producer never retries, and a
// producer that times out is replaced by a new one. Reads, offset lookups and
// commits are single requests to the leader or coordinator, so that each result was
// observed within its operation. A prefetching consumer could not guarantee that.
package kafkaclient

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/broker/server/franz"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/workloads"
)

// Config configures a run.
type Config struct {
	// Seeds are addresses of brokers, host:port. Kafka: bootstrap.servers.
	Seeds []string
	// Duration is the length of the main phase. With 0, it lasts until no client has an operation
	// left.
	Duration time.Duration
	// OperationTimeout is the time after which an operation is abandoned.
	OperationTimeout time.Duration
	// FinalWithin limits the last phase, in which the workload reads the final state. Failed
	// operations are retried until then, so the cluster must recover within this time.
	FinalWithin time.Duration
	// MaxWait is how long a read waits at the end of a log. Kafka:
	// fetch.max.wait.ms.
	MaxWait time.Duration
	// Backoff is how long a client waits after an operation that was not OK.
	Backoff time.Duration
	// Interval is the least mean time between the calls of one client in the main phase.
	Interval time.Duration
	// SeparateConnections gives each client its own connections and metadata for reads and commits. A
	// broker then handles their requests concurrently, and the clients may disagree about a leader.
	SeparateConnections bool
	// Seed seeds the clients' random number generators.
	Seed uint64
	// Options go to every franz-go client: TLS, SASL.
	Options []kgo.Opt
}

// DefaultConfig returns the configuration of a ten-second run.
func DefaultConfig(seeds ...string) Config {
	return Config{
		Seeds:            seeds,
		Duration:         10 * time.Second,
		OperationTimeout: 5 * time.Second,
		FinalWithin:      time.Minute,
		MaxWait:          20 * time.Millisecond,
		Backoff:          20 * time.Millisecond,
	}
}

// ErrUnfinished means that the last phase timed out, so the history cannot be checked in full.
var ErrUnfinished = errors.New("the final read did not end")

// Run executes the workload with a goroutine for each client: first the main phase, then the final
// reads. The result is in w.History. The error is ErrUnfinished, that of ctx, or a configuration
// error.
func Run(ctx context.Context, c Config, w workloads.Workload) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	r := &runner{config: c, workload: w, start: time.Now()}
	r.changed.L = &r.mu
	for id := range w.Clients() {
		if id > 0 && !c.SeparateConnections {
			r.requests = append(r.requests, r.requests[0])
			continue
		}
		client, err := kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(c.Seeds...), kgo.RequestRetries(0)}, c.Options...)...)
		if err != nil {
			return fmt.Errorf("kafka client: %w", err)
		}
		defer client.Close()
		r.requests = append(r.requests, &requester{client: client, maxWait: c.MaxWait, routes: make(map[history.Partition]route)})
	}
	mainPhase, endMainPhase := context.WithCancel(ctx)
	r.allIdle = make(chan struct{}, 1)

	var running sync.WaitGroup
	for id := range w.Clients() {
		running.Go(func() { r.runClient(ctx, mainPhase, history.Client(id)) })
	}
	done := make(chan struct{})
	go func() {
		running.Wait()
		close(done)
	}()
	stop := context.AfterFunc(ctx, r.wakeClients)
	defer stop()

	// When the main phase is over, start the final reads and wake the idle clients to execute them.
	r.awaitMainPhase(ctx)
	r.mu.Lock()
	w.Finish()
	r.mu.Unlock()
	endMainPhase()
	r.wakeClients()
	select {
	case <-done:
	case <-time.After(c.FinalWithin):
	}

	// Note whether the caller's context has ended, before cancel stops the remaining clients.
	callerErr := context.Cause(ctx)
	cancel()
	<-done
	switch {
	case w.Finished():
		return nil
	case callerErr != nil:
		return callerErr
	}
	return fmt.Errorf("%w within %s", ErrUnfinished, c.FinalWithin)
}

// runner is the state that the client goroutines share.
type runner struct {
	config   Config
	requests []*requester // by client
	start    time.Time
	allIdle  chan struct{} // signalled when no client has an operation

	mu          sync.Mutex // guards what follows
	changed     sync.Cond  // broadcast when an idle client may have an operation again
	workload    workloads.Workload
	idleClients int // number of clients waiting on changed
}

func (r *runner) now() history.Time { return history.Time(time.Since(r.start)) }

func (r *runner) wakeClients() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.changed.Broadcast()
}

// awaitMainPhase waits for the end of the main phase: until Duration has passed, all clients are idle, or ctx
// ends.
func (r *runner) awaitMainPhase(ctx context.Context) {
	var elapsed <-chan time.Time
	if r.config.Duration > 0 {
		elapsed = time.After(r.config.Duration)
	}
	select {
	case <-ctx.Done():
	case <-elapsed:
	case <-r.allIdle:
	}
}

// runClient executes one client's operations until the run ends.
func (r *runner) runClient(ctx, mainPhase context.Context, id history.Client) {
	rng := rand.New(rand.NewPCG(r.config.Seed, uint64(id)))
	p := &producers{config: r.config}
	defer p.close()
	for {
		op, ok := r.next(ctx, id, rng)
		if !ok {
			return
		}
		call := r.now()
		result := r.do(ctx, p, r.requests[id], op)
		ret := r.now()
		// The operation may still take effect at any later time, so it counts as never having returned.
		if result.Outcome == history.Unknown {
			ret = history.Never
		}
		r.mu.Lock()
		r.workload.Done(id, op, call, ret, result)
		r.changed.Broadcast()
		r.mu.Unlock()
		if result.Outcome != history.OK {
			franz.Sleep(ctx, r.config.Backoff)
		}
		if r.config.Interval > 0 {
			franz.Sleep(mainPhase, time.Duration(rng.Int64N(2*int64(r.config.Interval)))-time.Duration(r.now()-call))
		}
	}
}

// next waits for the client's next operation; false means that the run is over.
func (r *runner) next(ctx context.Context, id history.Client, rng *rand.Rand) (workloads.Op, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for ctx.Err() == nil && !r.workload.Finished() {
		if op, ok := r.workload.Next(id, r.now(), rng); ok {
			return op, true
		}
		// The client is idle until another operation completes or the last phase starts. If all clients are
		// idle, tell awaitMainPhase.
		r.idleClients++
		if r.idleClients == r.workload.Clients() {
			select {
			case r.allIdle <- struct{}{}:
			default:
			}
		}
		r.changed.Wait()
		r.idleClients--
	}
	// Wake the idle clients, so that they also see that the run is over.
	r.changed.Broadcast()
	return nil, false
}

func (r *runner) do(ctx context.Context, p *producers, q *requester, op workloads.Op) workloads.Result {
	ctx, cancel := context.WithTimeout(ctx, r.config.OperationTimeout)
	defer cancel()
	switch op := op.(type) {
	case workloads.Append:
		if op.Txn != 0 {
			return p.txn.append(ctx, op)
		}
		return p.append(ctx, op)
	case workloads.Commit:
		if op.Txn != 0 {
			return p.txn.commitOffset(ctx, op)
		}
	case workloads.InitProducer:
		return p.txn.init(ctx, r.config, op)
	case workloads.EndTxn:
		return p.txn.end(ctx, op)
	}
	return q.do(ctx, op)
}
