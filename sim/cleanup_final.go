package sim

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/client"
	"github.com/pawlbroker/pawl/sim/internal/client/keyed"
	"github.com/pawlbroker/pawl/sim/internal/logmodel"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

const checkCleanupEnds = "retention and compaction catch up"

// finish checks, once faults and load have ended, that cleanup completes on every
// replica and that consumers are served the result.
func (c *cleanup) finish() {
	w := c.w
	if w.over() || w.cfg.Cleanup.CheckMillis == 0 || w.check.Newest().FeatureLevel() < metadata.LevelCleanup {
		return
	}
	if !w.clocks.reliable() { // a delete horizon may be hours away
		c.pending() // still audits every replica
		return
	}
	c.await()
	for _, t := range c.load.Topics {
		w.request(nil, t.Alter(map[string]string{"max.compaction.lag.ms": "500"}))
	}
	w.converged()
	c.await()
	for _, t := range c.load.Topics {
		if !w.over() && !w.check.Rotten && !t.Unclean {
			c.scan(t)
		}
	}
}

// await waits until no cleanup is pending. A small dedupe buffer can take many passes,
// so the time limit applies to each advance of a clean offset.
func (c *cleanup) await() {
	w := c.w
	for {
		before := c.cleaned()
		what := w.poll(healLimit, c.pending)
		if what == "" {
			return
		}
		if c.cleaned() <= before {
			w.check.Violate(checkCleanupEnds, "%s", what)
		}
	}
}

// replicas calls f for every running replica of a partition that has a model.
func (c *cleanup) replicas(f func(name history.Partition, p *metadata.Partition, m *machine, id storage.LogID)) {
	image := c.w.check.Newest()
	for t := range image.Topics() {
		for p := range image.Partitions(t.ID) {
			for _, node := range p.Replicas {
				if m := c.w.machines[node-1]; modelled(t.Name) && m.node != nil && p.Leader != metadata.NoNode {
					f(history.Partition{Topic: t.Name, Index: p.Index}, p, m, storage.LogID{Topic: t.ID, Partition: p.Index})
				}
			}
		}
	}
}

// cleaned sums the clean offsets of the workload's replicas.
func (c *cleanup) cleaned() (sum record.Offset) {
	c.replicas(func(name history.Partition, _ *metadata.Partition, m *machine, id storage.LogID) {
		if name.Topic != metadata.ConsumerOffsets { // which keeps growing
			sum += c.w.check.Host.View(m.id, id).Compaction().Clean
		}
	})
	return sum
}

// pending audits every replica, and describes cleanup that one has yet to do.
func (c *cleanup) pending() (what string) {
	checker := c.w.check
	c.replicas(func(name history.Partition, p *metadata.Partition, m *machine, id storage.LogID) {
		start, _, _ := checker.Extent(m.id, id)
		if leaders, _, _ := checker.Extent(int(p.Leader)-1, id); start != leaders {
			what = fmt.Sprintf("replicas disagree on the log start: %s begins at %d on %s, at %d on its leader", name, start, m.who, leaders)
		}
		if left := checker.PendingCleanup(m.id, id, p.Leader == m.nodeID()); left != "" {
			what = fmt.Sprintf("%s; %s on %s", left, name, m.who)
		}
	})
	return what
}

// scan reads a topic that no longer changes, and compares timestamp lookups with what
// it has read.
func (c *cleanup) scan(t keyed.Topic) {
	w, p := c.w, t.Partition()
	epoch := func() record.LeaderEpoch {
		topic, _ := w.check.Newest().Topic(t.Name)
		part, _ := w.check.Newest().Partition(topic.ID, 0)
		return part.LeaderEpoch
	}
	// Another leader may have other records, and other segments for retention by size.
	began := epoch()
	interrupted := func() bool { return w.over() || epoch() != began }
	model, read := w.check.Model(p), logmodel.Replica{Fetched: true, Start: c.lookup(p, client.Earliest).Offset}
	for at, end := read.Start, c.lookup(p, client.Latest).Offset; at < end; {
		resp, ok := w.requestUntil(interrupted, &p, t.Fetch(at, 1<<20)).(*kmsg.FetchResponse)
		if !ok || interrupted() {
			return
		}
		for _, b := range c.load.Consume(t, at, resp.Topics[0].Partitions[0].RecordBatches) {
			s, _ := model.Verify(b) // Consume has checked it
			read.Batches, at = append(read.Batches, s), b.NextOffset()
		}
	}
	c.report(p, model.Audit(&read, 0))
	rng := w.k.Stream("scan " + t.Name)
	loadBegan := wallStart + record.Timestamp(time.Duration(w.faults.since).Milliseconds())
	for _, target := range []record.Timestamp{client.Greatest, 0, loadBegan + record.Timestamp(rng.Int64N(w.cfg.DurationMillis))} {
		if got, want := c.lookup(p, target), read.Lookup(target); got != want && !interrupted() {
			w.check.Violate(logmodel.CheckLookup, "a lookup differs: %s, target %d gives %+v, want %+v", p, target, got, want)
		}
	}
	w.count("cleanup: final scan")
}

func (c *cleanup) lookup(p history.Partition, target record.Timestamp) logmodel.Found {
	resp, ok := c.w.request(&p, client.ListOffset(p, target, -1)).(*kmsg.ListOffsetsResponse)
	if !ok {
		return logmodel.Found{}
	}
	got := resp.Topics[0].Partitions[0]
	return logmodel.Found{Offset: record.Offset(got.Offset), Timestamp: record.Timestamp(got.Timestamp)}
}
