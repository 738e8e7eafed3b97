// Package admin is the topic administration workload. Clients create and delete
// topics from a small set of names, and write and read a config whose value
// identifies each change. Every topic is read once more at the end.
package admin

import (
	"errors"
	"fmt"
	"math/rand/v2"

	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/workloads"
)

// Config configures the workload.
type Config struct {
	// Topics are the topic names to use. The topics must not exist at the start.
	Topics []string
	// Clients is how many clients take part.
	Clients int
	// OperationsPerClient is the number of operations after which a client stops; 0 means no limit.
	OperationsPerClient int
	// CreatePerMille, DeletePerMille and SetPerMille are the shares of CreateTopic, DeleteTopic and
	// SetConfig per thousand operations. The remaining operations are GetConfig.
	CreatePerMille, DeletePerMille, SetPerMille int
}

// DefaultConfig is a small load on topics of the given names.
func DefaultConfig(topics ...string) Config {
	return Config{Topics: topics, Clients: 3, CreatePerMille: 200, DeletePerMille: 100, SetPerMille: 200}
}

// ErrConfig means that a Config is invalid.
var ErrConfig = errors.New("admin configuration")

// Validate returns ErrConfig with the field that is wrong.
func (c Config) Validate() error {
	seen := make(map[string]bool)
	for _, name := range c.Topics {
		if seen[name] {
			return fmt.Errorf("%w: duplicate topic %s", ErrConfig, name)
		}
		seen[name] = true
	}
	switch {
	case len(c.Topics) == 0:
		return fmt.Errorf("%w: no topics", ErrConfig)
	case c.Clients < 1, c.OperationsPerClient < 0:
		return fmt.Errorf("%w: %d clients of %d operations", ErrConfig, c.Clients, c.OperationsPerClient)
	case c.CreatePerMille < 0, c.DeletePerMille < 0, c.SetPerMille < 0, c.CreatePerMille+c.DeletePerMille+c.SetPerMille > 1000:
		return fmt.Errorf("%w: %d creations, %d deletions and %d changes per thousand", ErrConfig, c.CreatePerMille, c.DeletePerMille, c.SetPerMille)
	}
	return nil
}

// Workload implements workloads.Workload.
type Workload struct {
	// Apart reports whether the nodes may still have different metadata. It is called for each final read.
	// If it returns false, the read must return the cluster's current state (GetConfig.Now); otherwise it
	// may return one node's stale state. The default always returns false, and the host may replace it.
	Apart func() bool

	config     Config
	clients    []client
	history    history.History
	inFlight   int         // operations in flight, not counting final reads
	finalReads []finalRead // by topic; nil until Finish
}

type client struct {
	operationCount int
	tokenCount     uint64 // number of unique config values generated
}

const noOwner history.Client = -1

// finalRead is the state of the GetConfig that reads one topic after Finish.
type finalRead struct {
	owner history.Client // the client with the read in flight, or noOwner
	done  bool
}

var _ workloads.Workload = (*Workload)(nil)

// New returns a workload, or an error if c is invalid.
func New(c Config) (*Workload, error) {
	if err := c.Validate(); err != nil {
		return nil, err
	}
	return &Workload{Apart: func() bool { return false }, config: c, clients: make([]client, c.Clients)}, nil
}

// Clients returns the number of clients.
func (w *Workload) Clients() int { return len(w.clients) }

// Next draws the client's next operation.
func (w *Workload) Next(id history.Client, _ history.Time, rng *rand.Rand) (workloads.Op, bool) {
	if w.finalReads != nil {
		return w.nextFinalRead(id)
	}
	c := &w.clients[id]
	if limit := w.config.OperationsPerClient; limit > 0 && c.operationCount >= limit {
		return nil, false
	}
	c.operationCount++
	w.inFlight++

	name := w.config.Topics[rng.IntN(len(w.config.Topics))]
	roll := rng.IntN(1000)
	// A creation or a change writes a token, which is a config value that no other operation writes.
	token := workloads.MakeValue(id, c.tokenCount)
	switch {
	case roll < w.config.DeletePerMille:
		return workloads.DeleteTopic{Topic: name}, true
	case roll < w.config.DeletePerMille+w.config.CreatePerMille:
		c.tokenCount++
		return workloads.CreateTopic{Topic: name, Token: token}, true
	case roll < w.config.DeletePerMille+w.config.CreatePerMille+w.config.SetPerMille:
		c.tokenCount++
		return workloads.SetConfig{Topic: name, Token: token}, true
	}
	return workloads.GetConfig{Topic: name}, true
}

// nextFinalRead assigns the client a topic whose final read is neither done nor in flight. Final reads
// start once all other operations have completed.
func (w *Workload) nextFinalRead(id history.Client) (workloads.Op, bool) {
	if w.inFlight > 0 {
		return nil, false
	}
	for i := range w.finalReads {
		if read := &w.finalReads[i]; !read.done && read.owner < 0 {
			read.owner = id
			return workloads.GetConfig{Topic: w.config.Topics[i], Now: !w.Apart()}, true
		}
	}
	return nil, false
}

// Done records how the client's operation ended.
func (w *Workload) Done(id history.Client, op workloads.Op, call, ret history.Time, r workloads.Result) {
	workloads.Record(&w.history, id, op, call, ret, r)
	for i := range w.finalReads {
		if read := &w.finalReads[i]; read.owner == id {
			read.owner = noOwner
			read.done = r.Outcome == history.OK
			return
		}
	}
	w.inFlight--
}

// Finish starts the final read of every topic.
func (w *Workload) Finish() {
	if w.finalReads == nil {
		w.finalReads = make([]finalRead, len(w.config.Topics))
		for i := range w.finalReads {
			w.finalReads[i].owner = noOwner
		}
	}
}

// Finished reports whether every final read has succeeded.
func (w *Workload) Finished() bool {
	for _, read := range w.finalReads {
		if !read.done {
			return false
		}
	}
	return w.finalReads != nil
}

// History returns the operations recorded so far.
func (w *Workload) History() *history.History { return &w.history }
