package txn

import (
	"slices"
	"time"

	"github.com/pawlbroker/pawl/linearizability/history"
)

// StartWriter starts a producer of multi-partition transactions. Writers that share a
// transactional id keep fencing each other.
func (w *Workload) StartWriter(cfg ProducerConfig, maxPause time.Duration) *Client {
	p := w.newProducer(cfg, maxPause)
	p.act = p.write
	return p.Client
}

// CommitOnce starts a well-behaved writer that stops (retires) after its first commit.
func (w *Workload) CommitOnce(cfg ProducerConfig) *Client {
	p := w.newProducer(cfg, 10*time.Millisecond)
	p.wellBehaved = true
	p.timeout = 10 * time.Second
	p.act = func() {
		if p.commits > 0 {
			p.Retire()
		} else {
			p.write()
		}
	}
	return p.Client
}

// write runs one transaction that produces to two or three random partitions.
func (p *producer) write() {
	p.Describe("write a transaction")
	// Sometimes skip the epoch bump that the classic protocol (before Version2, KIP-890) needs after a request without
	// a response.
	skipBump := p.misbehaves(30)
	if !p.ensureEpoch(skipBump) {
		return
	}
	t := p.begin()
	partitions := p.drawPartitions()
	// Sometimes first add a partition of the scratch topic, which another client keeps deleting and
	// creating. The topic may not exist, so the result is ignored.
	if !p.Version2 && p.misbehaves(30) {
		addScratch := t.addPartitionsRequest(history.Partition{Topic: p.ScratchTopic.Name})
		p.sendWithRetries(p.coordinator(), addScratch, 1)
	}
	t.writeTo(partitions)
}

// drawPartitions returns the partitions of a transaction.
func (p *producer) drawPartitions() []history.Partition {
	partitions := p.Partitions()
	p.Rand.Shuffle(len(partitions), func(i, j int) { partitions[i], partitions[j] = partitions[j], partitions[i] })
	// A transaction that includes a partition without a leader blocks its transactional id until there is one. An Eager
	// producer, which is tuned to get work done during faults, usually avoids such partitions.
	if p.Eager && !p.misbehaves(10) {
		hasNoLeader := func(partition history.Partition) bool { return !p.HasLeader(partition) }
		if available := slices.DeleteFunc(slices.Clone(partitions), hasNoLeader); len(available) > 0 {
			partitions = available
		}
	}
	return partitions[:min(len(partitions), 2+p.Rand.IntN(2))]
}

// writeTo runs a writer's steps: it adds the partitions, produces to all of them, and half of the time produces to
// the first again.
func (t *transaction) writeTo(partitions []history.Partition) {
	repeated := partitions[:t.Rand.IntN(2)]
	addPartitions := func() { t.addPartitions(partitions...) }
	produce := func() { t.produceToEach(partitions) }
	produceAgain := func() { t.produceToEach(repeated) }
	// withObservation sometimes adds lookUp as the last step. It looks up a timestamp while the transaction is still
	// open, to check that its records are hidden.
	lookUp := func() { t.lookUpCommitted(partitions[0]) }
	t.run(t.withObservation(lookUp, addPartitions, produce, produceAgain)...)
}

func (t *transaction) produceToEach(partitions []history.Partition) {
	for _, partition := range partitions {
		t.produce(partition, 1+t.Rand.IntN(3))
	}
}
