package load

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"
)

// This file is the engine of the raw drivers, Produce and Fetch, which write requests directly to sockets instead of
// using a Kafka client. It runs a worker on each connection.
//
// The window is the measured period of the run. It ends after a time or, if window.count is not 0, after that many
// requests.

// driver generates the requests of one connection and reads their responses.
type driver interface {
	// send appends the next request to buf, or writes it by itself.
	send(buf []byte) ([]byte, error)
	// receive reads one response and returns the number of records and bytes transferred.
	receive() (records, bytes int64, err error)
}

// errFinished is returned by a driver's send when it has no more requests.
var errFinished = errors.New("no more requests")

// worker keeps depth requests in flight on one connection.
type worker struct {
	conn              *brokerConn
	driver            driver
	depth             int
	remainingRequests int64  // requests that may still be sent, if the window has a count
	totals            Result // totals of the measured responses
	latencies         []time.Duration
}

// run returns when the window has ended and every request has its response. It alternates between
// reading all available responses and refilling the pipeline with one write.
func (w *worker) run(win window) error {
	sentAt := make([]time.Time, w.depth) // ring buffer of the send times of the requests in flight
	var sent, received int
	var buf []byte
	now := time.Now()
	for {
		buf = buf[:0]
		// Add requests while the pipeline has room, the window is open, and this worker has not used up its
		// share of the count, if there is one.
		for sent-received < w.depth && win.allowsSend(now, int64(sent)) && (win.count == 0 || w.remainingRequests > 0) {
			var err error
			buf, err = w.driver.send(buf)
			if err == errFinished {
				break
			}
			if err != nil {
				return err
			}
			sentAt[sent%w.depth] = now
			sent++
			w.remainingRequests--
		}
		if len(buf) > 0 {
			if _, err := w.conn.sock.Write(buf); err != nil {
				return err
			}
		}
		// Nothing is in flight and nothing more could be sent, so the worker has finished.
		if sent == received {
			return nil
		}
		// Wait for one response, and then read those that have already arrived in full.
		for {
			records, bytes, err := w.driver.receive()
			if err != nil {
				return err
			}
			now = time.Now()
			if win.includes(now) {
				w.totals.Requests++
				w.totals.Records += records
				w.totals.Bytes += bytes
				w.latencies = append(w.latencies, now.Sub(sentAt[received%w.depth]))
			}
			received++
			if received == sent || !w.conn.hasResponse() {
				break
			}
		}
	}
}

// A driverFactory creates the driver of connection number connIndex, given the partitions that it may use and the
// number of earlier connections that have the same ones.
type driverFactory func(conn *brokerConn, connIndex int, partitions []int32, earlier int) driver

// A connTarget is a leader, and those of its partitions that a connection may use.
type connTarget struct {
	addr       string
	partitions []int32
}

// connTargets returns the targets to which connections are assigned in turn. There is one for each leader, with
// all of its partitions or, with perPartition, one for each partition.
func connTargets(byLeader map[string][]int32, perPartition bool) (targets []connTarget) {
	for addr, partitions := range byLeader {
		size := len(partitions)
		if perPartition {
			size = 1
		}
		for share := range slices.Chunk(partitions, size) {
			targets = append(targets, connTarget{addr, share})
		}
	}
	slices.SortFunc(targets, func(a, b connTarget) int { return cmp.Compare(a.addr, b.addr) })
	return targets
}

// runRaw opens the connections, keeps cfg.Depth requests in flight on each, and adds up what they measured.
func runRaw(ctx context.Context, cfg Config, newDriver driverFactory) (Result, error) {
	byLeader, err := awaitLeaders(ctx, cfg)
	if err != nil {
		return Result{}, err
	}
	targets := connTargets(byLeader, cfg.Once) // with Once, each partition is read once, on its own connection

	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	workers := make([]*worker, cfg.Connections)
	for i := range workers {
		leader := targets[i%len(targets)]
		conn, err := dial(ctx, cfg, leader.addr)
		if err != nil {
			return Result{}, fmt.Errorf("connect: %w", err)
		}
		defer conn.sock.Close()
		// Until this function returns, the end of ctx closes the connection and so interrupts its worker.
		release := conn.closeOnCancel(ctx)
		defer release()
		// Divide the count evenly. The first connections take the remainder.
		share := cfg.Count / int64(cfg.Connections)
		if int64(i) < cfg.Count%int64(cfg.Connections) {
			share++
		}
		workers[i] = &worker{
			conn:              conn,
			driver:            newDriver(conn, i, leader.partitions, i/len(targets)),
			depth:             cfg.Depth,
			remainingRequests: share,
		}
	}

	win := cfg.window()
	var group sync.WaitGroup
	for _, w := range workers {
		group.Go(func() {
			if err := w.run(win); err != nil {
				cancel(err) // closes the other workers' connections
			}
		})
	}
	done := make(chan struct{})
	go func() {
		group.Wait()
		close(done)
	}()
	// measure blocks until all workers have finished.
	total := Result{Elapsed: win.measure(cfg.Begin, cfg.End, done)}
	if err := context.Cause(ctx); err != nil {
		if errors.Is(err, io.EOF) {
			return Result{}, fmt.Errorf("the broker closed the connection: %w", err)
		}
		return Result{}, err
	}

	var latencies []time.Duration
	for _, w := range workers {
		total.Requests += w.totals.Requests
		total.Records += w.totals.Records
		total.Bytes += w.totals.Bytes
		latencies = append(latencies, w.latencies...)
	}
	total.Latency = latencyOf(latencies)
	return total, nil
}

// roundRobin cycles through the partitions of one connection. Connections start at different
// partitions, so that they do not all write to the same one at once.
type roundRobin struct {
	partitions []int32
	index      int
}

// newRoundRobin spaces the starting points of the connections evenly over the partitions.
func newRoundRobin(partitions []int32, connIndex, connections int) roundRobin {
	step := max(len(partitions)/connections, 1)
	return roundRobin{partitions: partitions, index: connIndex * step % len(partitions)}
}

func (r *roundRobin) next() int32 {
	p := r.partitions[r.index]
	r.index = (r.index + 1) % len(r.partitions)
	return p
}
