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

// This file is the engine of the raw drivers, Produce and Fetch: it runs a worker on each connection.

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
	link      *link
	drive     driver
	depth     int
	left      int64  // requests that may still be sent, if the window has a count
	tally     Result // totals of the measured responses
	latencies []time.Duration
}

// run returns when the window has ended and every request has its response. It alternates between
// reading all available responses and refilling the pipeline with one write.
func (w *worker) run(win window) error {
	sentAt := make([]time.Time, w.depth) // ring buffer of the send times of the requests in flight
	var sent, done int
	var buf []byte
	now := time.Now()
	for {
		buf = buf[:0]
		// Add requests while the pipeline has room, the window is open, and this worker has not used up its
		// share of the count, if there is one.
		for ; sent-done < w.depth && win.admits(now, int64(sent)) && (win.count == 0 || w.left > 0); sent++ {
			var err error
			if buf, err = w.drive.send(buf); err == errFinished {
				break
			} else if err != nil {
				return err
			}
			sentAt[sent%w.depth] = now
			w.left--
		}
		if len(buf) > 0 {
			if _, err := w.link.sock.Write(buf); err != nil {
				return err
			}
		}
		// Nothing is in flight and nothing more could be sent, so the worker has finished.
		if sent == done {
			return nil
		}
		// Wait for one response, and then read those that have already arrived in full.
		for first := true; first || sent > done && w.link.ready(); first = false {
			records, bytes, err := w.drive.receive()
			if err != nil {
				return err
			}
			now = time.Now()
			if win.includes(now) {
				w.tally.Requests++
				w.tally.Records += records
				w.tally.Bytes += bytes
				w.latencies = append(w.latencies, now.Sub(sentAt[done%w.depth]))
			}
			done++
		}
	}
}

// run connects, drives every connection, and adds up what they measured. drivers creates the driver of
// connection number conn, given the partitions that it may use.
func run(ctx context.Context, cfg Config, drivers func(l *link, conn int, partitions []int32) driver) (Result, error) {
	led, err := leaders(ctx, cfg)
	if err != nil {
		return Result{}, err
	}
	// Connections are assigned to these entries in turn. There is one for each leader, with all of its
	// partitions or, with cfg.Once, one for each partition.
	type broker struct {
		addr       string
		partitions []int32
	}
	var brokers []broker
	for addr, partitions := range led {
		size := len(partitions)
		if cfg.Once {
			size = 1
		}
		for share := range slices.Chunk(partitions, size) {
			brokers = append(brokers, broker{addr, share})
		}
	}
	slices.SortFunc(brokers, func(a, b broker) int { return cmp.Compare(a.addr, b.addr) })
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	workers := make([]*worker, cfg.Connections)
	for i := range workers {
		b := brokers[i%len(brokers)]
		l, err := dial(ctx, cfg, b.addr)
		if err != nil {
			return Result{}, fmt.Errorf("connect: %w", err)
		}
		defer l.sock.Close()
		// Until run returns, the end of ctx closes the connection and so interrupts its worker.
		defer l.closeOnCancel(ctx)()
		// Divide the count evenly. The first connections take the remainder.
		share := cfg.Count / int64(cfg.Connections)
		if int64(i) < cfg.Count%int64(cfg.Connections) {
			share++
		}
		workers[i] = &worker{link: l, drive: drivers(l, i, b.partitions), depth: cfg.Depth, left: share}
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
	go func() { group.Wait(); close(done) }()
	// measure blocks until all workers have finished.
	total := Result{Elapsed: win.measure(cfg.Begin, cfg.End, done)}
	if err := context.Cause(ctx); err != nil && !errors.Is(err, io.EOF) {
		return Result{}, err
	} else if err != nil {
		return Result{}, fmt.Errorf("the broker closed the connection: %w", err)
	}
	var latencies []time.Duration
	for _, w := range workers {
		total.Requests += w.tally.Requests
		total.Records += w.tally.Records
		total.Bytes += w.tally.Bytes
		latencies = append(latencies, w.latencies...)
	}
	total.Latency = latencyOf(latencies)
	return total, nil
}

// roundRobin cycles through the partitions of one connection. Connections start at different
// partitions, so that they do not all write to the same one at once.
type roundRobin struct {
	partitions []int32
	at         int
}

// newRoundRobin spaces the starting points of the connections evenly over the partitions.
func newRoundRobin(partitions []int32, conn, connections int) roundRobin {
	return roundRobin{partitions, conn * max(len(partitions)/connections, 1) % len(partitions)}
}

func (t *roundRobin) next() int32 {
	p := t.partitions[t.at]
	t.at = (t.at + 1) % len(t.partitions)
	return p
}
