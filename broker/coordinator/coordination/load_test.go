package coordination

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/broker/internal/component"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/internal/testutil/statetest"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/codec"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

// tableShard keeps the last record of each key.
type tableShard struct {
	toyShard
	table map[string]string
	next  record.Offset
}

func (s *tableShard) Replay(e Entry) error {
	if e.Offset < s.next {
		panic(fmt.Sprint("offset ", e.Offset, " is replayed out of order"))
	}
	s.next = e.Offset + 1
	if s.table[string(e.Key)] = fmt.Sprint(e.Offset, e.Timestamp, e.Txn); e.Value == nil {
		delete(s.table, string(e.Key))
	}
	return nil
}

// loadModel serves the load of a log that is committed and compacted meanwhile.
type loadModel struct {
	*statetest.Case
	*script
	log        []Entry
	committed  record.Offset
	batchEnds  []record.Offset // of the uncommitted batches
	compaction storage.Compaction
	loaded     []job.Result // not yet delivered
	checked    *partition
}

func TestGeneratedLoadsEqualAReplay(t *testing.T) {
	statetest.Check(t, 4, func(c *statetest.Case) {
		m := &loadModel{Case: c, script: newScript(t)}
		newShard := func(int32, record.LeaderEpoch, metadata.Image) Shard { return &tableShard{table: map[string]string{}} }
		m.rt = New(Definition{Topic: "toy", NewShard: newShard}, Config{LoadBytes: statetest.Pick[int32](c, 1, 600, 1<<20), RetryDelay: time.Millisecond}, 1)
		m.at.Budget = new(component.Budget) // it is always spent, so slices are as short as possible
		m.apply(&metadata.AddTopic{ID: toyTopic, Name: "toy"}, m.leader(0, 2))
		m.failOver()
		c.Run(100, m.check,
			statetest.Do("step", 40, m.step),
			statetest.Do("commit", 10, m.commit),
			statetest.Do("compact", 2, func() { m.compaction.Clean = m.committed }),
			statetest.Do("purge tombstones", 2, func() { m.compaction.Purged = m.compaction.Clean }),
			statetest.Do("fail over", 1, m.failOver),
			statetest.Do("go offline", 1, func() { m.rt.PartitionOffline(0, m.at, &m.out) }),
		)
		for i := 0; !m.rt.ledPartitions[0].active; i++ {
			c.Require(i < 10_000, "the load never ends")
			m.commit()
			m.step()
		}
		m.check()
	}, "uncommitted tail", "tombstone purged during a load", "failover during a load")
}

// failOver adds another leader's batches, and elects this node again.
func (m *loadModel) failOver() {
	m.Reached("failover during a load", len(m.loaded) > 0)
	for range 1 + m.IntN(6) {
		b, options := record.NewBuilder(), record.Options{}
		var txn *Txn
		if m.OneIn(2) {
			txn = &Txn{ProducerID: record.ProducerID(m.IntN(3)), ProducerEpoch: 1}
			options = record.Options{Transactional: true, Producer: &record.Producer{ID: txn.ProducerID, Epoch: 1}}
		}
		for range statetest.Pick(m.Case, 1, 2, 3, minReplayRecords+3) {
			r := Record{Key: fmt.Append(nil, m.IntN(30)), Value: statetest.Pick(m.Case, []byte{1}, []byte{1}, nil)}
			e := Entry{Record: r, Offset: record.Offset(len(m.log)), Timestamp: record.Timestamp(m.IntN(1000)), Txn: txn}
			m.log = append(m.log, e)
			b.Append(e.Timestamp, e.Key, e.Value)
		}
		m.append(0, b.Build(options))
		m.batchEnds = append(m.batchEnds, m.views[0].End())
	}
	m.epoch += 2
	m.apply(m.leader(0, 1))
}

func (m *loadModel) commit() {
	if len(m.batchEnds) > 0 {
		m.committed, m.batchEnds = m.batchEnds[0], m.batchEnds[1:]
	}
}

// step completes a read or a job, or runs the timers.
func (m *loadModel) step() {
	var err error
	if m.OneIn(10) {
		err = storage.ErrGone
	}
	switch {
	case len(m.loaded) > 0 && m.OneIn(2):
		res := m.loaded[0]
		if m.loaded = m.loaded[1:]; err != nil {
			res = job.Result{Job: res.Job, Err: err}
		}
		m.rt.LoadDone(uint64(res.Job.(job.Load).Ticket), res, m.at, &m.out)
	case len(m.out.Reads) > 0:
		m.read(err)
	default:
		m.at.Now = m.at.Now.Add(time.Second)
		m.rt.Wake(m.at, &m.out)
	}
}

func (m *loadModel) read(err error) {
	r, res := m.out.Reads[0], ReadResult{Committed: m.committed, End: m.views[0].End(), Compaction: m.compaction}
	m.Reached("uncommitted tail", r.From == res.Committed && r.From < res.End)
	m.Reached("tombstone purged during a load", r.From > 0 && r.From < m.compaction.Purged)
	if m.out.Reads = m.out.Reads[1:]; r.From < res.Committed && err == nil {
		res.Region = m.run(job.Read{View: m.views[0], From: r.From, Limit: res.Committed, MaxBytes: int64(r.MaxBytes)}).Region
	}
	m.rt.ReadDone(r.Seq, res, err, m.at, &m.out)
	for _, l := range m.out.Loads {
		loaded := m.run(l)
		loaded.Records = slices.DeleteFunc(loaded.Records, m.isRemoved)
		m.loaded = append(m.loaded, loaded)
	}
	m.out.Loads = nil
}

func (m *loadModel) isRemoved(e codec.Entry) bool {
	later := m.log[min(e.Offset+1, m.compaction.Clean):m.compaction.Clean]
	return e.Value == nil && e.Offset < m.compaction.Purged || slices.ContainsFunc(later, func(l Entry) bool { return slices.Equal(l.Key, e.Key) })
}

func (m *loadModel) check() {
	p := m.rt.ledPartitions[0]
	if !p.active || p == m.checked {
		return
	}
	m.checked = p
	m.Require(len(m.batchEnds) == 0, "the shard starts before its log is committed")
	m.Require(p.logEnd == m.committed, "the shard appends at %d, want %d", p.logEnd, m.committed)
	want := &tableShard{table: map[string]string{}}
	for _, e := range m.log {
		m.Require(want.Replay(e) == nil, "the reference rejects a record")
	}
	got := p.shard.(*tableShard).table
	m.Require(maps.Equal(got, want.table), "loaded %v, want %v", got, want.table)
}
