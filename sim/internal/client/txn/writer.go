package txn

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/linearizability/history"
)

// StartWriter starts a producer of multi-partition transactions. Writers that share a
// transactional id keep fencing each other.
func (w *Workload) StartWriter(cfg ProducerConfig, maxPause time.Duration) *Client {
	p := w.newProducer(cfg, maxPause)
	p.act = p.write
	return p.Client
}

// CommitOnce starts a well-behaved writer that retires after its first commit.
func (w *Workload) CommitOnce(cfg ProducerConfig) *Client {
	p := w.newProducer(cfg, 10*time.Millisecond)
	p.wellBehaved, p.timeout = true, 10*time.Second
	p.act = func() {
		if p.retired = p.commits > 0; !p.retired {
			p.write()
		}
	}
	return p.Client
}

// write runs one transaction that produces to two or three random partitions.
func (p *producer) write() {
	p.turns.Describe("write a transaction")
	// prepare obtains a usable producer epoch. In 30% of the turns it is told to skip the epoch bump that
	// the classic protocol needs after an unanswered request.
	p.prepare(p.misbehaves(30), func() {
		t, partitions := p.begin(), p.Partitions()
		p.rng.Shuffle(len(partitions), func(i, j int) { partitions[i], partitions[j] = partitions[j], partitions[i] })
		partitions = partitions[:2+p.rng.IntN(2)]
		produce := func(to []history.Partition) func() {
			return func() {
				for _, partition := range to {
					t.produce(partition, 1+p.rng.IntN(3))
				}
			}
		}
		// The steps: add the partitions, produce to all of them, and half of the time produce to the first
		// again. run ignores its arguments, which let it serve as the callback below.
		run := func(kmsg.Response, int16) {
			t.run(func() { t.addPartitions(partitions...) }, produce(partitions), produce(partitions[:p.rng.IntN(2)]))
		}
		// Sometimes first add a partition of the scratch topic, which another client keeps deleting and
		// creating. The topic may not exist, so the result is ignored.
		if !p.Version2 && p.misbehaves(30) {
			p.call(t.addRequest(history.Partition{Topic: p.Scratch.Name}), 1, run)
		} else {
			run(nil, 0)
		}
	})
}
