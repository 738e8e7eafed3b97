//go:build linux

package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/server/franz"
)

const (
	bystanderID = "bystander" // its client id, topic and group
	// bystanderPause separates two requests of one kind to one node.
	bystanderPause = 10 * time.Millisecond
)

// bystander produces to, fetches from and asks for metadata on every node, and commits offsets.
type bystander struct {
	mu    sync.Mutex
	waits []wait
}

// wait is the time from the first attempt at a request to its success, or to the end of the row.
type wait struct {
	api  string
	end  time.Time
	took time.Duration
}

// probe repeats one kind of request on a connection of its own.
type probe struct {
	route   func(context.Context) (addr string, err error)
	request kmsg.Request
	conn    *conn
}

func probes(r *row) []*probe {
	pick := func(addrs []string, err error, i int) (string, error) {
		if err != nil {
			return "", err
		}
		return addrs[i], nil
	}
	coordinator := func(ctx context.Context) (string, error) {
		addrs, err := r.coordinators(ctx, groupCoordinator, bystanderID)
		return pick(addrs, err, 0)
	}
	all := []*probe{{route: coordinator, request: commitRequest(bystanderID, bystanderID, 1, -1)}}
	for i, n := range r.Nodes {
		leader := func(ctx context.Context) (string, error) {
			addrs, err := r.leaders(ctx, bystanderID)
			return pick(addrs, err, i)
		}
		all = append(all,
			&probe{route: leader, request: produceRequest(bystanderID, int32(i), batch(0, noProducer, 100))},
			&probe{route: leader, request: fetchRequest(bystanderID, int32(i), 0)},
			&probe{route: func(context.Context) (string, error) { return n.Addr, nil }, request: metadataRequest(bystanderID)})
	}
	return all
}

// succeed sends the request until it succeeds. After a failure it looks for the right node again.
func (p *probe) succeed(ctx context.Context) error {
	return retry(ctx, bystanderPause, func() error {
		if p.conn == nil {
			addr, err := p.route(ctx)
			if err != nil {
				return err
			}
			if p.conn, err = dial(ctx, addr, bystanderID); err != nil {
				return err
			}
		}
		resp, err := call[kmsg.Response](p.conn, p.request)
		if err == nil {
			err = firstError(resp)
		}
		if err != nil {
			p.conn.close()
			p.conn = nil
		} else if fetched, ok := resp.(*kmsg.FetchResponse); ok {
			p.request.(*kmsg.FetchRequest).Topics[0].Partitions[0].FetchOffset = fetched.Topics[0].Partitions[0].HighWatermark
		}
		return err
	})
}

// warmUp creates the files and the coordinator that the bystander needs, and has a JVM load their code.
func (b *bystander) warmUp(ctx context.Context, r *row) error {
	all := probes(r)
	return parallel(ctx, len(all), func(ctx context.Context, i int) (err error) {
		for n := 0; n < 50 && err == nil; n++ {
			err = all[i].succeed(ctx)
		}
		return err
	})
}

// start measures until ctx ends.
func (b *bystander) start(ctx context.Context, r *row) (await func()) {
	var running sync.WaitGroup
	for _, p := range probes(r) {
		running.Go(func() {
			for franz.Sleep(ctx, bystanderPause) == nil {
				start := time.Now()
				p.succeed(ctx) // fails only at the end, and that wait counts too
				w := wait{kmsg.NameForKey(p.request.Key()), time.Now(), time.Since(start)}
				b.mu.Lock()
				b.waits = append(b.waits, w)
				b.mu.Unlock()
			}
		})
	}
	return running.Wait
}

func compareWaits(a, b wait) int { return cmp.Compare(a.took, b.took) }

func (w wait) String() string { return fmt.Sprintf("%s (%s)", millis(w.took), w.api) }

// describeLongest names the longest wait that has ended since a time.
func (b *bystander) describeLongest(since time.Time) string {
	b.mu.Lock()
	defer b.mu.Unlock()
	recent := slices.DeleteFunc(slices.Clone(b.waits), func(w wait) bool { return w.end.Before(since) })
	if len(recent) == 0 {
		return "not measured"
	}
	return fmt.Sprint("longest wait in ms: ", slices.MaxFunc(recent, compareWaits))
}

func (b *bystander) summarize() (p99, longest string) {
	if len(b.waits) == 0 {
		return "-", "-"
	}
	slices.SortFunc(b.waits, compareWaits)
	return millis(b.waits[len(b.waits)*99/100].took), b.waits[len(b.waits)-1].String()
}
