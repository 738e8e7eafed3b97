package differential

import (
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// This file runs the comparison of pawl with Apache Kafka. Its unit is a Sequence: a seeded series of requests that is
// sent to both brokers, whose responses are compared. A Suite generates the sequences for a group of APIs. Sequences
// share the two brokers, so each puts a unique prefix on the names that it uses.

// Config describes a run.
type Config struct {
	Kafka, Pawl Broker
	Suites      []Suite
	// Only selects suites by name, or one sequence as "suite/seed". Empty selects all.
	Only []string
	// Requests is how many requests the selected suites compare together, at least.
	Requests int
	Seed     uint64
	// Trace receives every request and response, if it is set.
	Trace io.Writer
}

func (c Config) hasThreeNodes() bool { return c.Kafka[Node3] != "" }

const (
	concurrentSequences = 8
	// requestsPerWorker limits the workers of a short run. Each worker finishes its sequence, so many
	// workers would far exceed the requested count.
	requestsPerWorker = 200
	// seedsPerRun spaces the sequence seeds, so that runs with different Config.Seed share none.
	seedsPerRun = 1_000_000
	// maxErrors ends a run in which sequences keep failing, as when a broker has stopped.
	maxErrors = 10
)

type run struct {
	Config
	id           string           // distinguishes the names of runs that share a Kafka
	attemptCount atomic.Int64     // counts attempts, to give each its own name prefix
	rules        []Rule           // the known differences of all suites
	fields       map[string]Field // the response fields that are compared specially, by path
	barrier      *metadataBarrier
	report       *Report
}

// Run runs the suites one after another.
func Run(config Config) (*Report, error) {
	r := &run{Config: config, id: fmt.Sprintf("cf%06x", rand.N(1<<24)), fields: map[string]Field{}}
	for _, suite := range r.Suites {
		if r.hasThreeNodes() || !suite.ThreeNodes {
			r.rules = append(r.rules, suite.Rules...)
			maps.Copy(r.fields, suite.Fields)
		}
	}
	r.Suites = slices.DeleteFunc(slices.Clone(r.Suites), func(s Suite) bool { return s.ThreeNodes != r.hasThreeNodes() })
	// Kafka applies metadata changes asynchronously. The barrier waits for them by writing a client quota and polling
	// until it appears. The quota's client id has a prefix that no sequence gets, so each takes it for another
	// sequence's and leaves it out of its comparisons.
	r.barrier = &metadataBarrier{clientID: r.id + "-0-barrier", client: client{addr: r.Kafka[Plaintext]}}
	defer r.barrier.client.close()
	if err := r.prepare(); err != nil {
		return nil, err
	}

	selected := r.Suites
	totalWeight := 0
	if len(r.Only) > 0 {
		selected = nil
	}
	// A "suite/seed" runs at once. Whole suites are collected, and then share Requests by weight.
	for _, only := range r.Only {
		name, seedText, hasSeed := strings.Cut(only, "/")
		i := slices.IndexFunc(r.Suites, func(s Suite) bool { return s.Name == name })
		seed, err := strconv.ParseUint(seedText, 10, 64)
		switch {
		case i < 0 || (hasSeed && err != nil):
			return nil, fmt.Errorf("%q is not a suite or suite/seed", only)
		case hasSeed:
			r.runSequence(r.Suites[i], seed)
		default:
			selected = append(selected, r.Suites[i])
		}
	}
	for _, suite := range selected {
		totalWeight += suite.Weight
	}
	for _, suite := range selected {
		requests := (r.Requests*suite.Weight + totalWeight - 1) / totalWeight // rounded up
		r.runSuite(suite, requests)
	}
	return r.report, nil
}

// prepare waits until both brokers have loaded their coordinators, and creates the report with the API
// versions that pawl advertises.
func (r *run) prepare() error {
	pawl := &client{addr: r.Pawl[Plaintext]}
	defer pawl.close()
	for _, c := range []*client{&r.barrier.client, pawl} {
		if r.hasThreeNodes() {
			if err := placeCoordinators(c); err != nil {
				return fmt.Errorf("%s: %w", c.addr, err)
			}
		}
		if err := loadCoordinators(c); err != nil {
			return fmt.Errorf("%s: %w", c.addr, err)
		}
	}
	resp, err := pawl.send(kmsg.NewPtrApiVersionsRequest())
	if !succeeded(resp) {
		return fmt.Errorf("pawl's ApiVersions: %s: %v", Format(resp), err)
	}
	r.report = newReport(resp.(*kmsg.ApiVersionsResponse).ApiKeys, r.rules)
	return nil
}

// runSuite runs sequences until they have compared the given number of requests. Each worker has its own seeds and its
// own share of the requests, so that the speed of the workers does not decide which sequences run.
func (r *run) runSuite(suite Suite, requests int) {
	workers := min(concurrentSequences, 1+requests/requestsPerWorker)
	if suite.Serial || r.Trace != nil {
		workers = 1
	}
	var started, compared atomic.Int64
	var wg sync.WaitGroup
	start := time.Now()
	for worker := range workers {
		wg.Go(func() {
			seed := r.Seed*seedsPerRun + uint64(1+worker)
			for own := 0; own*workers < requests && r.report.errorCount() < maxErrors; seed += uint64(workers) {
				started.Add(1)
				count := r.runSequence(suite, seed)
				own += count
				compared.Add(int64(count))
			}
		})
	}
	wg.Wait()
	r.report.suites = append(r.report.suites, suiteTotals{suite.Name, started.Load(), compared.Load(), time.Since(start)})
}

// runSequence runs one sequence and returns the number of requests that it compared. It makes a second
// attempt if the first gave up waiting for Kafka (see [Sequence.Await]).
func (r *run) runSequence(suite Suite, seed uint64) int {
	s := r.runAttempt(suite, seed, false)
	if s.kafkaStall != nil {
		r.report.addRetry(fmt.Sprintf("sequence %s was repeated: Kafka: %v", s.id, s.kafkaStall))
		s = r.runAttempt(suite, seed, true)
	}
	return s.comparedRequests
}

// runAttempt runs the sequence with the given seed under fresh names, and then its cleanups. repeated is
// set for the second attempt.
func (r *run) runAttempt(suite Suite, seed uint64, repeated bool) *Sequence {
	s := &Sequence{
		Rand: rand.New(rand.NewPCG(seed, 0)), run: r, symbols: newSymbols(), isRetry: repeated,
		id: fmt.Sprint(suite.Name, "/", seed), prefix: fmt.Sprintf("%s-%06d-", r.id, r.attemptCount.Add(1)),
	}
	s.Cleanup(s.deleteTopics)
	s.Connect(Plaintext)
	runInGoroutine(func() { suite.Run(s) })
	// The cleanups get new connections, since the suite may have switched to another listener.
	s.Connect(Plaintext)
	for _, cleanup := range slices.Backward(s.cleanups) {
		runInGoroutine(cleanup)
	}
	s.disconnect()
	return s
}

// runInGoroutine calls f in its own goroutine, so that it may call runtime.Goexit, and waits for it.
func runInGoroutine(f func()) {
	var wg sync.WaitGroup
	wg.Go(f)
	wg.Wait()
}
